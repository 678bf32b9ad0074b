package clients

import (
	"context"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/internal/sys/sock"
	"zebu/proto"
	"zebu/quorum"
)

func TestPortThatIsTakenLeavesNoneOpen(t *testing.T) {
	for i, want := range []string{"client port: ", "secure client port: "} {
		withRig(t, nil, func(r *rig) {
			taken, err := sock.Listen(context.Background(), new(net.ListenConfig), "127.0.0.1:0")
			require.NoError(r.t, err)
			defer taken.Close()
			var ports [2]int
			ports[i] = taken.Addr().(*net.TCPAddr).Port
			r.env.Config.Client.Addr = conf.Address("127.0.0.1", ports[0])
			r.env.Config.Client.SecureAddr = conf.Address("127.0.0.1", ports[1])
			err = r.OpenPorts()
			if err == nil || !strings.HasPrefix(err.Error(), want) {
				t.Errorf("got %v, want an error that begins with %q", err, want)
			}
			for _, p := range []*port{r.plain, r.secure} {
				isOpen := p.listener != nil && p.listener.Close() == nil
				r.equal(want+p.name+" is open", isOpen, false)
			}
		})
	}
}

func TestSecurePortStaysClosedWithoutACertificate(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		to := quorum.Member{SecureClient: proto.HostPort{Host: "127.0.0.1"}}
		r.MovePorts(&quorum.Member{}, &to)
		r.settle()
		r.equal("address", r.secure.addr(), nil)
		r.equal("errors", r.logs.FilterMessageSnippet("ssl.keyStore.location").Len(), 1)
	})
}

func TestPortsOfAnEtcdMemberDoNotMove(t *testing.T) {
	withRig(t, func(c *conf.Config) { c.Etcd.Member = true }, func(r *rig) {
		ln := &closableListener{}
		r.plain.listener = ln
		r.plain.moveTo(proto.HostPort{})
		r.settle()
		r.equal("is closed", ln.closed, false)
	})
}
