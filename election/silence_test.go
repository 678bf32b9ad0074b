package election

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
)

func newPeers() *Peers { return &Peers{enabled: true, maxLimit: 10_000, clock: 1} }

// listen lets time pass in which the server runs.
func listen(ps *Peers, d proto.Millis) {
	for end := ps.now + d; ps.now < end; {
		ps.advance(min(end, ps.now+HeartbeatInterval))
	}
}

// beat passes in a new heartbeat without an echo.
func beat(ps *Peers, from proto.ServerID, r proto.Report, unreachable ...proto.ServerID) {
	ps.Recv(from, &proto.Heartbeat{Report: r, Unreachable: unreachable, SentAt: ps.Clock()})
}

func TestPausesDoNotCountAgainstPeers(t *testing.T) {
	ps := newPeers()
	beat(ps, 2, proto.Report{})
	ps.advance(60_000)
	assert.Equal(t, 1+maxStep, ps.Clock(), "clock after a pause")
	assert.False(t, ps.IsUnresponsive(2), "silent after a pause")
	assert.Equal(t, 60_000+minSilence-maxStep, ps.NextSilence(), "next silence")
	ps.advance(59_000)
	ps.advance(60_010)
	assert.Equal(t, 11+maxStep, ps.Clock(), "clock after an old time")
}

func TestPeerBecomesSilentAtItsLimit(t *testing.T) {
	ps := newPeers()
	beat(ps, 2, proto.Report{Epoch: 7})
	beat(ps, 3, proto.Report{})
	listen(ps, minSilence-1)
	ps.Heard(3)
	ps.Heard(4)
	assert.Equal(t, 2, ps.Len(), "known peers")
	assert.False(t, ps.IsUnresponsive(2), "silent before the limit")
	assert.False(t, ps.Unreachable(2), "unreachable before the limit")
	assert.EqualValues(t, 7, ps.Last(2).Epoch, "epoch of the last heartbeat")
	listen(ps, 1)
	assert.True(t, ps.IsUnresponsive(2), "silent at the limit")
	assert.True(t, ps.Unreachable(2), "unreachable at the limit")
	assert.False(t, ps.IsUnresponsive(3), "silent after another packet")
	assert.Nil(t, ps.Last(3), "old heartbeat of a peer that is heard")
	ps.Announced(2, true)
	assert.False(t, ps.IsUnresponsive(2), "silent after a notification")
}

func TestUnknownPeer(t *testing.T) {
	ps := newPeers()
	listen(ps, 2*minSilence)
	ps.Failed(2)
	assert.False(t, ps.IsUnresponsive(2), "silent")
	assert.False(t, ps.Plain(2), "plain")
	assert.False(t, ps.Unreachable(2), "unreachable")
	assert.Equal(t, minSilence, ps.Limit(2), "limit")
	assert.Zero(t, ps.ConnectLimit(2), "limit for connecting")
	ps.Announced(2, true)
	assert.Nil(t, ps.Last(2), "heartbeat before the first one")
}

// A peer may be replaced by Apache ZooKeeper, and the other way round.
func TestPeerWithoutHeartbeatsIsNeverSilent(t *testing.T) {
	ps := newPeers()
	beat(ps, 2, proto.Report{})
	ps.Announced(2, true)
	assert.True(t, ps.Last(2) != nil, "has a heartbeat after it has announced them")
	ps.Announced(2, false)
	assert.Nil(t, ps.Last(2), "heartbeat of the former server")
	assert.Zero(t, ps.ConnectLimit(2), "limit for connecting")
	assert.Zero(t, ps.NextSilence(), "next silence")
	listen(ps, 2*minSilence)
	assert.False(t, ps.IsUnresponsive(2), "silent")
	beat(ps, 2, proto.Report{})
	assert.False(t, ps.Plain(2), "plain after a heartbeat")
}

func TestAnnouncementsNeedHeartbeatsHere(t *testing.T) {
	ps := &Peers{clock: 1}
	ps.Announced(2, true)
	listen(ps, 2*minSilence)
	assert.False(t, ps.IsUnresponsive(2), "silent")
}

func TestNextSilenceIsTheEarliest(t *testing.T) {
	ps := newPeers()
	for _, id := range []proto.ServerID{3, 2, 4} {
		beat(ps, id, proto.Report{})
		listen(ps, 100)
	}
	listen(ps, 100)
	for _, want := range []proto.Millis{500, 600, 700, 0} {
		assert.Equal(t, want, ps.NextSilence(), "next silence")
		listen(ps, 100)
	}
}

func TestLimitFollowsTheDelays(t *testing.T) {
	for _, c := range []struct {
		name                 string
		gap, roundTrip, want proto.Millis
		repeated             bool
	}{
		{name: "in time", gap: 100, want: 500},
		{name: "early", gap: 10, want: 500},
		{name: "late", gap: 400, want: 1100},
		{name: "very late", gap: 1099, want: 2498},
		{name: "after a fault", gap: 1100, want: 500},
		{name: "long round trip", gap: 100, roundTrip: 200, want: 900},
		{name: "late with a short round trip", gap: 400, roundTrip: 50, want: 1100},
		{name: "round trip from before a fault", gap: 1100, roundTrip: 200, want: 500},
		{name: "repetition", gap: 400, roundTrip: 200, repeated: true, want: 500},
	} {
		ps := newPeers()
		listen(ps, 300)
		assert.False(t, ps.Recv(2, &proto.Heartbeat{}), "the first one is a repetition")
		listen(ps, c.gap)
		var h proto.Heartbeat
		if !c.repeated {
			h.SentAt = 1
		}
		if c.roundTrip != 0 {
			h.Echo = ps.Clock() - c.roundTrip
		}
		assert.Equal(t, c.repeated, ps.Recv(2, &h), c.name+": repetition")
		assert.Equal(t, c.want, ps.Limit(2), c.name+": limit")
		assert.Equal(t, 3*c.want, ps.LinkLimit(2), c.name+": limit of the link")
		assert.False(t, ps.IsUnresponsive(2), c.name+": silent")
	}
}

func TestLimitReturnsToTheMinimum(t *testing.T) {
	ps := newPeers()
	beat(ps, 2, proto.Report{})
	listen(ps, 400)
	beat(ps, 2, proto.Report{})
	for _, want := range []proto.Millis{1100, 800, 500, 500} {
		assert.Equal(t, want, ps.Limit(2), "limit")
		listen(ps, delayMemory/2)
	}
}

func TestLimitIsAtMostMaxSilence(t *testing.T) {
	for most, want := range map[proto.Millis]proto.Millis{700: 700, 100: minSilence} {
		config := members(t, []proto.ServerID{1, 2}, nil, "")
		ps := New(Options{ID: 1, Committed: config, Heartbeats: true, MaxSilence: most}).Peers()
		beat(ps, 2, proto.Report{})
		listen(ps, 400)
		beat(ps, 2, proto.Report{})
		assert.Equal(t, want, ps.Limit(2), "limit")
	}
}

func TestLimitIsAtLeastMinSilence(t *testing.T) {
	o := Options{ID: 1, Heartbeats: true, MaxSilence: 4000}
	o.Committed = members(t, []proto.ServerID{1, 2}, nil, "")
	limits := map[proto.Millis]proto.Millis{0: 500, 100: 300, 400: 400, 3000: 3000, 9000: 4000}
	for least, want := range limits {
		o.MinSilence = least
		ps := New(o).Peers()
		assert.Equal(t, want, ps.Limit(9), "limit of an unknown server")
		beat(ps, 2, proto.Report{})
		listen(ps, want-1)
		assert.False(t, ps.IsUnresponsive(2), "silent before the limit")
		listen(ps, 1)
		assert.True(t, ps.IsUnresponsive(2), "silent at the limit")
	}
}

func TestSlowDisksExtendAShortLimit(t *testing.T) {
	o := Options{ID: 1, Heartbeats: true, MinSilence: 300, MaxSilence: 4000}
	o.Committed = members(t, []proto.ServerID{1, 2}, nil, "")
	ps := New(o).Peers()
	ps.SetDiskTime(600)
	assert.EqualValues(t, 900, ps.Limit(2))
}

func TestLongExplicitTimeoutIsNotAddedToTheAdaptiveLimit(t *testing.T) {
	for _, c := range []struct {
		name                           string
		timeout, disk, late, roundTrip proto.Millis
		want                           proto.Millis
	}{
		{name: "tolerated pause", timeout: 4000, late: 2900, want: 4000},
		{name: "tolerated round trip", timeout: 4000, roundTrip: 2900, want: 4000},
		{name: "short delay", timeout: 4000, late: 900, want: 4000},
		{name: "short delay and slow disks", timeout: 4000, disk: 1000, late: 900, want: 4000},
		{name: "longer adaptive limit", timeout: 1000, late: 900, want: 2300},
		{name: "very slow disks", timeout: 4000, disk: 3000, late: 900, want: 5300},
		{name: "the default, written out", timeout: 500, late: 900, want: 2300},
		{name: "short timeout", timeout: 300, late: 500, want: 1300},
		{name: "fault under a short timeout", timeout: 300, late: 600, want: 300},
	} {
		ps := newPeers()
		ps.minLimit = c.timeout
		ps.SetDiskTime(c.disk)
		listen(ps, 3000)
		beat(ps, 2, proto.Report{})
		listen(ps, HeartbeatInterval+c.late)
		ps.Recv(2, &proto.Heartbeat{SentAt: 1, Echo: ps.Clock() - c.roundTrip})
		assert.Equal(t, c.want, ps.Limit(2), c.name)

		listen(ps, c.timeout-1)
		assert.True(t, ps.isActive(ps.get(2)), c.name+": active within the timeout")
		listen(ps, c.want-c.timeout+1)
		assert.False(t, ps.isActive(ps.get(2)), c.name+": active at the limit")
	}
}

func TestRestartOfAPeerIsNoDelay(t *testing.T) {
	ps := newPeers()
	beat(ps, 2, proto.Report{})
	listen(ps, 400)
	ps.reconnected(2)
	assert.Nil(t, ps.Last(2), "heartbeat from the old connection")
	beat(ps, 2, proto.Report{})
	assert.Equal(t, minSilence, ps.Limit(2), "limit")
}

// avoidedFor returns how long it takes until a peer that is heard may be elected again.
func avoidedFor(ps *Peers, id proto.ServerID) (d proto.Millis) {
	for ; ps.Unreachable(id) && d < 10_000; d++ {
		listen(ps, 1)
		ps.Heard(id)
	}
	return d
}

func TestHowLongALeaderIsAvoided(t *testing.T) {
	const full = avoidedLimits * minSilence
	join := func(e *Election) {
		e.Designate(3, 1)
		listen(e.Peers(), 300)
	}
	for name, c := range map[string]struct {
		then             func(e *Election)
		want, wantsPlain proto.Millis
	}{
		"nothing happens":  {func(*Election) {}, full, unreachableTimeout},
		"it reconnects":    {func(e *Election) { e.PeerUp(1, 2) }, 0, unreachableTimeout},
		"it serves":        {func(e *Election) { e.Peers().Served(2) }, 0, unreachableTimeout},
		"another serves":   {func(e *Election) { e.Peers().Served(3) }, full, unreachableTimeout},
		"a failed attempt": {func(e *Election) { join(e); e.Start(301, 1, 1) }, full, 700},
		"a new epoch":      {func(e *Election) { join(e); e.Synced(2) }, full, 700},
	} {
		for heartbeats, want := range map[bool]proto.Millis{true: c.want, false: c.wantsPlain} {
			e := startWithHeartbeats(t)
			e.Peers().Announced(2, heartbeats)
			e.Unreachable(1, 2)
			c.then(e)
			assert.Equal(t, want, avoidedFor(e.Peers(), 2), name)
		}
	}
}

func TestAvoidanceWaitsForTheOtherVoters(t *testing.T) {
	const winner, earlier = 2, 3
	for name, c := range map[string]struct {
		report proto.Report
		want   bool
	}{
		"the winner waits for followers": {proto.Report{State: proto.Leading}, true},
		"the winner serves":              {proto.Report{State: proto.Leading, Serving: true}, false},
		"the winner has given up":        {proto.Report{State: proto.Looking}, false},
	} {
		ps := newPeers()
		beat(ps, winner, c.report)
		ps.avoid(earlier)
		ps.avoid(winner)
		for range 100 {
			listen(ps, HeartbeatInterval)
			beat(ps, winner, c.report)
			beat(ps, earlier, proto.Report{})
		}
		assert.Equal(t, c.want, ps.Unreachable(winner), name+": avoided after 10 s")
		assert.Equal(t, c.want, ps.Unreachable(earlier), name+": so is the earlier winner")
	}
}

func TestAvoidanceEndsWhileAPlainWinnerIsJoined(t *testing.T) {
	for _, heartbeats := range []bool{false, true} {
		ps := newPeers()
		ps.Announced(3, heartbeats)
		ps.avoid(2)
		ps.elected(3, nil)
		listen(ps, avoidedLimits*minSilence)
		beat(ps, 2, proto.Report{})
		assert.Equal(t, heartbeats, ps.Unreachable(2), "avoided")
	}
}

func TestJoiningDoesNotRenewAnAvoidance(t *testing.T) {
	ps := newPeers()
	beat(ps, 2, proto.Report{})
	ps.avoid(2)
	avoidedFor(ps, 2)
	ps.elected(3, nil)
	listen(ps, 100)
	assert.False(t, ps.Unreachable(2), "avoided")
}

func TestWhichFailuresCount(t *testing.T) {
	for name, c := range map[string]struct {
		between func(ps *Peers)
		want    proto.Millis
	}{
		"two in a row":           {func(*Peers) {}, 2000},
		"elected while it leads": {func(ps *Peers) { ps.elected(2, nil) }, 2000},
		"it has served":          {func(ps *Peers) { ps.Served(2) }, 0},
		"another has served":     {func(ps *Peers) { ps.Served(3) }, 0},
		"it has reconnected":     {func(ps *Peers) { ps.reconnected(2) }, 0},
		"it has no heartbeats":   {func(ps *Peers) { ps.Announced(2, false) }, 0},
		"it is still avoided":    {func(ps *Peers) { ps.avoid(2); listen(ps, 300) }, 1700},
		"it was avoided": {func(ps *Peers) {
			ps.Served(2)
			ps.avoid(2)
			avoidedFor(ps, 2)
		}, 2000},
	} {
		ps := newPeers()
		beat(ps, 2, proto.Report{State: proto.Leading, Serving: true})
		ps.Failed(2)
		c.between(ps)
		ps.Failed(2)
		ps.joining = false
		assert.Equal(t, c.want, avoidedFor(ps, 2), name)
	}
}

func TestUnknownPeersAreLimited(t *testing.T) {
	e := startWithHeartbeats(t)
	for id := range proto.ServerID(maxPeers + 10) {
		e.Peers().Announced(2+id, false)
	}
	assert.Equal(t, maxPeers, e.Peers().Len(), "known peers")
	e.SendHeartbeats(proto.Report{}, nil)
	assert.Equal(t, 2, e.Peers().Len(), "known peers after a heartbeat")
}
