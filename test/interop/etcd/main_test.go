package etcd

import (
	"context"
	"os"
	"testing"

	"zebu/test/harness/level"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

func TestMain(m *testing.M) {
	level.PackageNeedsAll()
	// The first build uses all processors for minutes, so it must not run beside tests.
	for _, program := range []string{"etcd", "etcdctl", "etcdutl"} {
		_, _ = peers.Etcd(context.Background(), program) // the tests that need it report the error
	}
	_, _ = peers.Etcd35(context.Background())
	os.Exit(peertest.RunTests(m))
}
