package peertest

import (
	"hash/crc32"
	"os"
	"path/filepath"
	"testing"

	"zebu/test/harness/peers"
)

// commitsEarly chooses early commit for three of four tests, by their names, so that a failure can
// be repeated. Members on a real network use it by default, but those on loopback do not.
func commitsEarly(t *testing.T) bool {
	return crc32.ChecksumIEEE([]byte(t.Name()))%4 != 0 || os.Getenv("ZEBU_EARLY_COMMIT") == "true"
}

// NewEtcdCluster is [peers.NewEtcdCluster] for a test. As in an [Ensemble], zebu members commit
// early in three of four tests.
func NewEtcdCluster(t *testing.T, dir, scheme string, n int) []*peers.EtcdMember {
	t.Helper()
	members, err := peers.NewEtcdCluster(dir, scheme, n)
	if err != nil {
		t.Fatal(err)
	}
	if n == 1 || !commitsEarly(t) {
		return members
	}
	file := filepath.Join(t.TempDir(), "zoo.cfg")
	if err := os.WriteFile(file, []byte(peers.EarlyCommitLine(true)), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, m := range members {
		m.ZooCfg = file
	}
	return members
}
