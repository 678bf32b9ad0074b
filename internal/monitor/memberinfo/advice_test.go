package memberinfo

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/quorum/recovery"
)

func TestAdviceTellsAMachineFromItsReplacement(t *testing.T) {
	seen := func(address string, id proto.ServerID, origin proto.Zxid, at proto.Millis) Seen {
		r := RecoveryReport{ID: id, Standing: recovery.Intact, Origin: origin, Zxid: 9}
		r.LastWrite = at
		return Seen{Address: address, Serves: origin > 0, Remains: &r}
	}
	lines := Advise([]Seen{seen("old", 2, 0, 1000), seen("new", 2, 5, 0), seen("first", 1, 5, 2000)})
	require.Len(t, lines, 3)
	assert.Regexp(t, "^old: .* stop old, .*zebu rejoin$", lines[1])
	assert.Contains(t, lines[1], "T00:00:02Z", "the last write of the history in service")
}

func TestAdviceWarnsOfALaterWriteAtALowerZxid(t *testing.T) {
	seen := func(address string, id proto.ServerID, z proto.Zxid, at proto.Millis) Seen {
		r := RecoveryReport{ID: id, Standing: recovery.Intact, Zxid: z, LastWrite: at}
		r.VoterIDs = []proto.ServerID{1, 2, 3, 4, 5}
		return Seen{Address: address, Remains: &r}
	}
	highest := seen("highest", 1, 7<<32+1, 2000)
	assert.Len(t, Advise([]Seen{highest, seen("lagging", 2, 2<<32+9, 1000)}), 1)
	lines := Advise([]Seen{highest, seen("restored", 2, 2<<32+9, 3000)})
	require.Len(t, lines, 2)
	assert.Regexp(t, "^restored .* later write than highest ", lines[0])
}

func member(id proto.ServerID, standing recovery.Standing, z proto.Zxid, voters int) Seen {
	r := RecoveryReport{ID: id, Standing: standing, Zxid: z, Epoch: z.Epoch()}
	for id := range proto.ServerID(voters) {
		r.VoterIDs = append(r.VoterIDs, id+1)
	}
	return Seen{Address: fmt.Sprint("zk", id), Remains: &r}
}

func TestAdviceStartsAStoppedVoterBeforeAcceptingALoss(t *testing.T) {
	const z = 2<<32 + 9
	running := []Seen{member(2, recovery.Intact, z, 6), member(3, recovery.Intact, z, 6)}
	for id := proto.ServerID(4); id <= 6; id++ {
		running = append(running, member(id, recovery.Empty, 0, 6))
	}
	lines := Advise(running)
	require.Len(t, lines, 2)
	assert.Contains(t, lines[0], "Start server 1 first")
	assert.Contains(t, lines[1], "zebu recover --accept-loss")
	running = append(running, member(1, recovery.Empty, 0, 6))
	assert.Len(t, Advise(running), 1, "all voters run")
	running[4].Remains.MayBeNew = true
	assert.Contains(t, Advise(running)[0], "their old server lines")
}

func TestAdviceNamesTheStoppedServerOfALaterRecovery(t *testing.T) {
	old := member(2, recovery.Superseded, 2<<32+9, 3)
	old.Remains.SupersededBy = new(proto.ServerID(1))
	lines := Advise([]Seen{old})
	require.Len(t, lines, 1)
	assert.Regexp(t, "Start server 1 .* restart zk2", lines[0])
	assert.NotContains(t, lines[0], "zebu recover")

	later := member(3, recovery.Intact, 1002<<32+1, 3)
	later.Remains.Origin = 1002 << 32
	assert.Contains(t, Advise([]Seen{old, later})[0], "diverged", "another server has that history")
	assert.Contains(t, Advise([]Seen{old, member(1, recovery.Empty, 0, 3)})[1], "zebu recover",
		"that server was wiped")
}

func TestAdviceEditsTheLinesBeforeAcceptingALoss(t *testing.T) {
	const z = 2<<32 + 9
	added := member(4, recovery.Empty, 0, 4)
	added.Remains.LastVoters = []proto.ServerID{1, 2, 3}
	running := []Seen{member(1, recovery.Intact, z, 4), member(2, recovery.Intact, z, 4), added}
	lines := Advise(running)
	require.Len(t, lines, 3)
	assert.Contains(t, lines[1], "remove server.3 from the server lines")
	assert.Contains(t, lines[2], "--accept-loss")

	running[0].Remains.LastVoters = []proto.ServerID{1, 2, 3, 4, 5}
	assert.Contains(t, Advise(running)[1], "only copy", "the member with the most data knows better")
}

func TestAdviceHasNoEditIfACorruptServerIsAhead(t *testing.T) {
	const z = 2<<32 + 9
	for _, last := range [][]proto.ServerID{{1, 2, 3}, nil} {
		running := []Seen{member(1, recovery.Intact, z, 4), member(2, recovery.Intact, z, 4),
			member(3, recovery.Empty, 0, 4), member(4, recovery.Damaged, z, 4)}
		running[0].Remains.LastVoters, running[2].Remains.MayBeNew = last, true
		assert.Contains(t, Advise(running)[0], "old server lines")
		running[3] = member(4, recovery.Damaged, z+1, 4)
		assert.NotContains(t, Advise(running)[0], "server lines")
	}
}

func TestAdviceMountsAVolumeFirst(t *testing.T) {
	running := []Seen{member(1, recovery.Intact, 9, 3), member(2, recovery.Damaged, 0, 3)}
	running[1].Remains.LacksLogs = true
	lines := Advise(running)
	assert.Regexp(t, "^zk2 .*mount the volume", lines[0])
	assert.Contains(t, lines[len(lines)-1], "--accept-loss")
	running[0].Serves = true
	assert.Empty(t, Advise(running), "it resyncs")
}

func TestAdviceSaysWhoseConsentIsMissing(t *testing.T) {
	const z = 2<<32 + 9
	running := []Seen{member(1, recovery.Intact, z, 3), member(2, recovery.Intact, z, 3)}
	running[0].Remains.MissingConsent = "it needs server 4"
	lines := Advise(running)
	require.Len(t, lines, 2)
	assert.Equal(t, "zk1 cannot lead: it needs server 4", lines[0])
	assert.Contains(t, lines[1], "--accept-loss")

	running[0].Remains.MissingConsent = recovery.OthersAreAhead
	assert.Equal(t, []string{"zk1 cannot lead: " + recovery.OthersAreAhead}, Advise(running),
		"no data must be given up")

	running[1].Remains.Origin, running[1].Remains.Zxid = 1002<<32, 1002<<32+1
	assert.Contains(t, Advise(running)[0], "diverged")
	assert.Empty(t, Advise(nil))
}

func TestServerWithoutAReportIsJudgedByItsZxid(t *testing.T) {
	for _, remains := range []*RecoveryReport{nil, {}} {
		s := Seen{ID: 2, Remains: remains}
		assert.Equal(t, recovery.Report{ID: 2, Legacy: true}, s.Report())
		for z, want := range map[proto.Zxid]recovery.Standing{0: recovery.New, 9: recovery.Intact} {
			s.Zxid = &z
			assert.Equal(t, want, s.Report().Standing)
			assert.Equal(t, z, s.Report().Has.Zxid)
		}
	}
}
