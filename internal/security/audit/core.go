package audit

import (
	"sync/atomic"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// Core is the core of a log that drops lines if it cannot write them in time. Audit lines must not
// be dropped, so [New] uses Lossless instead.
type Core struct {
	zapcore.Core
	Lossless zapcore.Core
}

// auditCore returns the core for the audit lines of a log.
func auditCore(c zapcore.Core) zapcore.Core {
	if both, ok := c.(Core); ok {
		c = both.Lossless
	}
	return allLevels{c}
}

// allLevels writes entries to a core without asking for its level.
type allLevels struct{ zapcore.Core }

// Enabled implements [zapcore.Core].
func (allLevels) Enabled(zapcore.Level) bool { return true }

// Check implements [zapcore.Core].
func (a allLevels) Check(e zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	return checked.AddCore(e, a)
}

// WithCopy returns a logger like l, whose audit lines also go to a file. The file stays open until
// the process ends.
func WithCopy(l *zap.Logger, o FileOptions) (*zap.Logger, error) {
	f := &file{FileOptions: o}
	if err := f.open(); err != nil {
		return nil, err
	}
	return l.WithOptions(zap.WrapCore(func(c zapcore.Core) zapcore.Core {
		return Core{c, &copyingCore{Core: auditCore(c), file: f, log: l}}
	})), nil
}

// copyingCore writes the messages of a core to a file too.
type copyingCore struct {
	zapcore.Core
	file    *file
	log     *zap.Logger
	failing atomic.Bool // the last write to the file has failed
}

// Write implements [zapcore.Core].
func (c *copyingCore) Write(e zapcore.Entry, fields []zapcore.Field) error {
	err := c.file.write(e.Level.CapitalString(), e.Message)
	failedBefore := c.failing.Swap(err != nil)
	if err != nil && !failedBefore {
		c.log.Error("cannot write the audit file; its lines are only in this log meanwhile",
			zap.Error(err))
	}
	return c.Core.Write(e, fields)
}
