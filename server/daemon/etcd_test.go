package daemon

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/test/harness/zoocfg"
)

// Both APIs must share these parts. Without one, the etcd API would serve, but lack its feature.
func TestGatewayHasThePartsOfItsServer(t *testing.T) {
	dir := t.TempDir()
	text := fmt.Sprintf("dataDir=%s\nclientPort=0\nclientPortAddress=127.0.0.1\n"+
		"etcd.clientPort=0\netcd.clientPortAddress=127.0.0.1\nadmin.enableServer=false\n"+
		"forceSync=no\npreAllocSize=64\nzebu.admin.hostNames=zk1.example.com\n", dir)
	d, err := Open(Options{Config: zoocfg.LoadMember(t, dir, 1, text), Log: zap.NewNop()})
	require.NoError(t, err)
	done := make(chan error)
	go func() { done <- d.Run(t.Context()) }()
	t.Cleanup(func() { <-done })

	g := d.etcd.gateway
	assert.Same(t, d.server.Limits(), g.Limits, "the rate limits")
	assert.Same(t, d.server.Admission(), g.Admission, "the admission scheduler")
	assert.Same(t, d.server.Traffic(), g.Traffic, "the traffic recorder")
	assert.Contains(t, g.HostNames, "zk1.example.com")
}
