// Package server runs a [replica.Replica]: it connects the cores to clients, disks and other
// servers. It is a part of the zebu server, and is not meant for other modules. Tests can start a
// server with package zebutest.
//
// The package itself has the path of a write:
//
//   - loop.go has the steps that plan writes and apply them. Only the loop does that.
//   - standalone.go and ensemble.go have the two orders of these steps.
//   - loophandle.go is what other goroutines have of the loop.
//   - logqueue.go and logwriter.go append to the transaction log, one batch at a time.
//
// The files api_*.go have the exported methods of [Server]. Everything else is in parts under
// server/internal. A part owns its state and its locks. It gets the other parts that it needs when
// it is created, and never the Server:
//
//	env       the configuration, the log, the metrics, the clock, and the signal to stop
//	state     the replica and its locks
//	inbox     the queue from clients to the loop
//	health    whether the loop makes progress, and whether clients are served
//	clients   the ports and connections of ZooKeeper clients
//	links     the connections to other servers
//	keyspace  the goroutines that write the etcd keys and serve their watches
//	visitor   the facts for the guard of the AdminServer
//
// ARCHITECTURE.md lists the goroutines, the order of the locks, and the limits of the queues.
package server
