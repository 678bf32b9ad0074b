package etcdmember

import (
	"fmt"
	"path/filepath"
	"strings"

	"go.uber.org/zap"

	"zebu/storage/etcddir"
)

// etcd's files are kept, because they are the way back. This file names them in messages.

// v2Summary describes the keys of the v2 API in etcd's files.
type v2Summary struct {
	Count    int      `json:"count"`
	Examples []string `json:"examples,omitempty"`
}

const maxV2Examples = 5

// etcdPath names the directories with etcd's data, for messages.
func (m *Member) etcdPath() string { return strings.Join(m.etcdDirs(), " and ") }

func (m *Member) etcdDirs() []string {
	member := m.memberPath()
	wal := m.flags.WALDir
	relative, err := filepath.Rel(member, wal)
	isInside := err == nil && filepath.IsLocal(relative)
	if wal == "" || isInside {
		return []string{member}
	}
	return []string{member, wal}
}

// reportV2Keys warns about keys that no import takes. It reads etcd's log only if the state does
// not have the result yet, and reports whether it has added the result. old may be nil.
func (m *Member) reportV2Keys(old *etcddir.Dir) (searched bool) {
	if old == nil {
		return false
	}
	if m.state.V2 == nil {
		keys, err := old.V2Keys()
		if err != nil {
			m.log.Warn("cannot check whether etcd's files have keys of the v2 API", zap.Error(err))
			return false
		}
		m.state.V2 = &v2Summary{len(keys), keys[:min(len(keys), maxV2Examples)]}
		searched = true
	}
	if v2 := m.state.V2; v2.Count > 0 {
		m.warnOfLoss("keys of the v2 API are left behind in "+m.etcdPath()+": zebu has no v2 "+
			"API. If an application needs them, start etcd 3.5 or older on a copy of these "+
			"files, and migrate the application and its keys to the v3 API",
			zap.Int("keys", v2.Count), zap.Strings("examples", v2.Examples))
	}
	return searched
}

// warnOfLoss logs a warning, or an error if the log has no warnings. Nothing else tells the user.
func (m *Member) warnOfLoss(message string, fields ...zap.Field) {
	level := zap.WarnLevel
	if !m.log.Core().Enabled(level) {
		level = zap.ErrorLevel
	}
	m.log.WithOptions(zap.AddCallerSkip(1)).Log(level, message, fields...)
}

// RemovedError returns [ErrRemoved] with the step to join again.
func (m *Member) RemovedError() error {
	return fmt.Errorf("%w: to join again, run '%s', and start the member with the same flags",
		ErrRemoved, m.rejoinCommand())
}
