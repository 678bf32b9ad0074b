package zebutest

import (
	"strings"
	"sync"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"zebu/internal/text/terminal"
)

// testLog passes the servers' lines to the log of a test. It drops them once the test has ended,
// because package testing would then panic.
type testLog struct {
	mu sync.Mutex
	t  testing.TB // nil after close
}

// logger returns a logger whose lines begin with the time, the level and name.
func (l *testLog) logger(name string) *zap.Logger {
	c := zap.NewDevelopmentEncoderConfig()
	c.EncodeTime = zapcore.TimeEncoderOfLayout("15:04:05.000")
	core := zapcore.NewCore(zapcore.NewConsoleEncoder(c), zapcore.AddSync(l), zap.InfoLevel)
	return zap.New(core).Named(name)
}

// Write implements [io.Writer].
func (l *testLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.t != nil {
		l.t.Log(strings.TrimSuffix(string(terminal.Printable(line)), "\n"))
	}
	return len(line), nil
}

// fail marks the test as failed. Any goroutine may call it.
func (l *testLog) fail(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.t != nil {
		l.t.Errorf("zebutest: %v", err)
	}
}

func (l *testLog) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.t = nil
}
