package daemon

import (
	"context"
	"fmt"
	"io"
	"runtime/debug"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/test/harness/zoocfg"
)

func TestUnreadEtcdRepliesGetAQuarterOfTheMemoryLimit(t *testing.T) {
	const limit = 1 << 40 // no other test feels it
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(limit))
	dir := t.TempDir()
	cfg := zoocfg.LoadMember(t, dir, 1, fmt.Sprintf(
		"dataDir=%s\nclientPort=0\nclientPortAddress=127.0.0.1\nadmin.enableServer=false\n", dir))
	cfg.Etcd.Addr = conf.Address("127.0.0.1", 0)
	d, err := Open(Options{Config: cfg, Log: zap.NewNop(), Out: io.Discard})
	require.NoError(t, err)
	assert.EqualValues(t, limit/4, d.etcd.gateway.MaxUnread,
		"bytes, int64(limit/4): %d", int64(limit/4))
	stopped, stop := context.WithCancel(t.Context())
	stop()
	assert.NoError(t, d.Run(stopped))
}
