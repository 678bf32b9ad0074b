package statusreport

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/cmd/zebu/internal/connect"
	"zebu/internal/monitor/memberinfo"
	"zebu/internal/monitor/status"
	"zebu/proto"
	"zebu/quorum/recovery"
)

type reported = memberinfo.RecoveryReport

func TestRecoveryIsNotAdvisedWithDamagedKeys(t *testing.T) {
	r := Report{Servers: []Server{
		{Address: "a", Role: Looking, Zxid: new(""), LastZxid: 9, Reason: "its etcd keys cannot be used"},
		{Address: "b", Role: Looking, Zxid: new(""), LastZxid: 5},
	}}
	r.adviseRecovery(r.problem)
	const want = "b has the highest zxid"
	if got := strings.Join(r.Problems, "\n"); !strings.HasPrefix(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRecoveryIsNotAdvisedOnAnEmptyMember(t *testing.T) {
	r := Report{Servers: []Server{
		{Address: "a", Role: Looking, Zxid: new(""), LastZxid: 2 << 32, Reason: "it is empty, and does not vote"},
		{Address: "b", Role: Looking, Zxid: new(""), LastZxid: 5},
	}}
	r.adviseRecovery(r.problem)
	const want = "b has the highest zxid"
	if got := strings.Join(r.Problems, "\n"); !strings.HasPrefix(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestWhereToAcceptALoss(t *testing.T) {
	voter := func(address string, r reported) Server {
		r.Voter, r.Voters, r.Command = true, 3, "zebu recover --accept-loss --config /"+address
		return Server{Address: address, Role: Looking, Zxid: new(""), LastZxid: r.Zxid, remains: &r}
	}
	intact, down := voter("a", reported{Zxid: 5}), Server{Address: "c", Role: Down}
	empty := voter("b", reported{Waits: true, Empty: true})
	pending := voter("a", reported{Zxid: 5, Epoch: 1002, Pending: true})
	observer := Server{Address: "o", Role: Looking, remains: &reported{Zxid: 9, Waits: true}}
	for _, tt := range []struct {
		name    string
		servers []Server
		want    string // "" for the advice to go on alone
	}{
		{"an empty member", []Server{empty, intact, down}, "a"},
		{"damage with more", []Server{intact, voter("b", reported{Zxid: 6, Waits: true})}, "b"},
		{"damage with as much", []Server{voter("b", reported{Zxid: 5, Waits: true}), intact}, "a"},
		{"more, but no keys",
			[]Server{voter("b", reported{Zxid: 6, Waits: true, LostKeys: true}), intact}, "a"},
		{"an observer with more", []Server{observer, empty, intact}, ""},
		{"no quorum runs", []Server{voter("a", reported{Zxid: 5, Waits: true}), observer}, ""},
		{"an ordinary election", []Server{intact, voter("b", reported{Zxid: 4})}, "none"},
		{"accepted already", []Server{pending, empty}, "none"},
		{"accepted before a later recovery",
			[]Server{pending, voter("b", reported{Epoch: 1003, Waits: true})}, "a"},
		{"a quorum with an early release", []Server{intact, empty, {Address: "z", Role: Looking, Zxid: new(""), LastZxid: 6}}, "none"},
	} {
		r := Report{Servers: tt.servers}
		r.adviseRecovery(r.problem)
		require.Len(t, r.Problems, 1, tt.name)
		want := "has the highest zxid"
		if tt.want == "none" {
			want = "need no recovery"
		} else if tt.want != "" {
			want = "^" + tt.want + " has the most data.*: zebu recover --accept-loss --config /" + tt.want + "$"
		}
		assert.Regexp(t, want, r.Problems[0], tt.name)
	}
}

func TestAdviceIfNoServerHasData(t *testing.T) {
	voter := func(address string, r reported) Server {
		r.Voter, r.Voters, r.Command = true, 3, "zebu recover --accept-loss "+address
		return Server{Address: address, Role: Looking, remains: &r}
	}
	advice := func(servers ...Server) string {
		r := Report{Servers: servers}
		r.adviseRecovery(r.problem)
		return strings.Join(r.Problems, "\n")
	}
	waiting := reported{Waits: true, Empty: true}
	fresh, b, c := voter("a", reported{}), voter("b", waiting), voter("c", waiting)
	const want = "^a has no data, and no other server has any.* --accept-loss a$"
	assert.Regexp(t, want, advice(fresh, b, c))
	assert.Regexp(t, want, advice(voter("a", waiting), b, c))
	assert.Empty(t, advice(fresh, b), "the command refuses while a voter may have data")
	assert.Regexp(t, "--accept-loss d$", advice(fresh, voter("d", reported{Waits: true})))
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
