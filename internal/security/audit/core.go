package audit

import "go.uber.org/zap/zapcore"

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
