package dump

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestSnapshotSummary(t *testing.T) {
	file := filepath.Join(goldenDir, "snapshot.18")
	out, err := summary(file, "/", 1)
	if err != nil || !strings.HasPrefix(out, " /\n   children: 13\n   data: 315\n-- /app\n--   children: 3\n--   data: ") {
		t.Errorf("%v\n%s", err, out)
	}
	if _, err := summary(file, "/none", 0); err == nil || !strings.Contains(err.Error(), "node /none does not exist") {
		t.Error(err)
	}
}

func TestSnapshotCompare(t *testing.T) {
	old, now := filepath.Join(goldenDir, "snapshot.0"), filepath.Join(goldenDir, "snapshot.18")
	for _, tt := range []struct{ left, right, want, not string }{
		{old, now, "/: nodes +10, bytes +", "/zookeeper/quota:"},
		{old, now, "\n/app: only in the right one, nodes 4, bytes ", "/zookeeper/quota:"},
		{now, old, "\n/app: only in the left one, nodes 4, bytes ", "/zookeeper/quota:"},
	} {
		out, err := compare(tt.left, tt.right, 0, 0)
		if err != nil || !strings.Contains(out, tt.want) || strings.Contains(out, tt.not) {
			t.Errorf("%v\n%s", err, out)
		}
	}
	out, err := compare(old, now, 1000, 5)
	if err != nil || strings.Count(out, "\n") != 1 || !strings.HasPrefix(out, "/: ") {
		t.Errorf("%v\n%s", err, out)
	}
	if out, err := compare(now, now, 0, 0); err != nil || out != "" {
		t.Errorf("%v\n%s", err, out)
	}
}
