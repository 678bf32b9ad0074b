// Package links connects a [replica.Member] to the other servers of its ensemble.
//
// Elections use a mesh of connections between all servers. ZAB uses one link between the leader and
// each learner, which lives as long as their roles. [Set] opens and closes these, sends the
// member's messages, and passes to the member what arrives.
//
// Only the loop may use a Set; other goroutines get its [Report]. Whatever waits for another
// server, such as dialling or receiving a snapshot, runs in a goroutine, which sends a [Result] to
// the loop.
package links
