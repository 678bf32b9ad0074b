package sock

import (
	"net"
	"net/netip"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPeerUser(t *testing.T) {
	for _, addr := range []string{"127.0.0.1:0", "[::1]:0"} {
		t.Run(addr, func(t *testing.T) {
			listener, err := net.Listen("tcp", addr)
			if err != nil {
				t.Skipf("this machine lacks the address: %v", err)
			}
			defer listener.Close()
			client, err := net.Dial("tcp", listener.Addr().String())
			require.NoError(t, err)
			local := netip.MustParseAddrPort(listener.Addr().String())
			remote := netip.MustParseAddrPort(client.LocalAddr().String())
			if uid, known := PeerUser(local, remote); !known || uid != os.Geteuid() {
				t.Errorf("an open socket: got user %d (%t), want %d", uid, known, os.Geteuid())
			}
			client.Close()
			if uid, known := PeerUser(local, remote); known {
				t.Errorf("a closed socket: got user %d, want none", uid)
			}
		})
	}
}
