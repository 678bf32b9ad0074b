//go:build unix

package process

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/security/audit"
)

func TestAuditLinesSurviveAnEmptiedOutput(t *testing.T) {
	for _, c := range []struct {
		property string
		mode     int
		copies   int
		warns    bool
	}{
		{"zookeeper.log.dir", os.O_TRUNC, 2, false},
		{"kafka.logs.dir", os.O_TRUNC, 2, false},
		{"other", os.O_TRUNC, 0, true},
		{"zookeeper.log.dir", os.O_APPEND, 0, false},
	} {
		dir := t.TempDir()
		cfg, err := conf.Load(conf.Options{
			Define: []string{"zookeeper.audit.enable=true", c.property + "=" + dir},
		})
		require.NoError(t, err)
		path := filepath.Join(dir, "out")
		for range 2 {
			out, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|c.mode, 0o600)
			require.NoError(t, err)
			encoder, _ := logEncoder("console")
			log := keepAuditLines(newLog(encoder, out, zap.NewAtomicLevelAt(zap.WarnLevel)), cfg, out)
			audit.New(log.Named("audit")).Log(audit.Event{Path: "/payroll"})
			out.Close()
		}
		copied, _ := os.ReadFile(filepath.Join(dir, auditCopyName))
		assert.Equal(t, c.copies, strings.Count(string(copied), "znode=/payroll"),
			"%+v: lines in the copy", c)
		text, _ := os.ReadFile(path)
		if got := string(text); !strings.Contains(got, "/payroll") || strings.Contains(got, "WARN") != c.warns {
			t.Errorf("%+v: got the output %q, want /payroll, and a warning: %t", c, got, c.warns)
		}
	}
}
