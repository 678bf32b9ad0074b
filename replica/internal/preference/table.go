// Package preference decides when a leader hands over to a voter with a higher priority
// (docs/protocol/election.md#priorities).
//
// Elections ignore priorities, so neither safety nor the failover time depends on this package. If
// no member has a priority, no polls or reports are sent.
//
// The leader transfers the leadership to the voter with the highest priority above its own that
// meets these conditions:
//
//   - It has answered the leader's polls for 30 s, the settle time. In that time it was not
//     stopping, its disk was neither full nor hanging, and its data had not diverged.
//   - Its fsyncs take at most 100 ms, or twice as long as the leader's. It hears all connected
//     voters.
//   - All learners have answered the last poll, and would keep their clients. That rules out
//     ZooKeeper and zebu.fastFailover=false. With observerMasterPort, it also rules out observers
//     that are not connected to the leader.
//   - No learner's fsyncs take over 200 ms and also over twice as long as the leader's.
//   - The last manual leadership transfer attempt is an hour old, or was for the highest priority.
//
// Each transfer attempt gives its target a penalty, which doubles its settle time, up to 64
// minutes. One penalty expires per hour. The polls pass penalties and the manual transfer time to
// all members. They are lost if all members restart together.
package preference

import (
	"encoding/json"
	"maps"

	"zebu/proto"
)

const (
	// DefaultSettleTime is how long a voter must have been in sync before the leader transfers the
	// leadership to it.
	DefaultSettleTime proto.Millis = 30_000
	// settleTimesPerPenalty is the duration of a penalty, and of the pause after a manual transfer,
	// as a multiple of the settle time. By default that is an hour.
	settleTimesPerPenalty = 120
	// maxPenalties limits how often a voter's settle time doubles: by default to 64 minutes.
	maxPenalties = 7
)

// Table holds the priorities and penalties, of which every member has a copy. It outlives roles, so
// that the next leader has it, but it is not stored on disk. Its times are on the member's own
// clock.
type Table struct {
	Priorities map[proto.ServerID]int `json:"priorities,omitempty"` // only priorities above 0
	// PenaltyEnds holds when each voter's last penalty expires. Each transfer attempt to the voter
	// adds one, and they expire one after another. A penalty doubles the voter's settle time.
	PenaltyEnds map[proto.ServerID]proto.Millis `json:"penalties,omitempty"`
	// PauseEnd is the time until which priorities are ignored, after a manual transfer.
	PauseEnd proto.Millis `json:"pause,omitempty"`
	// PauseCancelEnd cancels the pause if PauseCancelEnd >= PauseEnd. A manual transfer to the
	// server with the highest priority sets it instead of PauseEnd. Clearing PauseEnd would not
	// work, because merging tables keeps the later of two times.
	PauseCancelEnd proto.Millis `json:"return,omitempty"`
}

// SetPriority records the priority of a server. A priority of 0 or less removes its entry.
func (t *Table) SetPriority(id proto.ServerID, priority int) {
	switch {
	case priority <= 0:
		delete(t.Priorities, id)
	case t.Priorities == nil:
		t.Priorities = map[proto.ServerID]int{id: priority}
	default:
		t.Priorities[id] = priority
	}
}

// Relative returns a copy of the table for sending, in which the times are relative to now.
func (t *Table) Relative(now proto.Millis) Table {
	sent := Table{Priorities: maps.Clone(t.Priorities)}
	sent.MergeTimes(*t, -now)
	return sent
}

// MergeTimes merges the pause and penalty times of a received table, which are relative to now,
// into t. Where both tables have a time, the later one wins.
func (t *Table) MergeTimes(sent Table, now proto.Millis) {
	if sent.PauseEnd > 0 {
		t.PauseEnd = max(t.PauseEnd, now+sent.PauseEnd)
	}
	if sent.PauseCancelEnd > 0 {
		t.PauseCancelEnd = max(t.PauseCancelEnd, now+sent.PauseCancelEnd)
	}
	for id, left := range sent.PenaltyEnds {
		t.extendPenalty(id, now+left)
	}
}

// extendPenalty makes a voter's penalties last at least until end.
func (t *Table) extendPenalty(id proto.ServerID, end proto.Millis) {
	if t.PenaltyEnds == nil {
		t.PenaltyEnds = map[proto.ServerID]proto.Millis{}
	}
	if end > t.PenaltyEnds[id] {
		t.PenaltyEnds[id] = end
	}
}

// Poll is the leader's periodic message to its learners. It is queued behind the commits on each
// link, so the delay of the response shows how far a learner lags.
type Poll struct {
	Table
	At      proto.Millis `json:"at"`      // when it was sent, on the leader's clock
	Summary string       `json:"summary"` // see [Decider.Summary]
}

// Report is a learner's response to a [Poll]. A learner also sends one when it begins to serve.
type Report struct {
	Table                          // set only in the report at the start of service
	PollAt        proto.Millis     `json:"at"` // the At of the poll, or 0 at the start of service
	Priority      int              `json:"priority"`
	AvoidsLeading bool             `json:"avoids,omitempty"`   // e.g. stopping, or its disk is full
	DiskTime      proto.Millis     `json:"diskTime,omitempty"` // how long its next write may take
	Silent        []proto.ServerID `json:"silent,omitempty"`   // voters that seem down to it
}

// Encode returns a poll or a report as the text of an ASK packet.
func Encode[T Poll | Report](message T) string {
	data, _ := json.Marshal(message) // these types can always be encoded
	return string(data)
}

// Decode parses the text that [Encode] returns.
func Decode[T Poll | Report](text string) (message T, err error) {
	err = json.Unmarshal([]byte(text), &message)
	return message, err
}
