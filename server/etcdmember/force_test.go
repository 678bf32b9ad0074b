package etcdmember

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"zebu/conf/etcdflags"
	"zebu/internal/monitor/memberinfo"
	"zebu/proto"
	"zebu/storage/etcddir/etcddirtest"
	"zebu/storage/filenames"
	"zebu/test/harness/freeport"
	"zebu/test/harness/level"
	"zebu/test/harness/must"
	"zebu/test/harness/wait"
	"zebu/transport/peerport"
)

// answerAt answers on a peer port of the site as the member id of m's cluster, which has a leader.
func (s *site) answerAt(index int, id proto.ServerID, m *Member) {
	members := s.config(1, 2, 3)
	members.Members = members.Members[:len(m.Config.Quorum.Config.Members)]
	state := peerport.State{Members: members, Self: id, HasLeader: true}
	port := peerport.New(m.ClusterID(), nil, zap.NewNop())
	l := must.Get(net.Listen("tcp", fmt.Sprint("127.0.0.1:", s.ports[index])))(s)
	var serving sync.WaitGroup
	s.Cleanup(serving.Wait)
	serving.Go(func() { port.Serve(s.Context(), l, func() peerport.State { return state }) })
}

// outcome describes what a start has made of the directory of m1.
func (s *site) outcome(before, after *Member, err error) string {
	switch text := fmt.Sprint(err); {
	case strings.Contains(text, "is a copy of the member"):
		return "refused as a copy"
	case strings.Contains(text, "still run the cluster"):
		return "refused"
	case err != nil:
		return text
	}
	result := fmt.Sprint(members(after), " members")
	if after.ClusterID() != before.ClusterID() {
		result += ", new id"
	}
	if !slices.Equal(after.peerURLs(after.self()), s.urls[:1]) {
		result += ", new URL"
	}
	return result
}

func TestMemberOrCopy(t *testing.T) {
	level.NeedAll(t)
	const (
		force    = " --force-new-cluster"
		renamed  = " --name=other --advertise-client-urls=http://b:1"
		wildcard = " --listen-peer-urls=http://0.0.0.0:STORED"
		listens  = " --listen-peer-urls=http://127.0.0.1:OTHER"
		given    = " --initial-advertise-peer-urls=http://127.0.0.1:OTHER"
		stored   = " --initial-advertise-peer-urls=http://127.0.0.1:STORED"

		stays, survives = "3 members", "1 members"
		detached        = "1 members, new id, new URL"
	)
	for name, c := range map[string]struct {
		alone    bool           // the directory is that of a single member
		forced   bool           // the previous start had the flag
		leader   bool           // m2 runs, and has a leader
		atStored proto.ServerID // the member that answers at the stored URL
		flags    string
		want     string
	}{
		"flag left":                  {forced: true, leader: true, flags: force + renamed + wildcard, want: stays},
		"flag left, moved":           {forced: true, flags: force + renamed + listens + given, want: stays},
		"flag left, load balancer":   {forced: true, atStored: 2, flags: force + renamed + listens + given, want: stays},
		"flag left, single, moved":   {alone: true, forced: true, flags: force + renamed + listens + given, want: survives},
		"leader, stale flags":        {leader: true, flags: force + renamed + wildcard + given, want: "refused"},
		"leader, no initial flags":   {leader: true, flags: force + renamed + listens, want: "refused"},
		"leader, behind a proxy":     {leader: true, flags: force + listens + given, want: "refused"},
		"leader, behind NAT":         {leader: true, flags: force + renamed + listens + stored, want: "refused"},
		"survivor":                   {flags: force + renamed + wildcard, want: survives},
		"survivor, stale flags":      {flags: force + renamed + wildcard + given, want: survives},
		"survivor, no initial flags": {flags: force + renamed + listens, want: survives},
		"survivor, moved":            {flags: force + listens + given, want: detached},
		"restart, moved":             {leader: true, flags: renamed + listens + given, want: stays},
		"restart, address reused":    {atStored: 2, flags: renamed + listens + given, want: stays},
		"copy":                       {leader: true, atStored: 1, flags: force + listens + given, want: detached},
		"copy, flag left":            {forced: true, atStored: 1, flags: force + listens + given, want: detached},
		"copy, original stopped":     {leader: true, flags: force + renamed + listens + given, want: detached},
		"copy, no initial flags":     {leader: true, atStored: 1, flags: force + listens, want: "1 members, new id"},
		"copy, no flag":              {atStored: 1, flags: listens + given, want: "refused as a copy"},
		"single copy":                {alone: true, atStored: 1, flags: force + listens + given, want: detached},
		"single copy, stored URL":    {alone: true, atStored: 1, flags: force + listens + stored, want: "1 members, new id"},
		"single copy, no flag":       {alone: true, atStored: 1, flags: listens + given, want: survives},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			old := etcddirtest.Dir{PeerURLs: s.urls, Self: 1, Restored: true, Changes: []etcddirtest.Change{{Key: "a"}}}
			if c.alone {
				old.PeerURLs = s.urls[:1]
			}
			old.Write(t, s.dir)
			before := must.Get(s.open())(t)
			before.state.Forced = c.forced
			before.Remember(map[proto.ServerID]string{1: before.EncodeAttributes()})
			if c.leader {
				s.answerAt(1, 2, before)
			}
			if c.atStored != 0 {
				s.answerAt(0, c.atStored, before)
			}
			ports := strings.NewReplacer("STORED", fmt.Sprint(s.ports[0]), "OTHER", fmt.Sprint(must.Get(freeport.NextRange(1))(t)))
			flags := strings.Fields(ports.Replace(c.flags))
			f := must.Get(etcdflags.Parse(append([]string{"--name=m1", "--data-dir=" + s.dir}, flags...), nil))(t)
			f.Server.DataDir = filenames.MemberDir(s.dir)
			after, err := Open(t.Context(), f, nil, s.log)
			assert.Equal(t, c.want, s.outcome(before, after, err), "%v", flags)
		})
	}
}

func TestForceNamesARunningMemberWithLaterWrites(t *testing.T) {
	s := newSite(t)
	old := etcddirtest.Dir{PeerURLs: s.urls, Self: 1, Restored: true}
	old.Write(t, s.dir)
	cluster := must.Get(s.open())(t).ClusterID()
	for i, z := range map[int]proto.Zxid{1: 1, 2: 1 << 62} {
		state := peerport.State{Members: s.config(1, 2, 3), Self: proto.ServerID(i + 1)}
		state.Remains = func() *memberinfo.RecoveryReport { return &memberinfo.RecoveryReport{Zxid: z} }
		s.serve(i, cluster, nil, state)
	}
	core, logs := observer.New(zap.WarnLevel)
	observed := *s
	observed.log = zap.New(core)
	assert.Equal(t, 1, members(must.Get(observed.open("--force-new-cluster"))(t)))
	assert.Equal(t, 1, logs.FilterMessageSnippet("has a higher zxid").Len())
}

func TestOnlyTheSameMemberOfTheSameClusterIsTheOriginal(t *testing.T) {
	for name, c := range map[string]struct {
		self       proto.ServerID
		clusterGap uint64
		want       bool
	}{
		"the original":    {self: 1, want: true},
		"another member":  {self: 2},
		"another cluster": {self: 1, clusterGap: 1},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			m := must.Get(s.open(s.all()))(t)
			m.Config.Quorum.Config, m.Config.Quorum.ServerID = *s.config(1, 2, 3), 1
			s.serve(0, m.ClusterID()+c.clusterGap, nil, peerport.State{Members: s.config(1, 2, 3), Self: c.self})
			if c.want { // its timeout is short
				wait.Until(t, "the original responds", func() bool { return m.originalRuns(t.Context()) })
			} else {
				assert.False(t, m.originalRuns(t.Context()))
			}
		})
	}
}
