// Package sock adds to the net package: writes that do not wait for a slow peer, reads that
// report whether input is left, limits that keep file descriptors free, last known addresses of
// host names, and errors that say how to solve problems with a port.
package sock
