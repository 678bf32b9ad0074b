package etcdmember

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/quorum"
	"zebu/storage/etcddir/etcddirtest"
	"zebu/test/harness/must"
	"zebu/transport/peerport"
)

func checkPeerURLs(t *testing.T, m *Member, server *quorum.Member, want string) {
	t.Helper()
	assert.Equal(t, want, strings.Join(m.Describe(server).PeerURLs, ","), "server line %v", server)
}

func TestPeerURLsStayAsGiven(t *testing.T) {
	for _, urls := range []string{
		"http://[::1]:2380",
		"http://[0:0:0:0:0:0:0:1]:2380",
		"http://[2001:DB8::01]:2380",
		"http://[::ffff:127.0.0.1]:2380",
		"http://[fe80::1%25eth0]:2380",
		"http://Host.test:02380",
		"http://127.0.0.10:2380,http://127.0.0.1:2380,http://[::1]:2380",
	} {
		t.Run(urls, func(t *testing.T) {
			s := newSite(t)
			must.Get(s.open("--initial-advertise-peer-urls=" + urls))(t)
			m := must.Get(s.open())(t)
			checkPeerURLs(t, m, &m.Config.Quorum.Config.Members[0], urls)

			added := quorum.Member{ID: 2}
			must.Get(0, m.SetPeerURLs(&added, strings.Split(urls, ",")))(t)
			added.DeferVote()
			added = must.Get(quorum.ParseMember(2, added.String()))(t)
			checkPeerURLs(t, m, &added, urls)
			must.Get(0, m.SetPeerURLs(&added, []string{"http://[::1]:2380"}))(t)
			checkPeerURLs(t, m, &added, "http://[::1]:2380")
			if !added.AwaitsPromotion() {
				t.Errorf("got %v, want a learner that awaits its promotion", &added)
			}
		})
	}
}

func TestJoinWithIPv6(t *testing.T) {
	s := newSite(t)
	config := s.config(5, 6)
	config.Members[0].Addrs[0].Host = "::1"
	s.runSecond(7, peerport.State{Members: config})
	cluster := fmt.Sprintf("--initial-cluster=m1=http://[::1]:%d,m2=%s", s.ports[0], s.urls[1])
	if _, err := s.open(cluster, "--initial-cluster-state=existing"); err != nil {
		t.Errorf("got %v, want a member", err)
	}
}

func TestImportKeepsPeerURLs(t *testing.T) {
	s := newSite(t)
	const stored = "http://[0::1]:2390"
	etcddirtest.Dir{PeerURLs: []string{stored}, Self: 1}.Write(t, s.dir)
	m := must.Get(s.open("--initial-advertise-peer-urls="))(t)
	checkPeerURLs(t, m, &m.Config.Quorum.Config.Members[0], stored)
}

func TestPeersCannotUseUnixSockets(t *testing.T) {
	s := newSite(t)
	const want = "peers cannot use Unix sockets"
	_, err := s.open("--initial-advertise-peer-urls=unix://m1:1")
	require.ErrorContains(t, err, want)
	_, err = s.open(s.all() + ",m4=unixs://m4:1")
	require.ErrorContains(t, err, want)
	err = must.Get(s.open(s.all()))(t).SetPeerURLs(&quorum.Member{}, []string{"unix:///run/m4"})
	require.ErrorContains(t, err, want)
}
