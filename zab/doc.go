// Package zab implements ZooKeeper's atomic broadcast protocol as state machines without I/O. Each
// lives for one epoch: a [Leader], a [Learner], which is a follower or an observer, and an
// [ObserverMaster], which a follower can run in addition. The caller passes in received packets,
// completed disk writes and the time. [Ready] returns what to write, to send and to apply. The
// package reads no clock, starts no goroutine and uses no lock: all calls must come from one
// goroutine. Here, a transaction is a zxid and some bytes, of which only the header is read.
//
// An epoch starts when an election has named a leader. It has three phases (docs/protocol/zab.md):
//
//   - Discovery. The leader chooses an epoch greater than all that a quorum has accepted. A quorum
//     accepts the new epoch, and so refuses all older leaders from then on. Meanwhile the leader
//     rejects each server whose history is newer than its own.
//   - Synchronisation. Each learner's history becomes equal to the leader's. The leader sends the
//     transactions that the learner lacks (DIFF), makes it delete those that the leader does not
//     have (TRUNC), or sends a snapshot (SNAP). The epoch is established when a quorum has both the
//     history and the epoch on disk.
//   - Broadcast. The leader proposes transactions. Followers log and acknowledge them. A
//     transaction is committed when a quorum has logged it. Transactions are committed in the order
//     of their zxids. A follower can learn of a commit before its leader; see earlycommit.go.
//
// A learner that is behind gets the transactions after NEWLEADER from the log on disk, and UPTODATE
// only when it has caught up. backlog.go says why that is safe. deadline.go has the time limits.
//
// # Files
//
// These files implement ZooKeeper's protocol. They also call the additions below.
//
//	leader.go, peer.go     the leader's state, and its state for each learner
//	discovery.go           the leader's side of discovery
//	sync.go, commitlog.go  the leader's side of synchronisation; the recent transactions in memory
//	broadcast.go           the leader's side of broadcast
//	syncrequest.go         the leader's answers to clients' sync requests
//	learner.go, follow.go  a follower or observer, in all three phases
//	observermaster.go      a follower that serves observers
//	oracle.go              the oracle of a two-server ensemble
//	ready.go, progress.go  the output of a role; its current phase
//
// These files are zebu's additions. None sends a ZooKeeper server a packet that it does not know.
//
//	backlog.go, congestion.go  a learner that is behind catches up from the log on disk
//	deadline.go                timeouts that measure the time without progress
//	consent.go                 a leader also needs those who last wrote its history
//	confirm.go                 a quorum confirms that the leader still leads (Raft's ReadIndex)
//	earlycommit.go             a follower commits before it gets the leader's COMMIT
//	transfer.go, handover.go   leadership transfer, to a given successor or to a chosen one
//	holdback.go                the leader delays proposals while another server may take over
//	owndisk.go                 a server ends its role because its disk hangs
//	reusedzxids.go             a learner checks that the leader's history continues its own
//	withoutkeys.go             members whose etcd keys are corrupt
//
// # Durability
//
// The caller may execute the contents of a [Ready] at once and in parallel. A packet that
// promises that something is durable (docs/protocol/zab.md#durability) is returned by Ready only
// after the caller has reported that it is: with [Learner.DiskWriteDone] and [Learner.Synced], or
// [Leader.DiskWriteDone] and [Leader.Synced]. The caller has these duties:
//
//   - It makes Writes durable in their order, and reports only what is durable.
//   - It applies Deliver in its order.
//   - It calls Tick with the current time before it passes in what has happened at that time.
//
// # The end of a role
//
// A role ends with [Ready].Ended, for example after the caller has reported that its link is down.
// Before the server votes again, all writes of the role must be complete and reported to it
// (ZOOKEEPER-4712). The caller must also take what the role then delivers; see [Replay]. Memory
// then has exactly what a restart would read from disk (ZOOKEEPER-2845).
//
// Until a learner has acknowledged NEWLEADER, it applies only durable transactions to its state.
// After that, and on a leader that serves, memory may be ahead of the disk by the transactions that
// are being written. A snapshot from the leader is loaded beside the state. Only [InstallSnapshot]
// replaces the state with it, on disk and in memory.
//
// The caller must not take snapshots of its own before [Ready].Serving. Until then the history may
// not be that of a quorum, and parts of it may have to be truncated (ZOOKEEPER-4837).
//
// # An incomplete history
//
// A server that finds damage in its logs or snapshots does not know what it has lost. It may have
// acknowledged a write that only one other server has. Until it has received a leader's state, it
// must not help to elect a leader that lacks such a write. The caller sets
// [LearnerOptions].Refetch, never makes the server a leader, and records on disk that the history
// is incomplete before it installs a snapshot. Then the following holds:
//
//   - The server keeps its acceptedEpoch, and with it all promises that it has made. It refuses a
//     leader that is older than the last one that it followed.
//   - It answers LEADERINFO with zxid -1 and epoch -1, as ZooKeeper's servers do without a
//     database. Neither ZooKeeper's leaders nor this package's count this answer for the quorum
//     that accepts the epoch. So a leader can begin only if a quorum has accepted its epoch with
//     undamaged histories: other servers, and perhaps this one before the damage.
//   - Two quorums have a member in common. So for each write that was acknowledged before, one
//     server of that quorum had the write. No history in that quorum was newer than the leader's,
//     so the leader's history contains all these writes.
//   - The server accepts only a snapshot, never transactions on top of what it has. It installs the
//     snapshot. Then it logs the proposals that the leader has sent but not committed. It may have
//     acknowledged them before they were lost, and ZooKeeper's leader still counts that.
//   - Only then does it write currentEpoch and acknowledge NEWLEADER. With currentEpoch, the caller
//     removes the record that the history is incomplete. From here on the server is a follower like
//     any other: its disk has everything that it may ever have acknowledged.
//
// A server that stops before that last step finds the damage or the record again, and starts over.
//
// The caller may let such a server count ([Learner.CountAsEmpty]) if it has other proof that the
// leader has every commit.
//
// The argument needs acceptedEpoch. If neither that file nor its copy can be read, the server must
// not start. An empty disk has no acceptedEpoch either: see db.autocreate in
// docs/reference/configuration.md.
//
// Damage to the etcd keys alone leaves the history complete; see withoutkeys.go.
//
// # What a restart reads
//
// The currentEpoch is the greater of the epoch in the file and that of the last zxid. They differ
// if the server stopped when the leader's history was on its disk but the epoch was not. The
// acceptedEpoch is never less than the currentEpoch.
package zab
