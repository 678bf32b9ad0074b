package localensemble

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/internal/security/certs"
	"zebu/internal/sys/exit"
	"zebu/proto"
	"zebu/test/harness/freeport"
	"zebu/test/harness/must"
)

// newLayout returns a layout with free ports.
func newLayout(t *testing.T, voters, observers int) *layout {
	t.Helper()
	l := &layout{dir: t.TempDir(), voters: voters, observers: observers}
	base, err := freeport.NextRange(l.portCount())
	if err == nil {
		err = l.choosePorts(base, 0)
	}
	require.NoError(t, err)
	return l
}

// TestLayout reads the written configurations with package conf, as the servers do.
func TestLayout(t *testing.T) {
	for _, c := range []struct{ voters, observers int }{{1, 0}, {1, 1}, {2, 0}, {3, 0}, {3, 2}} {
		l := newLayout(t, c.voters, c.observers)
		l.dir = filepath.Join(l.dir, "odd \\ name: # ü=€ 🦓")
		require.NoError(t, l.write())
		ports := map[int]bool{}
		for id := 1; id <= l.size(); id++ {
			got, err := conf.Load(conf.Options{File: l.config(id)})
			require.NoError(t, err)
			// An ensemble with one or two voters causes a warning.
			if warnings := got.Warnings(); len(warnings) > 0 && (l.standalone() || c.voters > 2) {
				t.Errorf("%+v, server %d: %v; want no warnings", c, id, warnings)
			}
			assert.Equal(t, l.data(id), got.DataDir, "%+v, server %d", c, id)
			assert.Equal(t, proto.ServerID(id), got.Quorum.ServerID, "%+v, server %d", c, id)
			assert.Equal(t, l.address(id), got.Client.Addr.String(), "%+v, server %d", c, id)
			if got.Distributed() == l.standalone() || got.Quorum.Observer != (id > c.voters) {
				t.Errorf("%+v, server %d: distributed %v, observer %v; want %v, %v",
					c, id, got.Distributed(), got.Quorum.Observer, !l.standalone(), id > c.voters)
			}
			ports[got.Client.Addr.Port], ports[got.Etcd.Addr.Port] = true, true
			for _, m := range got.Quorum.Config.Members {
				for _, a := range m.Addrs {
					ports[a.Quorum], ports[a.Election] = true, true
				}
			}
		}
		if len(ports) != l.portCount() || !ports[l.base] || !ports[l.base+l.portCount()-1] {
			t.Errorf("%+v: ports %v, %d from %d on expected", c, ports, l.portCount(), l.base)
		}
		before, err := previousLayout(l.dir)
		require.NoError(t, err)
		assert.Equal(t, *l, *before)
	}
}

func TestLayoutOfAnEarlierRun(t *testing.T) {
	l := newLayout(t, 3, 1)
	given := ""
	o := Options{Servers: 3, BasePort: l.base, Given: func(flag string) bool { return flag == given }}
	got, err := o.createLayout(l.dir)
	require.NoError(t, err)
	assert.Equal(t, 3, got.voters)
	assert.Zero(t, got.observers)
	assert.Equal(t, l.base, got.base)
	require.NoError(t, l.write())
	o.BasePort = 0
	got, err = o.createLayout(l.dir)
	require.NoError(t, err, "the next")
	assert.Equal(t, *l, *got, "the next")
	given = "observers"
	got, err = o.createLayout(l.dir)
	require.NoError(t, err, "without observers")
	assert.Equal(t, 3, got.size(), "without observers")
	assert.Equal(t, l.base, got.base, "without observers")
	o.Servers, given = 5, "servers"
	got, err = o.createLayout(l.dir)
	assert.Error(t, err, "5 servers for 3: %+v", got)
	assert.Equal(t, exit.Invalid, exit.Code(err), "5 servers for 3: %+v", got)
	given = ""
	taken, err := net.Listen("tcp", l.address(2))
	require.NoError(t, err)
	defer taken.Close()
	got, err = o.createLayout(l.dir)
	require.NoError(t, err, "with a port taken")
	assert.NotEqual(t, l.base, got.base, "with a port taken")
	assert.Equal(t, 3, got.voters, "with a port taken")
	require.NoError(t, os.WriteFile(l.config(1), []byte("tickTime=often\n"), 0o644))
	_, err = o.createLayout(l.dir)
	require.Error(t, err)
	assert.Equal(t, exit.DataDir, exit.Code(err))
	assert.ErrorContains(t, err, "tickTime")
}

func TestDescribe(t *testing.T) {
	for want, l := range map[string]layout{
		"One server": {voters: 1},
		"An ensemble of 3 servers (of which 1 may be lost)":                 {voters: 3},
		"An ensemble of 4 servers and 2 observers (of which 1 may be lost)": {voters: 4, observers: 2},
	} {
		assert.Equal(t, want, l.describe())
	}
}

func TestLayoutWithAdminServers(t *testing.T) {
	for _, voters := range []int{1, 3} {
		for _, tls := range []bool{false, true} {
			l := &layout{dir: t.TempDir(), voters: voters, base: 20000, admin: true, tls: tls}
			require.NoError(t, l.write())
			c, err := conf.Load(conf.Options{File: l.config(voters)})
			require.NoError(t, err)
			last := l.base + l.portCount() - 1
			a := c.Admin
			assert.True(t, a.Enabled, "%+v", l)
			assert.Equal(t, loopback, a.Addr.Host, "%+v", l)
			assert.Equal(t, last, a.Addr.Port, "%+v", l)
			assert.Equal(t, tls, a.ForceHTTPS, "%+v", l)
			assert.Equal(t, conf.AnonymousAuto, a.Anonymous, "%+v", l)
			assert.Equal(t, tls, c.SSL.ClientAuth == certs.Want, "%+v", l)
			login := strings.TrimSpace(string(must.Get(os.ReadFile(l.passwordFile))(t)))
			assert.Equal(t, c.Auth.DigestID(strings.TrimPrefix(login, "digest:")), c.Auth.SuperDigest)
			if c.Etcd.Addr.Port != last-voters {
				t.Errorf("%+v: etcd API on %v, want the port %d", l, c.Etcd.Addr, last-voters)
			}
		}
	}
}

func TestLayoutKeepsCertificates(t *testing.T) {
	l := &layout{dir: t.TempDir(), voters: 3, base: 20000, tls: true}
	require.NoError(t, l.write())
	next, err := previousLayout(l.dir)
	if err != nil || !next.tls || next.base != l.base || !next.hasCerts() {
		t.Fatalf("the next run would not keep TLS, ports and certificates: %+v, %v", next, err)
	}
	next.observers++
	assert.False(t, next.hasCerts(), "a new observer would get no certificate")
}

func TestLayoutWithTLSNeedsCertificatesOfClients(t *testing.T) {
	l := &layout{dir: t.TempDir(), voters: 1, base: 20000, tls: true}
	require.NoError(t, l.write())
	c := must.Get(conf.Load(conf.Options{File: l.config(1)}))(t)
	assert.Equal(t, certs.Need, c.SSL.ClientAuth)
	assert.FileExists(t, c.Etcd.TrustedCAFile)
}

func TestLayoutRefusesABadPasswordFile(t *testing.T) {
	l := &layout{dir: t.TempDir(), voters: 1, base: 20000, admin: true}
	require.NoError(t, os.WriteFile(filepath.Join(l.dir, "super.auth"), []byte("x"), 0o600))
	assert.ErrorContains(t, l.write(), "super.auth")
}
