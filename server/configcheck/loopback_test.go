package configcheck

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
)

func TestLoopbackWarnings(t *testing.T) {
	for _, c := range []struct{ zk1, zk2, line, want string }{
		{"10.0.0.1", "10.0.0.2", "", ""},
		{"127.0.0.1", "127.0.0.2", "", ""},
		{"127.0.1.1", "", "", ""},
		{"0.0.0.0", "127.0.0.1", "", ""},
		{"127.0.1.1", "10.0.0.2", "quorumListenOnAllIPs=true", ""},
		{"127.0.1.1", "10.0.0.2", "", "server.1: zk1 resolves to the loopback address 127.0.1.1"},
		{"fd00::1 127.0.1.1", "10.0.0.2", "", "cannot reach this server"},
		{"::1", "fd00::2", "", "cannot reach this server"},
		{"10.0.0.1", "127.0.1.1", "", "server.2: zk2 resolves to"},
	} {
		dir := t.TempDir()
		text := "clientPort=1\nserver.1=zk1:2:3\nserver.2=zk2:2:3\ndataDir=" + dir + "\n" + c.line
		err := errors.Join(
			os.WriteFile(dir+"/zoo.cfg", []byte(text), 0o600),
			os.WriteFile(dir+"/myid", []byte("1"), 0o600))
		require.NoError(t, err)
		cfg, _ := conf.Inspect(conf.Options{File: dir + "/zoo.cfg"})
		hosts := map[string]string{"zk1": c.zk1, "zk2": c.zk2}
		lookup := func(_ context.Context, _, host string) (addrs []netip.Addr, _ error) {
			for addr := range strings.FieldsSeq(hosts[host]) {
				addrs = append(addrs, netip.MustParseAddr(addr))
			}
			return addrs, nil
		}
		got := loopbackWarnings(t.Context(), cfg, lookup)
		assert.Equal(t, c.want == "", len(got) == 0, "%+v: got %v", c, got)
		assert.Contains(t, fmt.Sprint(got), c.want, "%+v: got %v", c, got)
	}
}
