// Package failover gives an ensemble a light load and one fault, and measures what its clients see.
// "make failover" runs all scenarios and prints four sections, which have the method: [Scenarios],
// [Lab], [Scripts], and the [Grid], which has a few faults on disks of several speeds.
//
// Each ensemble has a process of its own, in new user, network and mount namespaces. So runs can go
// side by side, and need no privileges. The process is the router, the name server and all clients.
// It ends at the first error, and its servers and goroutines end with it.
// This works only on Linux.
package failover
