package peerport

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/internal/security/certs/ca"
	"zebu/internal/security/etcdtls"
	"zebu/proto"
	"zebu/quorum"
	"zebu/test/harness/certstest"
	"zebu/test/harness/must"
)

func addrOf(t *testing.T, text string) quorum.PeerAddr {
	return must.Get(Addrs([]url.URL{*must.Get(url.Parse(text))(t)}, "http"))(t)[0]
}

func electionAddress(a quorum.PeerAddr) string {
	return proto.HostPort{Host: a.Host, Port: a.Election}.String()
}

func quorumAddress(a quorum.PeerAddr) string {
	return proto.HostPort{Host: a.Host, Port: a.Quorum}.String()
}

func members(t *testing.T) *quorum.Config {
	return must.Get(quorum.ParseConfig("server.1=listed.example:1:2\nversion=5"))(t)
}

// serve runs a port of the cluster 1.
func serve(t *testing.T, secure *TLS, state State) (*Port, quorum.PeerAddr) {
	l, p := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t), New(1, secure, zap.NewNop())
	var serving sync.WaitGroup
	serving.Go(func() { p.Serve(t.Context(), l, func() State { return state }) })
	t.Cleanup(serving.Wait)
	return p, addrOf(t, "http://"+l.Addr().String())
}

func TestAddrs(t *testing.T) {
	for _, port := range []string{"1", "2380", "64535", "64536", "65535"} {
		a := addrOf(t, "http://a:"+port)
		assert.GreaterOrEqual(t, a.Election, 1)
		assert.LessOrEqual(t, a.Election, maxPort)
		assert.Equal(t, a.Quorum, shift(a.Election, -electionOffset))
	}
	for text, want := range map[string]string{"https://a:1": "expected http", "http://a": "a host and a port"} {
		_, err := Addrs([]url.URL{*must.Get(url.Parse(text))(t)}, "http")
		require.ErrorContains(t, err, want)
	}
}

func TestProtocolsShareThePort(t *testing.T) {
	p, addr := serve(t, nil, State{Members: members(t)})
	other := New(1, nil, zap.NewNop())
	for address, protocols := range map[string][2]*Protocol{
		electionAddress(addr): {other.Election, p.Election},
		quorumAddress(addr):   {other.Quorum, p.Quorum},
	} {
		requireRefused := func() {
			_, err := protocols[0].Dial(t.Context(), "tcp", address)
			assert.ErrorIs(t, err, syscall.ECONNREFUSED, "without a listener")
		}
		requireRefused()
		l := protocols[1].Listen()
		dialed := must.Get(protocols[0].Dial(t.Context(), "tcp", address))(t)
		io.WriteString(dialed, address)
		dialed.Close()
		accepted := must.Get(l.Accept())(t)
		got := must.Get(io.ReadAll(accepted))(t)
		assert.Equal(t, address, string(got))
		accepted.Close()
		l.Close()
		requireRefused()
	}
}

func TestOtherClustersAreRefused(t *testing.T) {
	callers := make(chan quorum.PeerAddr, 1)
	for _, state := range []State{{Members: members(t)}, {Callers: callers}} {
		p, addr := serve(t, nil, state)
		defer p.Election.Listen().Close()
		_, err := New(2, nil, zap.NewNop()).Election.Dial(t.Context(), "tcp", electionAddress(addr))
		require.ErrorContains(t, err, "cluster ID mismatch")
	}
	etcd := httptest.NewServer(http.NotFoundHandler())
	defer etcd.Close()
	_, err := AskCluster(t.Context(), nil, addrOf(t, etcd.URL))
	require.ErrorContains(t, err, "not a zebu server")
}

func TestAskCluster(t *testing.T) {
	_, addr := serve(t, nil, State{Members: members(t), HasLeader: true})
	c := must.Get(AskCluster(t.Context(), nil, addr))(t)
	assert.EqualValues(t, 1, c.ID)
	assert.Equal(t, members(t).String(), c.Config)
	assert.True(t, c.HasLeader)
	_, addr = serve(t, nil, State{})
	_, err := AskCluster(t.Context(), nil, addr)
	assert.ErrorIs(t, err, syscall.ECONNREFUSED, "a member without a cluster")
}

func TestIncompleteDescriptionCountsAsServing(t *testing.T) {
	for body, want := range map[string]bool{
		`{"id":"1"}`:                            true,
		`{"id":"1","hasLeader":false}`:          true,
		`{"id":"1","hasLeader":false,"self":0}`: false,
	} {
		member := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			io.WriteString(w, body)
		}))
		defer member.Close()
		c := must.Get(AskCluster(t.Context(), nil, addrOf(t, member.URL)))(t)
		assert.Equal(t, want, c.HasLeader, body)
	}
}

func TestUnexpectedCaller(t *testing.T) {
	callers, from := make(chan quorum.PeerAddr, 1), addrOf(t, "http://caller.example:65000")
	p, addr := serve(t, nil, State{Members: members(t), Callers: callers})
	defer p.Quorum.Listen().Close()
	c := must.Get(p.Election.Dial(t.Context(), "tcp", electionAddress(addr)))(t)
	defer c.Close()
	hello := proto.ElectionHello{ID: 2, Addrs: []proto.HostPort{{Host: from.Host, Port: from.Election}}}
	c.Write(hello.Append(nil))
	assert.Equal(t, from, <-callers)
	_, err := p.Quorum.Dial(t.Context(), "tcp", quorumAddress(addr))
	assert.Error(t, err, "the caller can follow")
}

func TestCertificates(t *testing.T) {
	authority, foreign := certstest.Authority(t, "ca"), certstest.Authority(t, "foreign")
	newTLS := func(issuer *ca.Pair, host string, policy etcdtls.Policy) *TLS {
		dir := certstest.Dir(t, certstest.Member(t, issuer, host), authority)
		return must.Get(NewTLS(TLSOptions{
			CertFile:      filepath.Join(dir, "tls.crt"),
			KeyFile:       filepath.Join(dir, "tls.key"),
			TrustedCAFile: filepath.Join(dir, "ca.crt"),
			Policy:        policy,
		}, zap.NewNop()))(t)
	}
	all := etcdtls.Policy{}
	local, listed := newTLS(authority, "127.0.0.1", all), newTLS(authority, "listed.example", all)
	strict := newTLS(authority, "127.0.0.1",
		etcdtls.Policy{AllowedHosts: []string{"listed.example"}})
	dir := certstest.Dir(t, certstest.Member(t, authority, "127.0.0.1"), authority)
	withoutAuthority := must.Get(NewTLS(TLSOptions{
		CertFile: filepath.Join(dir, "tls.crt"),
		KeyFile:  filepath.Join(dir, "tls.key"),
		Policy:   strict.options.Policy,
	}, zap.NewNop()))(t)
	lenient := newTLS(authority, "127.0.0.1", all)
	lenient.options.SkipHostCheck = true
	for name, c := range map[string]struct {
		from, to *TLS
		want     bool
	}{
		"the address of the connection": {local, local, true},
		"the host of a member":          {listed, local, true},
		"another host":                  {newTLS(authority, "other.example", all), local, false},
		"another host, unchecked":       {newTLS(authority, "other.example", all), lenient, true},
		"another authority":             {newTLS(foreign, "127.0.0.1", all), local, false},
		"plain text":                    {nil, local, false},
		"a server for another host":     {local, listed, false},
		"an allowed name":               {listed, strict, true},
		"a name that is not allowed":    {local, strict, false},
		"a server that is not allowed":  {strict, local, false},
		"names without an authority":    {local, withoutAuthority, true},
	} {
		_, addr := serve(t, c.to, State{Members: members(t)})
		_, err := AskCluster(t.Context(), c.from, addr)
		assert.Equal(t, c.want, err == nil, "%s: %v", name, err)
	}

	// A member that has lost its directory does not know the hosts of the others.
	callers, unknown := make(chan quorum.PeerAddr, 1), newTLS(authority, "other.example", all)
	_, addr := serve(t, local, State{Members: members(t), Callers: callers})
	_, err := AskCluster(t.Context(), unknown, addr)
	assert.Error(t, err, "an unknown host gets the members")
	c := must.Get(New(1, unknown, zap.NewNop()).Election.Dial(t.Context(), "tcp",
		electionAddress(addr)))(t)
	defer c.Close()
	hello := proto.ElectionHello{ID: 2, Addrs: []proto.HostPort{{Host: "other.example", Port: 3}}}
	c.Write(hello.Append(nil))
	got := <-callers
	assert.Equal(t, "other.example", got.Host)

	// It would then connect to the caller, so a caller cannot name a host that is not its own.
	c = must.Get(New(1, unknown, zap.NewNop()).Election.Dial(t.Context(), "tcp",
		electionAddress(addr)))(t)
	defer c.Close()
	hello.Addrs[0].Host = "third.example"
	c.Write(hello.Append(nil))
	_, _ = io.Copy(io.Discard, c) // until the member has decided
	assert.Empty(t, callers)
}
