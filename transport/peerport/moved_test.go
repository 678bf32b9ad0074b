package peerport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"go.uber.org/zap"

	"zebu/internal/sys/sock"
	"zebu/proto"
	"zebu/quorum"
	"zebu/test/harness/must"
	"zebu/test/harness/need"
)

// TestMovedMemberIsFoundAtItsSource dials member 1 of cluster 1, whose name no longer resolves. It
// has connected from 127.0.0.1, which may be a proxy that leads to another server.
func TestMovedMemberIsFoundAtItsSource(t *testing.T) {
	need.Loopbacks(t)
	for name, test := range map[string]struct {
		cluster uint64
		self    proto.ServerID
		want    error
	}{
		"the member":           {1, 1, nil},
		"another host":         {1, 2, sock.ErrOtherHost},
		"another port":         {1, 3, sock.ErrOtherHost},
		"a server that joins":  {1, 4, sock.ErrOtherHost},
		"in a foreign cluster": {2, 1, sock.ErrOtherHost},
	} {
		t.Run(name, func(t *testing.T) {
			l, there := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t), New(test.cluster, nil, zap.NewNop())
			port := l.Addr().(*net.TCPAddr).Port
			lines := "server.1=moved.test:%[1]d:1\nserver.2=other.test:%[1]d:1\nserver.3=moved.test:2:3"
			config := must.Get(quorum.ParseConfig(fmt.Sprintf(lines, port)))(t)
			var serving sync.WaitGroup
			t.Cleanup(serving.Wait)
			serving.Go(func() {
				there.Serve(t.Context(), l, func() State { return State{Members: config, Self: test.self} })
			})
			defer there.Quorum.Listen().Close()

			here := New(1, nil, zap.NewNop())
			here.Resolver = resolverOfMovedHost(t, "moved.test", l.Addr())
			c, err := here.Quorum.Dial(t.Context(), "tcp", fmt.Sprint("moved.test:", port))
			assert.ErrorIs(t, err, test.want)
			if err == nil {
				c.Close()
			}
		})
	}
}

// resolverOfMovedHost returns a resolver whose only successful lookup has given 127.0.0.9. Then the
// host has connected from source.
func resolverOfMovedHost(t *testing.T, host string, source net.Addr) *sock.Resolver {
	var hasResolved atomic.Bool
	r := sock.NewResolver(func(context.Context, string, string) ([]netip.Addr, error) {
		if hasResolved.Swap(true) {
			return nil, errors.New("no name server")
		}
		return []netip.Addr{netip.MustParseAddr("127.0.0.9")}, nil
	}, zap.NewNop())
	t.Cleanup(r.Close)
	r.SetGuard(&sock.Guard{IsAlive: func(string) bool { return true }})
	r.SetHosts([]string{host})
	_, _ = r.Dialer(&net.Dialer{})(t.Context(), "no network", host+":1")
	c := must.Get(net.Dial("tcp", source.String()))(t)
	defer c.Close()
	r.SetSource(host, c)
	return r
}
