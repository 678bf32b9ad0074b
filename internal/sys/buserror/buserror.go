// Package buserror makes the process exit with a one-line message if a mapped file cannot be read
// or written.
//
// Badger, which stores the keys of the etcd API, maps its files into memory. If the disk is full or
// faulty, an access to such a file causes the signal SIGBUS instead of an error. The Go runtime
// then prints the stacks of all goroutines and exits with code 2. A program can change that only
// for goroutines that it has started itself, but Badger starts its own.
package buserror
