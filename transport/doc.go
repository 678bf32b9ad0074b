// Package transport connects the members of an ensemble over TCP. It uses the wire format of Apache
// ZooKeeper. A [Mesh] connects the election ports (docs/protocol/election.md#connections). A [Link]
// connects a leader and one learner on the quorum port (docs/protocol/zab.md#packets): [Dial] opens
// it, and a [Listener] accepts it. Both can authenticate with SASL
// (docs/protocol/election.md#sasl-between-servers), and both can use [TLS].
//
// The package does not implement elections or ZAB. One goroutine, the owner, receives events from
// an inbox. The owner never blocks: to send is to add to a bounded queue.
//
// Goroutines, each of which ends before the Close of its owner returns:
//
//   - for each listening address, one that accepts connections, and one for each handshake; the
//     number of handshakes is limited;
//   - for each peer of a mesh, one that dials and then writes, and one that reads while there is a
//     connection;
//   - for each link, a reader and a writer.
//
// Each peer port allows 12 to 256 pending handshakes, depending on the open file limit. Beyond
// that, the server closes the oldest one from the host with the most pending handshakes. Idle
// connections therefore cannot exhaust file descriptors or lock members out.
//
// Queues, and what happens when they are full:
//
//   - To each peer of a mesh, only the newest notification and the newest heartbeat wait.
//   - At most 100 received notifications wait. More of them push out the oldest.
//   - A link whose send queue is full is closed. The learner then synchronises again.
//   - A full inbox applies backpressure: the link's reader waits, and TCP slows the peer down.
//
// Locks guard only state in memory and are never held during I/O. Invalid data from a peer can end
// only that peer's connection.
package transport
