// Package datadir works on the data directory that a configuration describes. It needs no server.
//
// It turns the configuration into the options of the packages that read the directory, so that a
// server and the commands read it in the same way. For a stopped server it checks the directory and
// reads its state. For a new one it creates the directory from a backup or from etcd's files.
package datadir
