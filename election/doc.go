// Package election implements fast leader election as a state machine without I/O. The caller
// starts an election and passes in notifications and the time. [Ready] returns the notifications to
// send and the decision. The package reads no clock, starts no goroutine and uses no lock: all
// calls must come from one goroutine.
//
// During an election, each server sends its vote to the others. The vote names the best candidate
// known so far: the one with the greatest currentEpoch, then the greatest zxid, then the greatest
// id. A server that receives a better vote adopts it and sends it on. The election ends when a
// quorum of every configuration in effect has voted for the same candidate and no better vote has
// arrived for a while. The candidate then leads, and the others follow it. Servers that are not in
// an election answer those that are. So a server that starts late finds the leader that a quorum
// follows.
//
// An election only finds a server that can probably lead with the least work. It does not guarantee
// that only one leader at a time can commit transactions: ZAB does. The election must only end, and
// with the same result on all servers.
//
// The rules are those of Apache ZooKeeper 3.9 (docs/protocol/election.md#notifications,
// docs/protocol/election.md#algorithm and docs/protocol/election.md#quorums), whose servers can
// take part in the same elections. This package differs in the points below. To its peers, the
// differences look like a slower or faster network.
//
//   - Once every voter has voted for the same candidate, the election ends at once, because no
//     better vote can come. After its first election, a server does not wait for voters whose
//     address refuses connections. It always drops their votes.
//   - In ZooKeeper, each notification restarts the current wait. Here, a wait ends as if no
//     notification had arrived.
//   - Notifications that arrive during the last wait count like all others. ZooKeeper can lose
//     them.
//   - A server that does not vote joins only a leader that a quorum already follows. It does not
//     join a candidate of voters that are still in an election, because they would not notify it if
//     they changed their votes. If it has asked, they send it the result. It also confirms their
//     votes by repeating them, because a pending configuration may make it a voter.
//   - A new candidate resets the interval between notifications to the minimum. So does the first
//     notification from a server that follows or leads.
//   - Two servers that do not count each other as voters do not answer each other's answers
//     forever.
//   - After a leadership transfer, a server may start the election with a vote for the successor,
//     as if the successor's notification had arrived first; see [Election.SetSuccessor].
//   - A configuration that cannot be read, or that arrives while reconfigEnabled is false, does not
//     disturb the election.
//   - With heartbeats, only servers that a quorum can follow are candidates; see [Peers] and
//     [Election.ApplyHeartbeats].
package election
