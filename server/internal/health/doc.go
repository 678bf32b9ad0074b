// Package health records whether a server works: whether its loop makes progress, and whether it
// serves clients. Nothing here waits for a loop or a disk that hangs.
//
// Connection readers answer pings and reads without the loop. But only the loop tells the leader
// that a session is alive, and only the loop notices that the server's role has ended. So the loop
// records its progress, and whatever answers in its name checks that record first
// (docs/failure-modes.md#hung-server).
package health
