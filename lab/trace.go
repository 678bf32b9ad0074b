package lab

// Micros is a virtual time or duration in microseconds.
type Micros int64

// Units of virtual time.
const (
	Microsecond Micros = 1
	Millisecond        = 1000 * Microsecond
	Second             = 1000 * Millisecond
)

// Names of protocols.
const (
	ZAB = "zab" // zebu's packages election and zab
	// Raft is go.etcd.io/raft/v3 without PreVote and CheckQuorum, as in the main part of the Raft
	// paper.
	Raft        = "raft"
	RaftPreVote = "raft-prevote" // the same with PreVote and CheckQuorum, as in etcd
	Paxos       = "paxos"        // Multi-Paxos
	PBFT        = "pbft"         // Practical Byzantine Fault Tolerance
)

// Run is the result of a scenario with one protocol and one seed: events and measures.
type Run struct {
	Scenario string `json:"scenario"`
	Title    string `json:"title"`
	About    string `json:"about"` // what the scenario shows, in a few sentences
	Protocol string `json:"protocol"`
	Setup    string `json:"setup"` // the implementation and its timeouts
	Seed     uint64 `json:"seed"`
	Servers  int    `json:"servers"`
	Duration Micros `json:"duration"`
	// IDs has the id that each of the scenario's servers has for the protocol. All other fields use
	// the scenario's numbers. It is empty if the scenario does not number its servers, or the
	// numbers are the ids.
	IDs []int `json:"ids,omitempty"`
	// From SkipFrom to SkipUntil, frequent events such as messages and writes are measured but not
	// recorded. If the two are equal, all events are recorded.
	SkipFrom  Micros `json:"skipFrom,omitempty"`
	SkipUntil Micros `json:"skipUntil,omitempty"`
	// CutFrom is when the run reached [Scenario].MaxEvents, or 0.
	CutFrom Micros `json:"cutFrom,omitempty"`
	// Marks are the faults and other steps of the scenario, in order of time.
	Marks []Mark `json:"marks"`
	// Outages are the times without a leader, in order.
	Outages []Outage `json:"outages,omitempty"`
	// Events is empty if the run was not recorded.
	Events   []Event   `json:"events"`
	Measures Measures  `json:"measures"`
	Commands []Command `json:"commands"`
	// Violations are the errors that the checks have found: different committed histories, lost
	// acknowledged writes, or reads that should be linearizable and are not. If there are any, the
	// code under test is wrong, or a clock was not as the protocol requires.
	Violations []string `json:"violations"`
	// ByzantineViolations are the errors that the checks have found after more servers have sent
	// false messages than the protocol tolerates. They are expected, and are not in Violations.
	ByzantineViolations []string `json:"byzantineViolations,omitempty"`
	// Focus is that of the [Scenario].
	Focus string `json:"focus,omitempty"`
	// Warnings holds the result of [Warnings]. The caller sets it, and reports show it.
	Warnings []string `json:"warnings,omitempty"`

	refusals, uncompared []string // for [Series]
	healed               bool     // for [Series]
}

// Mark is a step of a scenario that has run.
type Mark struct {
	At   Micros `json:"at"`
	Text string `json:"text"` // the text of the step, followed by the servers concerned
}

// Kind is the kind of an [Event].
type Kind string

// Kinds of events. Unless stated otherwise, Server is the server where the event happened, and
// Epoch its epoch at that time.
const (
	// Send, Recv and Lost describe a message. Send is recorded at the sender: Server sends to Peer.
	// Recv and Lost are recorded at the receiver: Peer has sent to Server. Events of the same
	// message have the same Msg. Name is the message's type in the protocol's own words. Epoch and
	// Index are those of the message. A message is lost if the connection breaks or the receiver
	// crashes while it is in transit.
	Send Kind = "send"
	Recv Kind = "recv"
	Lost Kind = "lost"
	// Fsync is a write to the disk with a sync. It begins at At and takes Dur. Index is the last
	// entry in it, or -1. Name is what was written: "log", "epoch", "vote", "snapshot" or
	// "truncate".
	Fsync Kind = "fsync"
	// Role is a new role of Server. Name is "looking", "following" or "leading" (ZAB), "follower",
	// "pre-candidate", "candidate" or "leader" (Raft), or "down". Peer is the leader, if it is
	// known. A ZAB server leads or follows as soon as the election has ended, but it can serve only
	// after the event Serve. Paxos has the roles "follower", "scout" and "leader". PBFT has
	// "backup", "view-change" and "primary". In both, a server that is not a member is a "spare".
	Role Kind = "role"
	// Vote is a vote for Peer. Epoch is the round of the election (ZAB) or the term (Raft). Note
	// has the details of the vote.
	Vote Kind = "vote"
	// Serve means that from now on Server leads and may propose, or follows and serves reads. In
	// ZAB the epoch is established and followers have received UPTODATE. In Raft the leader has
	// committed an entry of its term.
	Serve Kind = "serve"
	// Propose means that the leader has appended a client's command to its log.
	Propose Kind = "propose"
	// Commit means that Server knows that an entry is committed, and Apply that it has applied an
	// entry. The leader commits first, except in PBFT. ZAB has no events of kind Apply, because it
	// applies an entry when it commits it.
	Commit Kind = "commit"
	Apply  Kind = "apply"
	// Cut means that an entry was removed from Server's log, because the leader does not have it.
	Cut Kind = "cut"
	// Sync is the synchronisation of a learner. Server is the leader and Peer the learner. Name is
	// "DIFF", "TRUNC" or "SNAP" (ZAB), or "probe" (a rejected MsgApp) or "snapshot" (Raft). Paxos
	// has "decisions", and PBFT "snapshot".
	Sync Kind = "sync"
	// Crash and Restart are the end and the start of a process. The Note of Crash says what was
	// lost.
	Crash   Kind = "crash"
	Restart Kind = "restart"
	// Pause means that Server's process is suspended for Dur.
	Pause Kind = "pause"
	// Partition means that messages from Server to Peer are stopped. Heal ends that. SlowLink means
	// that they take longer.
	Partition Kind = "partition"
	Heal      Kind = "heal"
	SlowLink  Kind = "slowLink"
	// SlowDisk and Clock are changes of Server's disk or clock. Note has the details.
	SlowDisk Kind = "slowDisk"
	Clock    Kind = "clock"
	// Member means that Server uses a new configuration. Note has the voters.
	Member Kind = "member"
	// Byzantine means that Server is Byzantine from now on. Name is the [ByzantineFault].
	Byzantine Kind = "byzantine"
	// Reject means that Server has recognised a message of Peer as invalid. Note has the reason.
	Reject Kind = "reject"
	// Violation is the first of a run's ByzantineViolations. Note has its text.
	Violation Kind = "violation"
	// Events of clients. Client is the client, Command its command ([Command].ID), and Server the
	// server that it uses.
	ClientSend Kind = "clientSend" // a write was sent
	ClientAck  Kind = "clientAck"  // the write was answered
	ClientFail Kind = "clientFail" // the client gave up; Commands has the result of the write
	ClientRead Kind = "clientRead" // a read was answered; Index is the last entry that it saw
	// StaleRead is like ClientRead, but the read missed a write that had been acknowledged before
	// the read began.
	StaleRead Kind = "staleRead"
)

// frequent reports whether events of this kind are left out between SkipFrom and SkipUntil.
func (k Kind) frequent() bool {
	switch k {
	case Send, Recv, Lost, Fsync, Propose, Commit, Apply, ClientSend, ClientAck, ClientRead:
		return true
	}
	return false
}

// Event is an event of a run. The events of a run are in order of time.
type Event struct {
	At Micros `json:"at"`
	// Dur is the duration of an Fsync or a Pause. For an answer to a client, it is the time since
	// the command was sent.
	Dur     Micros `json:"dur,omitempty"`
	Kind    Kind   `json:"kind"`
	Server  int    `json:"server,omitempty"` // from 1; 0 for none
	Peer    int    `json:"peer,omitempty"`
	Epoch   int64  `json:"epoch"` // epoch (ZAB) or term (Raft)
	Index   int64  `json:"index"` // counter of the zxid, or index in the log; -1 for none
	Name    string `json:"name,omitempty"`
	Msg     int64  `json:"msg,omitempty"`   // the same for Send and Recv or Lost
	Bytes   int    `json:"bytes,omitempty"` // size of the message or write
	Client  int    `json:"client,omitempty"`
	Command int    `json:"command,omitempty"`
	Note    string `json:"note,omitempty"`
}

// Fate is the final state of a write.
type Fate string

// Final states of writes.
const (
	Committed Fate = "committed" // it is in the history that all servers share
	CutOff    Fate = "cut"       // it was in a log, but has been removed or overwritten
	Never     Fate = "never"     // it was never in a log on disk
	Pending   Fate = "pending"   // it is in a log, but not committed yet
)

// Command is a write or a read of a client.
type Command struct {
	ID     int `json:"id"` // from 1, in the order in which clients sent them
	Client int `json:"client"`
	// Op is "write", or the protocol's name for the kind of read: "local", "sync", "quorum-sync",
	// "read-index", "lease", "leader-local" or "ordered".
	Op     string `json:"op"`
	Sent   Micros `json:"sent"` // time of the first attempt
	Done   Micros `json:"done"` // when it was answered, or the client gave up; otherwise 0
	OK     bool   `json:"ok"`   // it was answered
	Server int    `json:"server"`
	Tries  int    `json:"tries"`
	// Only for writes: the final state, and the reason for it.
	Fate Fate   `json:"fate,omitempty"`
	Why  string `json:"why,omitempty"`
	// Epoch and Index of a write are those of the committed entry, or of the first proposal. Those
	// of a read are the last entry that it saw.
	Epoch int64 `json:"epoch"`
	Index int64 `json:"index"`
	// Only for reads: the number of acknowledged writes that were missing.
	Stale int `json:"stale,omitempty"`

	payload []byte
	sent    Micros // in the time of the simulation
	// Number of entries that contained all acknowledged writes when the command was sent.
	minEntries  int
	replies     []pbftReply
	alwaysRetry bool // it is sent again even if its client has the option once
}

// Measures are the results of one run. Times are -1 if there was nothing to measure.
type Measures struct {
	// TimeToLeader is the longest time from a fault, or from the start, to a leader that can
	// commit.
	TimeToLeader Micros `json:"timeToLeader"`
	// Unavailable is the longest time without an answer to a write, while at least one client was
	// waiting.
	Unavailable Micros `json:"unavailable"`
	Messages    int64  `json:"messages"` // sent between servers
	Bytes       int64  `json:"bytes"`    // size of these messages
	Fsyncs      int64  `json:"fsyncs"`   // on all servers
	Commits     int64  `json:"commits"`  // committed writes
	// Rounds of elections (ZAB), or terms with a candidate (Raft).
	Elections   int   `json:"elections"`
	Leaders     int   `json:"leaders"` // leaders that could commit
	Cut         int64 `json:"cut"`     // entries removed from logs, added up over all servers
	StaleReads  int64 `json:"staleReads"`
	Reads       int64 `json:"reads"`       // answered
	ReadsFailed int64 `json:"readsFailed"` // given up
	Acked       int64 `json:"acked"`       // answered writes
	Failed      int64 `json:"failed"`      // writes that clients gave up
	// CommitLatency is the time from the leader's proposal to its commit. AckLatency and
	// ReadLatency are the times from a client's first attempt to the answer.
	CommitLatency Quantiles `json:"commitLatency"`
	AckLatency    Quantiles `json:"ackLatency"`
	ReadLatency   Quantiles `json:"readLatency"`
	// RoundTrips is half the number of successive messages from a proposal to the leader's commit,
	// as the median of all commits that a message has completed.
	RoundTrips        float64 `json:"roundTrips"`
	Throughput        float64 `json:"throughput"` // answered writes per second
	MessagesPerCommit float64 `json:"messagesPerCommit"`
	BytesPerCommit    float64 `json:"bytesPerCommit"`
	FsyncsPerCommit   float64 `json:"fsyncsPerCommit"`
	ElectionsPerFault float64 `json:"electionsPerFault"`
	Diffs             int     `json:"diffs"`  // learners synchronised with DIFF (ZAB)
	Truncs            int     `json:"truncs"` // with TRUNC (ZAB)
	Snaps             int     `json:"snaps"`  // with a snapshot
	// Appends rejected while the leader looked for the common prefix (Raft).
	Probes              int `json:"probes"`
	LongestProbeRounds  int `json:"longestProbeRounds"`
	ByzantineServers    int `json:"byzantineServers,omitempty"`
	ByzantineViolations int `json:"byzantineViolations,omitempty"`
	// Leaderless is how long there has been no leader at the end of the run. Unless it is 0,
	// TimeToLeader is a lower bound.
	Leaderless Micros `json:"leaderless"`
	// Stalled says that the run ends while no write is answered. Unavailable is then a lower bound.
	Stalled bool `json:"stalled"`
	// Abandoned says that the clients gave up during an earlier outage, so none saw its end.
	// Unavailable is then a lower bound too.
	Abandoned bool `json:"abandoned"`
	// MissedLeader counts the steps that named the leader while there was none.
	MissedLeader int `json:"missedLeader"`
	// Undetected counts the faults that separated a server from its leader or quorum, and that
	// ended, or lasted until the run ended, before any such server reacted.
	Undetected int `json:"undetected"`
	// Writes and reads that are overdue at the end, and not yet given up.
	Unanswered      int64 `json:"unanswered"`
	ReadsUnanswered int64 `json:"readsUnanswered"`

	undetectedSteps string // the steps of the undetected faults, one per line
}

// Quantiles are quantiles of a set of times. All are -1 if the set is empty.
type Quantiles struct {
	P50 Micros `json:"p50"`
	P90 Micros `json:"p90"`
	P99 Micros `json:"p99"`
	Max Micros `json:"max"`
	// AtLeastFrom is the smallest percentile that is only a lower bound, because requests were not
	// answered. It is 0 if all are exact.
	AtLeastFrom int `json:"atLeastFrom,omitempty"`
}

// Series is the result of a scenario with one protocol and many seeds.
type Series struct {
	Scenario   string `json:"scenario"`
	Title      string `json:"title"`
	Protocol   string `json:"protocol"`
	Setup      string `json:"setup"` // the implementation and its timeouts
	Servers    int    `json:"servers"`
	Seed       uint64 `json:"seed"`  // the first one
	Seeds      int    `json:"seeds"` // how many
	Stats      []Stat `json:"stats"` // in the order of tables, without measures that no run has
	Violations int    `json:"violations"`
	Violated   string `json:"violated,omitempty"` // the first violation, with its seed
	// Undetected is the number of runs with a fault that no server detected; see [Measures].
	// UndetectedSteps has the scenario's lines for those faults.
	Undetected      int      `json:"undetected"`
	UndetectedSteps []string `json:"undetectedSteps,omitempty"`
	// Refused counts the runs in which a system has refused a reconfiguration, by step and reason.
	Refused map[string]int `json:"refused,omitempty"`
	// Uncompared has the scenario's steps and modes that cannot be compared with the real system.
	Uncompared []string `json:"uncompared,omitempty"`
	// Healed is true if a cut has ended in any run. Real connections then resume later, because the
	// lab does not model TCP's retransmission backoff.
	Healed bool `json:"healed,omitempty"`
}

// Stat is a measure, aggregated over all seeds that have it.
type Stat struct {
	// The field of [Measures], such as "timeToLeader" or "ackLatency.p99".
	Name   string  `json:"name"`
	Title  string  `json:"title"` // for tables
	Unit   string  `json:"unit"`  // "us", "1", "1/s", "bytes"
	N      int     `json:"n"`
	Median float64 `json:"median"` // p50
	P99    float64 `json:"p99"`
	Min    float64 `json:"min"`
	Max    float64 `json:"max"`
	// Unfinished is how many of the N runs have only a lower bound. If there are any, Max is one
	// too, and Min may be.
	Unfinished    int  `json:"unfinished"`
	MedianAtLeast bool `json:"medianAtLeast,omitempty"` // Median is a lower bound
	P99AtLeast    bool `json:"p99AtLeast,omitempty"`
}
