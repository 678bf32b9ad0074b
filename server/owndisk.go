package server

import (
	"context"
	"time"

	"zebu/internal/monitor/journal"
	"zebu/proto"
	"zebu/replica"
)

const (
	// longWrite is how long a job of the log writer takes before a leader reads its links although
	// the batch is full.
	longWrite proto.Millis = 100
	// maxLeaderBatch is the size of the batch up to which it does that, if memory is ample.
	maxLeaderBatch = 16 * maxBatchBytes
	// sendAwayTimeout is how long the clients of a member whose disk hangs may wait for answers.
	sendAwayTimeout = 500 * time.Millisecond
)

// DiskHangs reports whether this member gives up its role because its disk hangs. Its clients
// should continue at other servers.
func (s *Server) DiskHangs() bool { return s.loop.diskHangs.Load() }

// leadsPastLog reports whether this server goes on reading its links although its log is full.
// Only the followers' acknowledgements show whether their disks work, and a hand-over needs them
// too. Followers whose disks pause as well soon forward no more requests.
func (e *ensemble) leadsPastLog() bool {
	if !e.env.Config.Quorum.FastFailover || e.links.Role() != proto.Leading {
		return false
	}
	limit := int(e.env.Memory.ForQueue(maxLeaderBatch))
	isStuck := e.log.writing(e.now) >= longWrite
	return isStuck && !e.log.exceeds(limit) && !e.member.NeedsOwnDisk()
}

// checkKeysDisk lets a leader hand over while a write of its etcd keys does not finish, before the
// backlog is full and holds up all writes. Followers have a shorter limit, so that the leader finds
// no successor during a pause that all disks share.
func (e *ensemble) checkKeysDisk() {
	limit := e.progress.Limit
	if e.links.Role() != proto.Leading {
		limit /= 4
	}
	e.member.AvoidLeading(replica.KeysHang, e.keys.Writing(e.now) > limit)
}

// publishDisk sends the clients away when the member has found that its disk hangs.
func (e *ensemble) publishDisk() {
	hangs := e.member.DiskHangs()
	if hangs == e.diskHangs.Load() {
		return
	}
	e.diskHangs.Store(hangs)
	if !hangs {
		e.env.Journal.Record(journal.Event{
			Kind:    journal.SlowDisk,
			Text:    "transaction log writes resumed",
			Routine: true,
		})
		return
	}
	took := e.log.writing(e.now)
	e.env.Journal.Record(journal.Event{
		Kind: journal.SlowDisk,
		Text: "a write to the transaction log has not finished for " + journal.Span(took) +
			": this server disconnects its clients and will not lead; check the disk of dataLogDir",
		Millis: took,
	})
	e.env.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), sendAwayTimeout)
		defer cancel()
		e.clients.Drain(ctx)
	})
}
