// Package server runs a [replica.Replica]: it connects the cores to clients, disks and other
// servers. Tests can start a server with package zebutest.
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
//	env       the configuration, the log, the metrics, the clock, the disks, and the signal to stop
//	state     the replica and its locks
//	inbox     the queue from clients to the loop
//	health    whether the loop makes progress, and whether clients are served
//	clients   the ports and connections of ZooKeeper clients
//	links     the connections to other servers
//	keyspace  the goroutines that write the etcd keys and serve their watches
//	visitor   the facts for the guard of the AdminServer
//
// ARCHITECTURE.md lists the order of the locks, and the limits of the queues.
//
// # Goroutines
//
// This package has one of each:
//
//	loop             plans and applies transactions
//	log writer       appends batches to the log
//	mark             fsyncs the end-of-history marker once per second
//	snapshot writer  writes an image of the state
//	space            monitors free space, grows the reserve, purges or takes a snapshot when
//	                 space is low, and reports diverged files
//	purge            removes old snapshots and logs
//	traffic          records floods
//	verifier         scrubs logs and snapshots to detect corruption early
//	watchdog         disconnects clients while the loop is late
//
// Other packages of a running server add these:
//
//	clients    a reader per client; the audit writer; and, as needed, one that sends what is left
//	           from a full socket buffer, large replies, most TLS output, and widely shared events
//	transport  two per election or quorum link
//	sock       a resolver per hostname, which caches its last known addresses
//	keyspace   five: they write batches, measure the free space, compact, catch up watches, and
//	           report retained copies of diverged key spaces
//	backend    four: they merge tables, remove files and release memory, move values out of
//	           sparse segments, and verify values
//	gateway    two: they end the streams of a leaderless or stalled server, and close
//	           connections whose clients stop reading
//	etcdfile   one per snapshot that is being sent, at most four
//	daemon     one each for certificates, etcd's membership, the memory limit and the client
//	           ports, and one per local socket
//	journal    the writer of its file, for which shutdown waits at most one second
//
// # Writes
//
// If the log writer is idle and the batch has only a few transactions, a standalone server's loop
// writes the batch itself. Under light load that is faster than two switches between goroutines. A
// member's loop never writes or syncs a file, because it must keep time. While it is idle, the
// goroutine that has a few packets, a small durable batch or a lone request runs the iteration
// itself. A lock ensures that only one goroutine acts as the loop at a time (links.Inbox).
//
// On Linux the snapshot writer runs with low priority and has at most 2 MiB on their way to the
// disk, so that a sync of the log never waits long.
//
// # Reads
//
// The connection reader takes the state lock for reading, reads the tree, registers the watch if
// the request sets one, and appends the reply to the connection's outbox. It flushes the outbox
// when no more requests have arrived.
//
// A read that follows a write of the same session goes to the loop, which answers it directly after
// the write. So does a read that [replica.Replica.MayAnswer] refuses: during an election, or while
// the session lease is too old.
//
// Replies and watch events enter the outbox while the state lock is held. So a client gets the
// event of a watch before it can read the newer data, and the reply that sets a watch before the
// watch's event. A large value or list of children is not copied into the outbox: all replies refer
// to one immutable copy ([replica.SharedParts]). A very long list is encoded after the lock is
// released, from an image of the tree.
//
// # Progress
//
// Readers answer without the loop, so they check that it still runs (package health). The loop
// records the time after each iteration, unless it waits for a disk. A watchdog sleeps until the
// loop is late, and then closes a member's connections before their sessions can expire. A late
// loop expires nothing, and a member acts on the time before it sees a request. Health checks never
// wait for a lock or a disk. A loop that plans or applies a huge request is late, but has not
// failed: the watchdog repeats its heartbeats for up to [env.Env.WorkLimit].
//
// # Overload
//
// Admission control keeps the queues behind the inbox short; package admission explains how. Its
// limits are strict only while a light client is active, here or, as the applied transactions show,
// at another server (remotewrites.go). The limits that operators set are checked before a request
// has any effect, and a refusal keeps the request's place. Only the leader's planner counts
// ephemeral nodes.
//
// # Events and traffic
//
// Any goroutine records an event with env.Journal, which logs it and never waits. The cores
// only give reasons and endings; links and clients add names and times. The leader and the server
// that had the client both record an expiry, and "zebu events" keeps the better record. Requests
// carry no times of their stages: package delay keeps the periods in which the server held up all
// requests, and compares only a slow request with them.
//
// Each server samples its requests and watch events (package traffic). Commands add up the reports
// of all members.
//
// # etcd
//
// A goroutine of package keyspace writes a batch of changed keys every 100 ms or 4 MiB. They can be
// read from memory before that, so neither the log nor the loop waits for the storage. It syncs the
// storage with snapshots, after 32,768 batches, and when 64 MiB of obsolete files wait for that.
// After an election, etcdcall.go repeats the calls that have had no effect, and package gateway
// decides how long each kind of client waits at a member that is cut off.
//
// A backup takes an image of the tree and a view of the keys in one call of the loop
// (api_backup.go). It reads later transactions from the log on disk, so writes never wait for it.
package server
