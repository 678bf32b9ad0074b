package daemon

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"zebu/test/harness/freeport"
	"zebu/test/harness/zoocfg"
)

// start runs a daemon until stop is called or the test ends.
func start(t *testing.T, o Options) (stop func()) {
	t.Helper()
	d, err := Open(o)
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		assert.NoError(t, d.Run(ctx))
	})
	t.Cleanup(running.Wait)
	return func() {
		cancel()
		running.Wait()
	}
}

// TestTakenHTTPPorts checks that a server serves clients even if its HTTP ports are in use.
func TestTakenHTTPPorts(t *testing.T) {
	adminPort, metricsPort := takenPort(t), takenPort(t)
	base, err := freeport.NextRange(2)
	require.NoError(t, err)
	for name, lines := range map[string]string{
		"standalone": "",
		"member":     fmt.Sprintf("initLimit=10\nsyncLimit=5\nstandaloneEnabled=false\nserver.1=127.0.0.1:%d:%d\n", base, base+1),
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			text := fmt.Sprintf("dataDir=%s\nclientPort=0\nclientPortAddress=127.0.0.1\nadmin.serverAddress=127.0.0.1\nadmin.serverPort=%d\n"+
				"metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider\n"+
				"metricsProvider.httpHost=127.0.0.1\nmetricsProvider.httpPort=%d\n", dir, adminPort, metricsPort) + lines
			core, logs := observer.New(zap.WarnLevel)
			var out strings.Builder
			cfg := zoocfg.LoadMember(t, dir, 1, text)
			start(t, Options{Config: cfg, Log: zap.New(core), Out: &out})
			require.Contains(t, out.String(), "Serving ZooKeeper clients")
			for _, setting := range []string{"admin.serverPort", "metricsProvider.httpPort"} {
				if logs.Filter(func(e observer.LoggedEntry) bool { return strings.Contains(fmt.Sprint(e.ContextMap()), setting) }).Len() != 1 {
					t.Errorf("no warning names %s: %v", setting, logs.All())
				}
			}
		})
	}
}

// takenPort returns a port that stays in use until the test ends.
func takenPort(t *testing.T) int {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	return l.Addr().(*net.TCPAddr).Port
}

func TestStopDoesNotWaitForStalledServer(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	hang := func() error { <-t.Context().Done(); return nil }
	assert.ErrorIs(t, awaitStop(ctx, hang, func() bool { return true }), errStopHangs)
}
