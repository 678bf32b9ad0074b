package lab

import (
	"fmt"
	"strings"
)

// The cost model. All times in a run come from here or from the scenario (latency, fsync).
const (
	// recvCost and sendCost are the processor time for receiving and sending a message.
	recvCost = 4 * Microsecond
	sendCost = 2 * Microsecond
	// wireBytesPerMicro is the speed of a server's network card: 1 Gbit/s.
	wireBytesPerMicro = 125
	// frameBytes is the size of the Ethernet, IP and TCP headers.
	frameBytes = 66
	// diskBytesPerMicro is the write speed of a disk: 200 MB/s. The sync takes additional time.
	diskBytesPerMicro = 200
	// reconnectInterval is the time between two attempts to connect.
	reconnectInterval = 20 * Millisecond
	// retransmitTimeout is Linux's shortest retransmission timeout for TCP.
	retransmitTimeout = 200 * Millisecond
	// stateKeys is the largest number of values in a snapshot.
	stateKeys = 1000
	// Paxos and PBFT have no wire format. These are the assumed sizes of the parts of a message.
	slotHeaderBytes = 20
	pvalueBytes     = 16
	digestBytes     = 32
	signatureBytes  = 64
)

// snapshotBytes returns the size of a snapshot after a number of commands with size bytes each.
// Each command sets one of stateKeys keys.
func snapshotBytes(commands, size int) int { return 1024 + min(commands, stateKeys)*(size+32) }

// CostModel explains in words how long operations take and what the simulation leaves out.
// Paragraphs are separated by empty lines.
func CostModel() string {
	return strings.Join([]string{
		fmt.Sprintf("Network. Messages between two processes arrive in order, as over TCP. "+
			"Message delay is 80%% of the scenario's latency, plus an exponentially distributed "+
			"time with a mean of 20%%. A message never overtakes an earlier one. A server's "+
			"network card sends %d bytes per microsecond, and each message has %d bytes of "+
			"headers. A cut link holds its messages until it is repaired. In every protocol, a "+
			"connection that is blocked for the scenario's timeout breaks and loses them. "+
			"The two directions can be cut separately, as if TCP needed no acknowledgements. A "+
			"server that cannot connect retries every %d ms.",
			wireBytesPerMicro, frameBytes, reconnectInterval/Millisecond),
		fmt.Sprintf("Disk. A durable write takes the scenario's fsync time, plus or minus up to "+
			"20%%, and 1 microsecond per %d bytes. Log entries that arrive during an fsync share "+
			"the next one. ZAB's epoch files and snapshots need separate fsyncs. Raft's vote and "+
			"term share the log's fsync, and its commit index needs none. A killed process loses "+
			"writes that it has not submitted to the disk. Power loss also destroys the tail of "+
			"the write in progress.",
			diskBytesPerMicro),
		fmt.Sprintf("CPU. Receiving a message takes %d us, and sending one takes %d us. Nothing "+
			"else takes CPU time. Messages have their encoded sizes. A snapshot has at most %d "+
			"values. Creating a snapshot takes no time, but sending and installing it does.",
			recvCost, sendCost, stateKeys),
		"Clocks. Each server has a monotonic clock. It is exact unless a scenario changes its " +
			"speed.",
		"Failure detection. All protocols use the scenario's heartbeat interval and timeout. " +
			"For ZAB, tickTime is 2 heartbeats, so that a leader pings every heartbeat, and " +
			"syncLimit is timeout / tickTime. For Raft, a tick is one heartbeat, and " +
			"ElectionTick is timeout / heartbeat. When a process is killed, its kernel closes " +
			"its connections. ZAB's servers react to that; Raft's do not, like those of etcd. " +
			"After a power failure the connections stay open.",
		fmt.Sprintf("Clients. A writer sends to the server that it expects to be the leader, and "+
			"a reader sends to its own server. An attempt times out after %d ms, and a write "+
			"fails after %d s. Clients can reach all servers, even if links between the servers "+
			"are cut.",
			attemptTimeout/Millisecond, writeTimeout/Second),
		"Implementations. ZAB is zebu's election and broadcast, without batching. The election " +
			"ends as soon as all reachable voters vote for the same candidate. If a voter does " +
			"not respond, the simulation waits 200 ms for a better vote, as ZooKeeper always " +
			"does. A zebu server skips that wait, because heartbeats between all servers " +
			"identify the unresponsive ones. Only the zebu system has these heartbeats. Raft is " +
			"go.etcd.io/raft/v3 with asynchronous storage writes: like ZAB's leader, its leader " +
			"sends entries while it writes them. The library's election timers cannot be seeded, " +
			"so the simulation chooses the random timeouts, in the library's range: from the " +
			"timeout to twice the timeout, in ticks. raft-prevote uses PreVote and CheckQuorum, " +
			"as etcd does; raft uses neither. Leases use the library's ReadOnlyLeaseBased.",
		fmt.Sprintf("Systems. zookeeper, zebu and etcd use their default settings, or those of "+
			"the scenario's tune lines. As in TCP, a one-way cut stops the other direction %d ms "+
			"after its next message. zebu is the server's production state machine, with early "+
			"commit and two fsyncs per epoch file. A server's clients share a session, and its "+
			"local readers another. zookeeper is ZAB with ZooKeeper's "+
			"waits, without a JVM or sessions. etcd is raft-prevote in a loop that waits for each "+
			"fsync. Its state machine needs two more fsyncs per 100 ms, which block reads and "+
			"writes. It holds requests while it has no leader, and the clients of "+
			"all systems hold requests while they have no connection. Each system's connections "+
			"break after its own timeouts.",
			retransmitTimeout/Millisecond),
		fmt.Sprintf("Paxos. The leader sends heartbeats, and the timeouts are those of Raft. "+
			"Promises and accepted values need an fsync; decisions do not. A message has %d "+
			"bytes, plus %d bytes and the command for each value. There are no snapshots.",
			slotHeaderBytes, pvalueBytes),
		fmt.Sprintf("PBFT. A backup starts a view change when a request has waited for the "+
			"timeout. Unlike in the paper, a server fsyncs before each of the three phases, and "+
			"sends its status to all peers once per heartbeat interval. A digest has %d bytes "+
			"and a signature %d; computing them takes no time. There is a checkpoint every %d "+
			"requests. A client sends its second attempt to all servers, and waits for f + 1 "+
			"matching replies. As in the other protocols, client messages are not counted.",
			digestBytes, signatureBytes, checkpointInterval),
	}, "\n\n")
}
