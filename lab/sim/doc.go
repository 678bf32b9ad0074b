// Package sim runs whole ensembles in one goroutine, with a simulated network, disk and clock. Each
// server runs the production code: replica.Member (election, ZAB, tree, sessions, watches) and
// storage, on a file system that can crash. All random choices depend on one seed, so the same seed
// gives the same run, event for event.
//
// A [World] has a heap of events, and the objects that the events change: servers, connections and
// clients. Servers can crash ([Host.Crash]) or pause ([Host.Pause]). Connections keep the order
// of messages. They can break at any time, and their two ends notice that at different times.
// Clients use the bytes of the client protocol and work on a few nodes.
//
// Checkers check every step; check.go lists the guarantees. [Run] has two phases. In the first one
// faults happen. In the second one everything is repaired, and within a time limit the servers must
// agree and serve all clients.
package sim
