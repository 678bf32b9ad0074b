package etcdmember

import (
	"fmt"
	"net"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf/etcdflags"
	"zebu/internal/security/etcdtls"
	"zebu/proto"
	"zebu/storage/filenames"
	"zebu/test/harness/must"
	"zebu/transport/peerport"
)

// serve runs the peer port of the member with index i.
func (s *site) serve(i int, cluster uint64, t *peerport.TLS, state peerport.State) {
	l := must.Get(net.Listen("tcp", strings.TrimPrefix(s.urls[i], "http://")))(s)
	var serving sync.WaitGroup
	s.Cleanup(serving.Wait)
	serving.Go(func() {
		peerport.New(cluster, t, s.log).Serve(s.Context(), l, func() peerport.State { return state })
	})
}

func TestAskOthersIgnoresOtherClusters(t *testing.T) {
	s := newSite(t)
	m := must.Get(s.open(s.all()))(t)
	s.serve(1, m.ClusterID(), nil, peerport.State{Members: s.config(1, 2, 3), Self: 2, HasLeader: true})
	s.serve(2, m.ClusterID()+1, nil, peerport.State{Members: s.config(1, 2, 3), Self: 3})

	answers := must.Get(AskOthers(t.Context(), s.dir))(t)
	require.Len(t, answers, 1)
	assert.True(t, answers[2].HasLeader)
}

func TestMemberWithoutIDIsNotNamed(t *testing.T) {
	s := newSite(t)
	m := must.Get(s.open(s.all()))(t)
	s.serve(1, m.ClusterID(), nil, peerport.State{Members: s.config(1, 2, 3), Self: proto.NoServer})

	_, err := AskOthers(t.Context(), s.dir)
	assert.ErrorContains(t, err, "does not report its id")
	err = must.Get(OpenRejoining(s.dir, nil))(t).Find(t.Context(), nil)
	require.Error(t, err)
	assert.NotContains(t, err.Error(), fmt.Sprint(proto.NoServer))
}

func TestAskOthersUsesTheCertificatesOfTheLastStart(t *testing.T) {
	s := newSite(t)
	secure := strings.NewReplacer("http:", "https:").Replace
	cert, key, err := etcdtls.SelfSigned(t.TempDir(), []url.URL{*must.Get(url.Parse(s.urls[0]))(t)}, 1)
	require.NoError(t, err)
	f := must.Get(etcdflags.Parse([]string{
		"--name=m1", "--data-dir=" + s.dir, secure(s.all()), secure("--listen-peer-urls=" + s.urls[0]),
		"--peer-cert-file=" + cert, "--peer-key-file=" + key, "--peer-trusted-ca-file=" + cert,
	}, nil))(t)
	f.Server.DataDir = filenames.MemberDir(s.dir)
	certs := must.Get(peerport.NewTLS(*f.PeerTLS, s.log))(t)
	m := must.Get(Open(t.Context(), f, certs, s.log))(t)
	s.serve(1, m.ClusterID(), certs, peerport.State{Members: s.config(1, 2, 3), Self: 2})
	assert.Len(t, must.Get(AskOthers(t.Context(), s.dir))(t), 1)

	m.state.LastStart = nil
	require.NoError(t, m.save())
	_, err = AskOthers(t.Context(), s.dir)
	assert.ErrorContains(t, err, "start this one once")
}

// m2 serves. A rejoin wipes m1, so m3 must serve too.
func TestRejoinNeedsAServingQuorumOfItsOwnCluster(t *testing.T) {
	for name, c := range map[string]struct {
		hasLeader  bool
		clusterGap uint64
		serving    []proto.ServerID
	}{
		"a quorum":        {true, 0, []proto.ServerID{2, 3}},
		"no leader":       {false, 0, []proto.ServerID{2}},
		"another cluster": {true, 1, []proto.ServerID{2}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			id, newer := must.Get(s.open(s.all()))(t).ClusterID(), s.config(1, 2, 3)
			newer.Version++
			s.serve(1, id, nil, peerport.State{Members: s.config(1, 2, 3), Self: 2, HasLeader: true})
			s.serve(2, id+c.clusterGap, nil, peerport.State{Members: newer, Self: 3, HasLeader: c.hasLeader})
			r := must.Get(OpenRejoining(s.dir, nil))(t)
			err := r.Find(t.Context(), nil)
			assert.Equal(t, c.serving, r.Cluster.Serving.IDs())
			assert.Equal(t, len(c.serving) == 2, err == nil, err)

			r = must.Get(OpenRejoining(s.dir, nil))(t)
			_ = r.Find(t.Context(), s.urls[1:2])
			assert.Equal(t, c.serving, r.Cluster.Serving.IDs(), "with the URL of m2")
		})
	}
}

// The advice is to move the data away.
func TestJoinIsAdvisedOnlyIfALeaderListsTheMember(t *testing.T) {
	for name, c := range map[string]struct {
		listedAs        proto.ServerID
		hasLeader, want bool
	}{
		"serving":    {1, true, true},
		"no leader":  {1, false, false},
		"not listed": {0, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			m := must.Get(s.open(s.all()))(t)
			s.serve(1, 77, nil, peerport.State{Members: s.config(c.listedAs, 2, 3), Self: 2, HasLeader: c.hasLeader})
			assert.Equal(t, c.want, m.joinAdvice(t.Context(), nil) != "")
		})
	}
}
