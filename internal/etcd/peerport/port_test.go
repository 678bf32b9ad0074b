package peerport

import (
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"go.uber.org/zap"

	"zebu/internal/security/certs/ca"
	"zebu/internal/security/certs/certstest"
	"zebu/internal/security/etcdtls"
	"zebu/proto"
	"zebu/quorum"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func addrOf(text string) quorum.PeerAddr {
	return must(Addrs([]url.URL{*must(url.Parse(text))}, "http"))[0]
}

func electionAddress(a quorum.PeerAddr) string {
	return proto.HostPort{Host: a.Host, Port: a.Election}.String()
}

func quorumAddress(a quorum.PeerAddr) string {
	return proto.HostPort{Host: a.Host, Port: a.Quorum}.String()
}

var members = must(quorum.ParseConfig("server.1=listed.example:1:2\nversion=5"))

// serve runs a port of the cluster 1.
func serve(t *testing.T, secure *TLS, state State) (*Port, quorum.PeerAddr) {
	l, p := must(net.Listen("tcp", "127.0.0.1:0")), New(1, secure, zap.NewNop())
	var serving sync.WaitGroup
	serving.Go(func() { p.Serve(t.Context(), l, func() State { return state }) })
	t.Cleanup(serving.Wait)
	return p, addrOf("http://" + l.Addr().String())
}

func requireError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%v, expected %q", err, want)
	}
}

func TestAddrs(t *testing.T) {
	for _, port := range []string{"1", "2380", "64535", "64536", "65535"} {
		a := addrOf("http://a:" + port)
		if a.Election < 1 || a.Election > maxPort ||
			shift(a.Election, -electionOffset) != a.Quorum {
			t.Errorf("%+v", a)
		}
	}
	for text, want := range map[string]string{"https://a:1": "expected http", "http://a": "a host and a port"} {
		_, err := Addrs([]url.URL{*must(url.Parse(text))}, "http")
		requireError(t, err, want)
	}
}

func TestProtocolsShareThePort(t *testing.T) {
	p, addr := serve(t, nil, State{Members: members})
	other := New(1, nil, zap.NewNop())
	for address, protocols := range map[string][2]*Protocol{
		electionAddress(addr): {other.Election, p.Election},
		quorumAddress(addr):   {other.Quorum, p.Quorum},
	} {
		requireRefused := func() {
			if _, err := protocols[0].Dial(t.Context(), "tcp", address); !errors.Is(err, syscall.ECONNREFUSED) {
				t.Errorf("without a listener: %v", err)
			}
		}
		requireRefused()
		l := protocols[1].Listen()
		dialed := must(protocols[0].Dial(t.Context(), "tcp", address))
		io.WriteString(dialed, address)
		dialed.Close()
		accepted := must(l.Accept())
		if got := must(io.ReadAll(accepted)); string(got) != address {
			t.Errorf("%s has received %q", address, got)
		}
		accepted.Close()
		l.Close()
		requireRefused()
	}
}

func TestOtherClustersAreRefused(t *testing.T) {
	callers := make(chan quorum.PeerAddr, 1)
	for _, state := range []State{{Members: members}, {Callers: callers}} {
		p, addr := serve(t, nil, state)
		defer p.Election.Listen().Close()
		_, err := New(2, nil, zap.NewNop()).Election.Dial(t.Context(), "tcp", electionAddress(addr))
		requireError(t, err, "cluster ID mismatch")
	}
	etcd := httptest.NewServer(http.NotFoundHandler())
	defer etcd.Close()
	_, err := AskCluster(t.Context(), nil, addrOf(etcd.URL))
	requireError(t, err, "not a zebu server")
}

func TestAskCluster(t *testing.T) {
	_, addr := serve(t, nil, State{Members: members, HasLeader: true})
	if c := must(AskCluster(t.Context(), nil, addr)); c.ID != 1 || c.Config != members.String() ||
		!*c.HasLeader {
		t.Errorf("%+v", c)
	}
	_, addr = serve(t, nil, State{})
	if _, err := AskCluster(t.Context(), nil, addr); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a member without a cluster: %v", err)
	}
}

func TestUnexpectedCaller(t *testing.T) {
	callers, from := make(chan quorum.PeerAddr, 1), addrOf("http://caller.example:65000")
	p, addr := serve(t, nil, State{Members: members, Callers: callers})
	defer p.Quorum.Listen().Close()
	c := must(p.Election.Dial(t.Context(), "tcp", electionAddress(addr)))
	defer c.Close()
	hello := proto.ElectionHello{ID: 2, Addrs: []proto.HostPort{{Host: from.Host, Port: from.Election}}}
	c.Write(hello.Append(nil))
	if got := <-callers; got != from {
		t.Errorf("%+v", got)
	}
	if _, err := p.Quorum.Dial(t.Context(), "tcp", quorumAddress(addr)); err == nil {
		t.Error("the caller can follow")
	}
}

func TestCertificates(t *testing.T) {
	authority, foreign := certstest.Authority(t, "ca"), certstest.Authority(t, "foreign")
	newTLS := func(issuer *ca.Pair, host string, policy etcdtls.Policy) *TLS {
		dir := certstest.Dir(t, certstest.Member(t, issuer, host), authority)
		return must(NewTLS(TLSOptions{
			CertFile:      filepath.Join(dir, "tls.crt"),
			KeyFile:       filepath.Join(dir, "tls.key"),
			TrustedCAFile: filepath.Join(dir, "ca.crt"),
			Policy:        policy,
		}, zap.NewNop()))
	}
	all := etcdtls.Policy{}
	local, listed := newTLS(authority, "127.0.0.1", all), newTLS(authority, "listed.example", all)
	strict := newTLS(authority, "127.0.0.1",
		etcdtls.Policy{AllowedHosts: []string{"listed.example"}})
	dir := certstest.Dir(t, certstest.Member(t, authority, "127.0.0.1"), authority)
	withoutAuthority := must(NewTLS(TLSOptions{
		CertFile: filepath.Join(dir, "tls.crt"),
		KeyFile:  filepath.Join(dir, "tls.key"),
		Policy:   strict.options.Policy,
	}, zap.NewNop()))
	for name, c := range map[string]struct {
		from, to *TLS
		want     bool
	}{
		"the address of the connection": {local, local, true},
		"the host of a member":          {listed, local, true},
		"another host":                  {newTLS(authority, "other.example", all), local, false},
		"another authority":             {newTLS(foreign, "127.0.0.1", all), local, false},
		"plain text":                    {nil, local, false},
		"a server for another host":     {local, listed, false},
		"an allowed name":               {listed, strict, true},
		"a name that is not allowed":    {local, strict, false},
		"a server that is not allowed":  {strict, local, false},
		"names without an authority":    {local, withoutAuthority, true},
	} {
		_, addr := serve(t, c.to, State{Members: members})
		if _, err := AskCluster(t.Context(), c.from, addr); (err == nil) != c.want {
			t.Errorf("%s: %v", name, err)
		}
	}

	// A member that has lost its directory does not know the hosts of the others.
	callers, unknown := make(chan quorum.PeerAddr, 1), newTLS(authority, "other.example", all)
	_, addr := serve(t, local, State{Members: members, Callers: callers})
	if _, err := AskCluster(t.Context(), unknown, addr); err == nil {
		t.Error("an unknown host gets the members")
	}
	c := must(New(1, unknown, zap.NewNop()).Election.Dial(t.Context(), "tcp",
		electionAddress(addr)))
	defer c.Close()
	hello := proto.ElectionHello{ID: 2, Addrs: []proto.HostPort{{Host: "other.example", Port: 3}}}
	c.Write(hello.Append(nil))
	if got := <-callers; got.Host != "other.example" {
		t.Errorf("the caller is %+v", got)
	}
}
