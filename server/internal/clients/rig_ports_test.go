package clients

import (
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/proto"
	"zebu/quorum"
)

func TestPortThatIsTakenLeavesNoneOpen(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer taken.Close()
	free := conf.Address("127.0.0.1", 0)
	used := conf.Address("127.0.0.1", taken.Addr().(*net.TCPAddr).Port)
	for want, addrs := range map[string][2]conf.HostPort{
		"client port: ":        {used, free},
		"secure client port: ": {free, used},
	} {
		withRig(t, nil, func(r *rig) {
			r.env.Config.Client.Addr, r.env.Config.Client.SecureAddr = addrs[0], addrs[1]
			err := r.OpenPorts()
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
