// Package clients has the connections of ZooKeeper clients: the ports, TLS and authentication, the
// limits, and the audit log.
//
// Each connection has one goroutine, its reader. It decodes requests (request.go). It answers reads
// itself under the state lock (read.go), and passes all other requests to the loop's inbox.
// Before it passes requests on, and before costly reads, it waits for admission (admit.go).
//
// The loop passes replies and watch events to [Set.QueueOutputs], which adds them to the outboxes,
// and later calls [Set.Flush]. The loop never waits for a client: if a socket is full, a goroutine
// writes the rest (outbox.go). While too much is unsent, the reader handles no requests, but keeps
// receiving (backlog.go). Outboxes share their unsent watch events, which have a budget
// (events.go).
//
// The locks are taken in this order: the turn and the state lock of package state, Set.mu,
// outbox.mu, the watch lock of package state, admission.mu.
//
// Replies share large values and lists, but the ACL is checked for each request.
package clients
