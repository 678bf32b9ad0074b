package expiry

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
	"zebu/replica/internal/parttest"
	"zebu/replica/internal/requests"
)

// A leader accepts writes of sessions that it does not know, because they may be local to another
// server. But an ephemeral node could then outlive a session that has been closed (ZOOKEEPER-1208).
func TestRequestsOfUnknownSessions(t *testing.T) {
	const own, other, ended proto.SessionID = 1 << 56, 7 << 56, 7<<56 + 1
	s := NewSessions(1, 1000, true)
	s.End(ended)
	const expired = proto.ErrSessionExpired
	for name, tt := range map[string]struct {
		from  RequestSource
		flags proto.CreateMode
		want  proto.ErrCode
	}{
		"local elsewhere": {RequestSource{Session: other}, proto.Persistent, proto.OK},
		"ephemeral":       {RequestSource{Session: other}, proto.Ephemeral, expired},
		"has ended":       {RequestSource{Session: ended}, proto.Persistent, expired},
		"was local here":  {RequestSource{Session: own}, proto.Persistent, expired},
		"is local here":   {RequestSource{Session: own, IsLocal: true}, proto.Persistent, proto.OK},
	} {
		req := requests.Request{Op: proto.OpCreate, Body: parttest.Create(0, "/n", tt.flags).Body}
		assert.Equal(t, tt.want, s.CheckRequest(tt.from, &req), name)
	}
}

func TestOnlyTheNewestEndedSessionsAreKept(t *testing.T) {
	var e endedSessions
	for s := range proto.SessionID(2 * maxEnded) {
		e.add(s)
	}
	assert.Equal(t, []int{maxEnded, maxEnded}, []int{len(e.ids), len(e.order)}, "sizes")
	assert.Equal(t, []bool{false, true}, []bool{e.has(maxEnded - 1), e.has(maxEnded)}, "kept")
}

func TestRemovalsAreSpreadOverTime(t *testing.T) {
	h := parttest.NewHistory(t)
	h.Write(parttest.Create(1, "/a", proto.Container))
	h.Write(parttest.Create(1, "/b", proto.Container))
	r := NewReaper(ReapOptions{Interval: 100, MaxNeverUsed: 1, PerCheck: 9, PerMinute: 60}, 0)
	due := func(now proto.Millis) int { return len(r.Due(h.Machine, h.Applied, now, 9)) }
	assert.Equal(t, []int{0, 1, 0}, []int{due(99), due(100), due(1099)}, "removals")
	assert.EqualValues(t, 1100, r.Wake(), "wake")
	assert.Equal(t, 1, due(1100), "second removal")
	assert.Equal(t, 0, due(9000), "before the removals are applied")
}

func TestNothingExpiresForATickAfterAPause(t *testing.T) {
	var p PauseDetector
	var got []bool
	for _, now := range []proto.Millis{5000, 6000, 7001, 8000, 8001} {
		p.Tick(now, 1000)
		got = append(got, p.MayExpire(now))
	}
	assert.Equal(t, []bool{true, true, false, false, true}, got, "may expire")
}
