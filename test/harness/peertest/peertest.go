// Package peertest starts the servers, clients and networks that the tests in interop use: Apache
// ZooKeeper, etcd and zebu, alone and as ensembles.
package peertest

import (
	"context"
	"flag"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"zebu/test/harness/need"
	"zebu/test/harness/peers"
)

// exitFuncs are called after all tests of the package.
var exitFuncs struct {
	sync.Mutex
	list []func()
}

// AtExit makes RunTests call f after all tests of the package.
func AtExit(f func()) {
	exitFuncs.Lock()
	defer exitFuncs.Unlock()
	exitFuncs.list = append(exitFuncs.list, f)
}

// RunTests runs the tests of a package and returns the exit code. Each package with tests that
// start servers calls it in TestMain.
func RunTests(m *testing.M) int {
	flag.Parse()
	if f := flag.Lookup("test.parallel"); f.Value.String() == f.DefValue {
		_ = f.Value.Set("4") // these tests spend most of their time waiting
	}
	code := m.Run()
	peers.RemoveBuild()
	for _, f := range exitFuncs.list {
		f()
	}
	return code
}

// Apache39 returns ZooKeeper 3.9.
func Apache39(t *testing.T) *peers.Java {
	t.Helper()
	m, err := peers.Apache39(t.Context())
	RequirePeer(t, err)
	return m
}

// Apache38 returns ZooKeeper 3.8.
func Apache38(t *testing.T) *peers.Java {
	t.Helper()
	m, err := peers.Apache38()
	RequirePeer(t, err)
	return m
}

// Zebu returns the server under test.
func Zebu(t *testing.T) *peers.Zebu {
	t.Helper()
	need.Unix(t, "signals that stop a server")
	m, err := peers.BuildZebu(context.Background(), os.Getenv("INTEROP_RACE") != "")
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// BothFactories returns ZooKeeper 3.9 and zebu. With INTEROP_ONLY=apache it returns ZooKeeper
// twice, which shows whether a comparison is repeatable.
func BothFactories(t *testing.T) [2]peers.Factory {
	t.Helper()
	ref := Apache39(t)
	if os.Getenv("INTEROP_ONLY") == "apache" {
		return [2]peers.Factory{ref, ref}
	}
	return [2]peers.Factory{ref, Zebu(t)}
}

// StartServer runs a server until the end of the test. If the test fails, it logs the end of the
// server's log.
func StartServer(t *testing.T, m peers.Factory, c peers.Config) *peers.Server {
	t.Helper()
	s, err := peers.Start(t.Context(), m, c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		select {
		case <-s.Done():
		default:
			s.Kill()
		}
		if t.Failed() {
			t.Logf("log of %s in %s ends:\n%s", m.Name(), filepath.Base(c.Dir), s.LogTail(30))
		}
	})
	return s
}

// StopServer stops a server with SIGTERM.
func StopServer(t *testing.T, s *peers.Server) {
	t.Helper()
	if err := s.Stop(); err != nil {
		t.Fatal(err)
	}
}

// SuperDigest is a property that sets the password of the super user to "test".
const SuperDigest = "zookeeper.DigestAuthenticationProvider.superDigest=super:D/InIHSb7yEEbrWz8b9l71RjZJU="

// Properties are the Java system properties that most tests use.
var Properties = []string{
	SuperDigest,
	"zookeeper.extendedTypesEnabled=true",
	"znode.container.checkIntervalMs=500",
}
