package statusreport

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/cmd/zebu/internal/connect"
	"zebu/internal/client/fourletter"
	"zebu/internal/monitor/memberinfo"
	"zebu/internal/monitor/status"
	"zebu/proto"
	"zebu/quorum/recovery"
)

type reported = memberinfo.RecoveryReport

func advice(servers ...Server) string {
	r := Report{Servers: servers}
	r.adviseRecovery(r.problem)
	return strings.Join(r.Problems, "\n")
}

func waiting(id proto.ServerID, standing recovery.Standing, z proto.Zxid) Server {
	return member(id, Looking, reported{Standing: standing, Zxid: z})
}

func TestRecoveryIsNotAdvisedWithDamagedKeys(t *testing.T) {
	noKeys := member(1, Looking, reported{Standing: recovery.BadKeys, Zxid: 9, LostKeys: true})
	assert.Regexp(t, "(?m)^zk2 has the most data", advice(noKeys, waiting(2, recovery.Intact, 5)))
}

// Without a standing, the zxid of a member that does not serve may be that of corrupt data.
func TestRecoveryIsNotAdvisedOnAMemberWithoutAStanding(t *testing.T) {
	for _, r := range []*reported{nil, {Zxid: 2 << 32}} {
		unknown := Server{Address: "a", Role: Looking, remains: r}
		unknown.setLastZxid(2 << 32)
		assert.Empty(t, advice(unknown))
		assert.Regexp(t, "^a does not report its data, and may have more\nzk2 has the highest zxid",
			advice(unknown, waiting(2, recovery.Damaged, 5)))
	}
}

func TestWhereToAcceptALoss(t *testing.T) {
	intact, empty := waiting(1, recovery.Intact, 5), waiting(2, recovery.Empty, 0)
	pending := member(1, Looking, reported{Standing: recovery.Recovered, Zxid: 5, Epoch: 1002})
	noKeys := member(2, Looking, reported{Standing: recovery.Damaged, Zxid: 6, LostKeys: true})
	later := member(2, Looking, reported{Standing: recovery.Damaged, Epoch: 1003})
	observer := waiting(4, recovery.Damaged, 9)
	const alone, none = "has the highest zxid", "need no recovery"
	on := func(id int) string {
		return fmt.Sprintf("^zk%d has the most data.*: zebu recover --accept-loss .* /%[1]d$", id)
	}
	for _, tt := range []struct {
		name    string
		servers []Server
		want    string
	}{
		{"an empty member", []Server{empty, intact, {Address: "c", Role: Down}}, on(1)},
		{"damage with more", []Server{intact, waiting(2, recovery.Damaged, 6)}, on(2)},
		{"damage with as much", []Server{waiting(2, recovery.Damaged, 5), intact}, on(1)},
		{"more, but no keys", []Server{noKeys, intact}, on(1)},
		{"an observer with more", []Server{observer, empty, intact}, alone},
		{"no quorum runs", []Server{waiting(1, recovery.Damaged, 5), observer}, alone},
		{"an ordinary election", []Server{intact, waiting(2, recovery.Intact, 4)}, none},
		{"accepted already", []Server{pending, empty}, none},
		{"accepted before a later recovery", []Server{pending, later}, on(1)},
		{"a quorum with ZooKeeper",
			[]Server{intact, empty, {Address: "z", ID: new(int64(3)), Role: Looking}}, none},
	} {
		lines := strings.Split(advice(tt.servers...), "\n")
		assert.Regexp(t, tt.want, lines[len(lines)-1], tt.name)
	}
}

func TestAdviceIfNoServerHasData(t *testing.T) {
	fresh := waiting(1, recovery.New, 0)
	b, c := waiting(2, recovery.Empty, 0), waiting(3, recovery.Empty, 0)
	const want = "^zk1 has no data, and no other server has any.* --accept-loss --data-dir /1$"
	assert.Regexp(t, want, advice(fresh, b, c))
	assert.Regexp(t, want, advice(waiting(1, recovery.Empty, 0), b, c))
	assert.Empty(t, advice(fresh, b), "the command refuses while a voter may have data")
	assert.Regexp(t, "--accept-loss --data-dir /2$", advice(fresh, waiting(2, recovery.Damaged, 0)))
}

func member(id proto.ServerID, role status.Mode, r reported) Server {
	r.ID, r.Command = id, fmt.Sprint("zebu recover --accept-loss --data-dir /", id)
	if r.VoterIDs == nil {
		r.VoterIDs = []proto.ServerID{1, 2, 3}
	}
	s := Server{Address: fmt.Sprint("zk", id), Role: role}
	s.setRemains(memberinfo.ParseRecoveryReport("\n" + r.Line()))
	return s
}

func TestBothHistoriesAreShownBesideALeader(t *testing.T) {
	current := reported{Standing: recovery.Intact, Zxid: 2 << 32, Znodes: 9, LastWrite: 2000}
	left := reported{Standing: recovery.Outside, Origin: -7, Zxid: 7 << 32, Znodes: 5, Keys: 1}
	r := Report{Servers: []Server{
		member(1, status.Leader, current), member(2, status.Follower, current), member(3, Looking, left),
	}}
	r.findProblems(false)
	require.Len(t, r.Problems, 4)
	assert.Regexp(t, `^zk3: .* zk1 \(9 znodes.*T00:00:02Z.*: zebu rejoin --data-dir /3$`, r.Problems[2])
	assert.Regexp(t, `^zk3: .* zk3 \(5 znodes.*stop all.*: zebu recover --data-dir /3$`, r.Problems[3])
}

func TestFollowerWithoutAVoteIsNamed(t *testing.T) {
	alone := reported{Standing: recovery.Intact, Zxid: 1, VoterIDs: []proto.ServerID{1}}
	r := Report{Servers: []Server{member(1, status.Leader, alone), member(2, status.Follower, alone)}}
	r.findProblems(false)
	assert.Contains(t, fmt.Sprint(r.Warnings), "zk2 follows, but does not vote")
}

func TestUnlistedLearnersAreNamedOnce(t *testing.T) {
	leader := member(1, status.Leader, reported{VoterIDs: []proto.ServerID{1}})
	leader.remains.Unlisted = []proto.ServerID{2, 177}
	r := Report{Servers: []Server{leader, member(2, status.Follower, reported{})}}
	r.Servers[1].ID = new(int64(2))
	r.checkVoters(&r.Servers[0])
	assert.Len(t, r.Warnings, 2)
	assert.Contains(t, fmt.Sprint(r.Warnings), "server 177 receives all data from zk1")
}

// ZooKeeper 3.4 gives its id only in the response to conf, which may be disabled.
func TestMemberWithARowWasAsked(t *testing.T) {
	for _, id := range []*int64{new(int64(2)), nil} {
		q := Query{Members: []connect.Member{{ID: proto.NoServer, Client: "old"}, {ID: 2}}}
		q.Addrs = []string{"old"}
		r := Report{Servers: []Server{{Address: "old", Role: status.Follower, ID: id}}}
		q.addMembers(&r, make([]Server, 2))
		assert.Empty(t, r.notAsked)
	}
}

func TestRecoveryIsNotAdvisedBesideAFollower(t *testing.T) {
	follower := member(1, status.Follower, reported{Standing: recovery.Intact, Zxid: 5})
	assert.Empty(t, advice(follower, waiting(2, recovery.Damaged, 4)))
}

func TestZxidOfSrvrCountsInTheAdvice(t *testing.T) {
	old := Server{Address: "old", Role: Looking, Summary: new(fourletter.Summary)}
	old.setLastZxid(9)
	assert.Regexp(t, "^old has the highest zxid", advice(old, waiting(2, recovery.Damaged, 5)))
}
