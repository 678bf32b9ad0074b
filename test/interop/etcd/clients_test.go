package etcd

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// TestJetcd runs etcd's Java client on an ensemble whose leader is killed. Keys, transactions and
// elections must work before and after that. A watch, a lease with keep-alive, a lock, and a client
// that waits for the lock must survive it. The results must be the same as with etcd.
func TestJetcd(t *testing.T) {
	t.Parallel()
	jars, err := peers.JetcdJars(t.Context())
	peertest.RequirePeer(t, err)
	classPath := peertest.CompileJava(t, "Jetcd.java", peers.ClassPath(jars))
	program := func(endpoints ...string) peertest.Driver {
		cmd := exec.Command("java", "-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp",
			classPath, "Jetcd")
		cmd.Args = append(cmd.Args, endpoints...)
		return peertest.StartProcess(t, cmd)
	}
	e := withEtcd(peertest.NewEnsemble(t, "zebu", "zebu", "zebu"))
	e.Start(1, 2, 3)
	compareClientOutput(t, e, program)
}

// TestAetcd does the same with a Python client. This client does not repeat requests or resume
// watches itself, so the test's program does.
func TestAetcd(t *testing.T) {
	t.Parallel()
	python := peertest.PythonWith(t, "aetcd", "aetcd")
	program := func(endpoints ...string) peertest.Driver {
		return peertest.StartProcess(t, exec.Command(python, append([]string{"etcdclient.py"}, endpoints...)...))
	}
	e := withEtcd(peertest.NewEnsemble(t, "zebu", "zebu", "zebu"))
	e.Start(1, 2, 3)
	compareClientOutput(t, e, program)
}

// compareClientOutput runs a client program in two parts, on zebu and on etcd. It kills zebu's
// leader between the parts. The output must be the same.
func compareClientOutput(t *testing.T, e *peertest.Ensemble, program func(endpoints ...string) peertest.Driver) {
	t.Helper()
	reference := launchEtcd(t, filepath.Join(t.TempDir(), "etcd"), "http")
	awaitEtcd(t, peertest.Etcdctl(t, reference))
	etcd := program("http://" + reference)
	var endpoints []string
	for _, m := range e.Members {
		endpoints = append(endpoints, fmt.Sprintf("http://127.0.0.1:%d", m.EtcdPort))
	}
	zebu := program(endpoints...)
	for _, part := range []string{"before", "after"} {
		if part == "after" {
			e.Kill(e.Leader())
		}
		var want string
		var etcdErr error
		var wg sync.WaitGroup
		wg.Go(func() { want, etcdErr = etcd.Do(part) })
		got, err := zebu.Do(part)
		wg.Wait()
		if err = errors.Join(etcdErr, err); err != nil || got != want || strings.HasPrefix(want, "FAIL") {
			t.Fatalf("%s: want the same output, and no FAIL: %v\n-- etcd:\n%s\n-- zebu:\n%s",
				part, err, want, got)
		}
		t.Log(got)
	}
}
