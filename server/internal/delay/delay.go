// Package delay finds out where the time of a slow request has gone.
//
// Requests carry no times of their stages, because that would cost each of them something. Instead,
// the parts of a server report when they hold up all requests: during a write to a disk, or without
// a leader. Only for a request that was slow, a [Tracker] compares its time with these periods.
package delay

import (
	"fmt"
	"sync"
	"sync/atomic"

	"zebu/conf"
	"zebu/internal/monitor/journal"
	"zebu/proto"
)

// Cause is something that delays requests.
type Cause uint8

// The causes. If several apply at the same moment, the first of them counts.
const (
	Paused   Cause = iota // the whole process did not run
	Election              // a member did not serve
	LogDisk               // the log writer was writing
	Busy                  // the loop was late
	Commit                // a call of the etcd API was waiting for the loop's answer
	KeysDisk              // etcd keys were being written
	numCauses
)

var stages = [numCauses]journal.Stage{
	Paused:   {Name: "paused", Text: "while this server's process was paused"},
	Election: {Name: "election", Text: "waiting for a leader"},
	LogDisk:  {Name: "disk", Text: "waiting for this server's transaction log disk"},
	Busy:     {Name: "busy", Text: "while this server was stalled"},
	KeysDisk: {Name: "keys-disk", Text: "waiting for this server's etcd storage disk"},
}

// The stages that remain if no cause applies.
var (
	Queue = journal.Stage{Name: "queue", Text: "queued behind other requests"}
	Read  = journal.Stage{Name: "read", Text: "reading, or waiting for memory for the response"}
)

const (
	// minPeriod is the shortest period that is kept.
	minPeriod proto.Millis = 10
	// minMemberWrite replaces it for the disks of a member. A quorum can commit without them, so
	// short writes that follow each other explain nothing.
	minMemberWrite proto.Millis = 200
	// maxPeriods is the number of periods that are kept for each cause.
	maxPeriods = 128
	// longWriteInterval keeps long writes from using up the rate of slow ones.
	longWriteInterval proto.Millis = 15_000
	// pauseSlack is how late the watchdog of a process that runs may be.
	pauseSlack proto.Millis = 250
)

// period is a time of the server's clock.
type period struct{ from, to proto.Millis }

// Tracker has the latest periods of each cause. Any goroutine may use it.
type Tracker struct {
	journal   *journal.Journal
	slowWrite proto.Millis // 0 if no write is slow
	// longWrite is the time of a write that can make a request slow, or 0. A request waits for two
	// writes: the current one, and its own.
	longWrite proto.Millis
	minWrite  proto.Millis
	beganAt   [numCauses]atomic.Int64 // the beginning of the current period, plus one; or 0

	mu            sync.Mutex
	periods       [numCauses][]period // sorted, and without overlaps
	commit        string              // what a write waits for in the current role
	before        string              // the same for the role that has ended at electionAt
	electionAt    proto.Millis
	ranAt         proto.Millis // when the process was last seen running
	nextLongWrite proto.Millis // no long write is recorded before this time
	pauseLimit    proto.Millis // 0 while pauses cannot be noticed
}

// NewTracker returns a tracker that records slow writes and pauses in a journal. c may be nil.
func NewTracker(c *conf.Config, journal *journal.Journal) *Tracker {
	t := &Tracker{journal: journal, minWrite: minPeriod}
	if c != nil {
		t.slowWrite = max(0, proto.Millis(c.Log.FsyncWarn.Milliseconds()))
	}
	if c != nil && c.Distributed() {
		t.minWrite = minMemberWrite
		// The slow requests of other members cannot name this disk.
		t.longWrite = proto.Millis(c.Log.SlowRequest.Milliseconds()) / 2
	}
	t.commit = "being logged and applied with other writes"
	return t
}

// SetCommitText says what a write waits for in a role that follows an election, which has begun at
// the given time.
func (t *Tracker) SetCommitText(text string, election proto.Millis) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.before, t.commit, t.electionAt = t.commit, text, election
}

// CommitStage returns the stage of a write that the loop has taken at a time.
func (t *Tracker) CommitStage(at proto.Millis) journal.Stage {
	t.mu.Lock()
	defer t.mu.Unlock()
	if at < t.electionAt {
		return journal.Stage{Name: "commit", Text: t.before}
	}
	return journal.Stage{Name: "commit", Text: t.commit}
}

// Begin begins a period. Only one goroutine at a time may begin and end those of a cause.
func (t *Tracker) Begin(c Cause, now proto.Millis) { t.beganAt[c].Store(int64(now) + 1) }

// End ends the current period of a cause, and returns its length.
func (t *Tracker) End(c Cause, now proto.Millis) proto.Millis {
	from := proto.Millis(t.beganAt[c].Load()) - 1
	if from < 0 {
		return 0
	}
	t.Add(c, from, now)
	t.beganAt[c].Store(0)
	return now - from
}

// EndWrite is End for a write of what to the disk of a setting. It records a slow one.
func (t *Tracker) EndWrite(c Cause, now proto.Millis, what, setting string) {
	took := t.End(c, now)
	isSlow := t.exceeds(t.slowWrite, took, now)
	if !isSlow && (c != LogDisk || !t.admitLongWrite(took, now)) {
		return
	}
	t.journal.Record(journal.Event{
		Kind: journal.SlowDisk,
		Text: fmt.Sprintf("slow disk: a write of %s took %s; check the disk of %s",
			what, journal.Span(took), setting),
		Routine: !isSlow,
		Millis:  took,
	})
}

// exceeds reports whether a write that has just ended took longer than a limit, which 0 turns off.
// A pause of the process does not count, because the disk may have been fast.
func (t *Tracker) exceeds(limit, took, now proto.Millis) bool {
	return limit > 0 && took > limit && took-t.During(now-took, now)[Paused] > limit
}

// admitLongWrite reports whether a write is long, and whether it is time to record such a write.
func (t *Tracker) admitLongWrite(took, now proto.Millis) bool {
	if !t.exceeds(t.longWrite, took, now) {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if now < t.nextLongWrite {
		return false
	}
	t.nextLongWrite = now + longWriteInterval
	return true
}

// Add adds a period that has ended.
func (t *Tracker) Add(c Cause, from, to proto.Millis) {
	if to-from < t.shortest(c) {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.addLocked(c, period{from, to})
}

func (t *Tracker) shortest(c Cause) proto.Millis {
	if c == LogDisk || c == KeysDisk {
		return t.minWrite
	}
	return minPeriod
}

func (t *Tracker) addLocked(c Cause, p period) {
	list := t.periods[c]
	for len(list) > 0 && list[len(list)-1].to+1 >= p.from {
		last := list[len(list)-1]
		p, list = period{min(p.from, last.from), max(p.to, last.to)}, list[:len(list)-1]
	}
	t.periods[c] = journal.Last(append(list, p), maxPeriods)
}

// WatchForPauses says that from now on, Running is called at least at the given interval. The
// interval 0 ends that.
func (t *Tracker) WatchForPauses(interval, now proto.Millis) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ranAt, t.pauseLimit = now, 0
	if interval > 0 {
		t.pauseLimit = interval + pauseSlack
	}
}

// Running says that the process runs. The loop calls it, and the watchdog does while the loop is
// late. If neither has done so in time, the whole process was paused.
func (t *Tracker) Running(now proto.Millis) {
	t.mu.Lock()
	gap := now - t.ranAt
	paused := t.pauseLimit > 0 && gap > t.pauseLimit
	if paused {
		t.addLocked(Paused, period{t.ranAt, now})
	}
	t.ranAt = max(t.ranAt, now)
	t.mu.Unlock()
	if paused {
		t.journal.Record(journal.Event{
			Kind: journal.Stall,
			Text: journal.PauseText + journal.Span(gap) +
				": the process or its host was suspended, swapped out or starved of CPU",
			Millis: gap,
		})
	}
}
