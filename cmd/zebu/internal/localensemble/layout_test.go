package localensemble

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"zebu/conf"
	"zebu/internal/dev/freeport"
	"zebu/internal/sys/exit"
	"zebu/proto"
)

// newLayout returns a layout with free ports.
func newLayout(t *testing.T, voters, observers int) *layout {
	t.Helper()
	l := &layout{dir: t.TempDir(), voters: voters, observers: observers}
	base, err := freeport.NextRange(l.portCount())
	if err == nil {
		err = l.choosePorts(base, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// TestLayout reads the written configurations with package conf, as the servers do.
func TestLayout(t *testing.T) {
	for _, c := range []struct{ voters, observers int }{{1, 0}, {1, 1}, {2, 0}, {3, 0}, {3, 2}} {
		l := newLayout(t, c.voters, c.observers)
		l.dir = filepath.Join(l.dir, "odd \\ name: # ü=€ 🦓")
		if err := l.write(); err != nil {
			t.Fatal(err)
		}
		ports := map[int]bool{}
		for id := 1; id <= l.size(); id++ {
			got, err := conf.Load(conf.Options{File: l.config(id)})
			if err != nil {
				t.Fatal(err)
			}
			// An ensemble with one or two voters causes a warning.
			if warnings := got.Warnings(); len(warnings) > 0 && (l.standalone() || c.voters > 2) {
				t.Errorf("%+v, server %d: %v", c, id, warnings)
			}
			if got.DataDir != l.data(id) || got.Quorum.ServerID != proto.ServerID(id) || got.Client.Addr.String() != l.address(id) {
				t.Errorf("%+v, server %d: dataDir %q, id %d, port %v", c, id, got.DataDir, got.Quorum.ServerID, got.Client.Addr)
			}
			if got.Distributed() == l.standalone() || got.Quorum.Observer != (id > c.voters) {
				t.Errorf("%+v, server %d: distributed %v, observer %v", c, id, got.Distributed(), got.Quorum.Observer)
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
		if err != nil || *before != *l {
			t.Errorf("%+v: found again as %+v, %v", *l, before, err)
		}
	}
}

func TestLayoutOfAnEarlierRun(t *testing.T) {
	l := newLayout(t, 3, 1)
	given := ""
	o := Options{Servers: 3, BasePort: l.base, Given: func(flag string) bool { return flag == given }}
	got, err := o.createLayout(l.dir)
	if err != nil || got.voters != 3 || got.observers != 0 || got.base != l.base {
		t.Errorf("the first: %+v, %v", got, err)
	}
	if err := l.write(); err != nil {
		t.Fatal(err)
	}
	o.BasePort = 0
	if got, err = o.createLayout(l.dir); err != nil || *got != *l {
		t.Errorf("the next: %+v, %v", got, err)
	}
	given = "observers"
	if got, err = o.createLayout(l.dir); err != nil || got.size() != 3 || got.base != l.base {
		t.Errorf("without observers: %+v, %v", got, err)
	}
	o.Servers, given = 5, "servers"
	if got, err = o.createLayout(l.dir); err == nil || exit.Code(err) != exit.Invalid {
		t.Errorf("5 servers for 3: %+v, %v", got, err)
	}
	given = ""
	taken, err := net.Listen("tcp", l.address(2))
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	if got, err = o.createLayout(l.dir); err != nil || got.base == l.base || got.voters != 3 {
		t.Errorf("with a port taken: %+v, %v", got, err)
	}
	if err := os.WriteFile(l.config(1), []byte("tickTime=often\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if got, err = o.createLayout(l.dir); err == nil || exit.Code(err) != exit.DataDir || !strings.Contains(err.Error(), "tickTime") {
		t.Errorf("unreadable: %+v, %v", got, err)
	}
}

func TestDescribe(t *testing.T) {
	for want, l := range map[string]layout{
		"One server": {voters: 1},
		"An ensemble of 3 servers (of which 1 may be lost)":                 {voters: 3},
		"An ensemble of 4 servers and 2 observers (of which 1 may be lost)": {voters: 4, observers: 2},
	} {
		if got := l.describe(); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestLayoutWithAdminServers(t *testing.T) {
	for _, voters := range []int{1, 3} {
		for _, tls := range []bool{false, true} {
			l := &layout{dir: t.TempDir(), voters: voters, base: 20000, admin: true, tls: tls}
			if err := l.write(); err != nil {
				t.Fatal(err)
			}
			c, err := conf.Load(conf.Options{File: l.config(voters)})
			if err != nil {
				t.Fatal(err)
			}
			last := l.base + l.portCount() - 1
			if a := c.Admin; !a.Enabled || a.Addr.Host != loopback || a.Addr.Port != last || a.ForceHTTPS != tls {
				t.Errorf("%+v: %+v", l, a)
			}
			if c.Etcd.Addr.Port != last-voters {
				t.Errorf("%+v: etcd API on %v", l, c.Etcd.Addr)
			}
		}
	}
}

func TestLayoutKeepsCertificates(t *testing.T) {
	l := &layout{dir: t.TempDir(), voters: 3, base: 20000, tls: true}
	if err := l.write(); err != nil {
		t.Fatal(err)
	}
	next, err := previousLayout(l.dir)
	if err != nil || !next.tls || next.base != l.base || !next.hasCerts() {
		t.Fatalf("the next run would not keep TLS, ports and certificates: %+v, %v", next, err)
	}
	next.observers++
	if next.hasCerts() {
		t.Error("a new observer would get no certificate")
	}
}
