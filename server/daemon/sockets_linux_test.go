package daemon

import (
	"context"
	"crypto/rand"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"zebu/internal/sys/localsocket"
	"zebu/test/harness/wait"
)

func TestSocketWaitsForItsNameAndFollowsItsPort(t *testing.T) {
	t.Parallel()
	first, second := "@zebu-test/"+rand.Text(), "@zebu-test/"+rand.Text()
	isOpen := func(name string) bool {
		c, err := localsocket.Dial(t.Context(), name, os.Geteuid())
		return err == nil && c.Close() == nil
	}
	var name atomic.Pointer[string]
	name.Store(&first)
	core, logs := observer.New(zap.WarnLevel)
	s := &localSockets{
		log:   zap.New(core),
		http:  &http.Server{},
		names: func() []string { return []string{*name.Load()} },
		open:  map[string]net.Listener{},
	}
	other, err := localsocket.Listen(first)
	require.NoError(t, err)
	s.update()
	s.update()
	assert.Equal(t, 1, logs.FilterMessage(socketFailed).Len(), "warnings")
	require.NoError(t, other.Close())

	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { s.run(ctx) })
	wait.Until(t, "the first socket", func() bool { return isOpen(first) })
	name.Store(&second)
	wait.Until(t, "only the second socket", func() bool { return isOpen(second) && !isOpen(first) })
	stop()
	running.Wait()
	assert.False(t, isOpen(second), "open after the stop")
}
