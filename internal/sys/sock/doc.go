// Package sock adds to the net package: writes that do not wait for a slow peer, reads that
// report whether input is left, a listener that keeps file descriptors free, and errors that say
// how to solve problems with a port.
package sock
