// Package zktest has what the tests of package server and of its parts share, above all a client
// that sends and receives single frames.
package zktest

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest"
	"go.uber.org/zap/zaptest/observer"

	"zebu/conf"
)

// Timeout is how long a test waits for an expected event.
const Timeout = 30 * time.Second

// LongSession is a session timeout in milliseconds. Raw clients send no pings, so their sessions
// must be longer than a test, and than its longest wait.
const LongSession = 120_000

// Config returns a configuration with a temporary directory and a free port.
func Config(t *testing.T) *conf.Config {
	t.Helper()
	c := conf.Default()
	c.DataDir = t.TempDir()
	c.DataLogDir = c.DataDir
	c.Client.Addr = conf.Address("127.0.0.1", 0)
	c.Log.PreAlloc = 1 << 20
	c.TickTime = 200
	c.Session.MinTimeout, c.Session.MaxTimeout = 400, LongSession
	c.Tree.ExtendedTypes = true
	c.FourLetterWords = []string{"*"}
	return c
}

// Observed returns a logger that writes to the test's output. logs receives its warnings and
// errors.
func Observed(t *testing.T) (*zap.Logger, *observer.ObservedLogs) {
	kept, logs := observer.New(zap.WarnLevel)
	return zaptest.NewLogger(t, zaptest.WrapOptions(zap.WrapCore(func(c zapcore.Core) zapcore.Core {
		return zapcore.NewTee(c, kept)
	}))), logs
}

// Gate blocks its callers while it is closed.
type Gate struct {
	closed  atomic.Pointer[chan struct{}]
	Waiting atomic.Int64 // the number of blocked callers
}

// Pass waits while the gate is closed.
func (g *Gate) Pass() {
	if c := g.closed.Load(); c != nil {
		g.Waiting.Add(1)
		defer g.Waiting.Add(-1)
		<-*c
	}
}

// Close closes the gate until open is called or the test ends.
func (g *Gate) Close(t *testing.T) (open func()) {
	c := make(chan struct{})
	g.closed.Store(&c)
	open = sync.OnceFunc(func() { close(c) })
	t.Cleanup(open)
	return open
}

// Run calls the method Run of a server in a goroutine. stop ends it and returns its error. The end
// of the test does that too.
func Run(t testing.TB, run func(context.Context) error) (stop func() error) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- run(ctx) }()
	stop = sync.OnceValue(func() error {
		cancel()
		return <-done
	})
	t.Cleanup(func() {
		if err := stop(); err != nil {
			t.Error(err)
		}
	})
	return stop
}

// AssertReleased fails the test unless all budgets of a server that has stopped are back at zero. A
// leak would otherwise show only after weeks.
func AssertReleased(t testing.TB, inUse map[string]int64) {
	t.Helper()
	for name, n := range inUse {
		if n != 0 {
			t.Errorf("leak: the budget %q is at %d after the server has stopped", name, n)
		}
	}
}
