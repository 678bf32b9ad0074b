package etcd

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/test/harness/peertest"
)

// TestEtcdPrograms checks that the tests use the version of etcd with which zebu is compatible.
func TestEtcdPrograms(t *testing.T) {
	for _, s := range []peertest.EtcdTool{peertest.Etcdctl(t, freeAddress(t)), peertest.Etcdutl(t)} {
		out, stderr, ok := s.Run(t.Context(), "version")
		assert.True(t, ok, "%s, stderr: %s", s.Path, stderr)
		assert.Contains(t, out, "version: 3.6.16", "%s, stderr: %s", s.Path, stderr)
	}
	out, stderr, ok := peertest.Etcdctl(t, freeAddress(t)).Run(t.Context(), "--command-timeout=1s", "--dial-timeout=1s", "get", "a")
	assert.False(t, ok)
	assert.Empty(t, out)
	assert.NotEmpty(t, stderr)
}
