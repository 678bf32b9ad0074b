package dump

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSnapshotSummary(t *testing.T) {
	file := filepath.Join(goldenDir, "snapshot.18")
	out, err := summary(file, "/", 1)
	assert.NoError(t, err, out)
	assert.Regexp(t, `^ /\n   children: 13\n   data: 315\n-- /app\n--   children: 3\n--   data: `,
		out)
	_, err = summary(file, "/none", 0)
	assert.ErrorContains(t, err, "node /none does not exist")
}

func TestSnapshotCompare(t *testing.T) {
	old, now := filepath.Join(goldenDir, "snapshot.0"), filepath.Join(goldenDir, "snapshot.18")
	for _, tt := range []struct{ left, right, want, not string }{
		{old, now, "/: nodes +10, bytes +", "/zookeeper/quota:"},
		{old, now, "\n/app: only in the right one, nodes 4, bytes ", "/zookeeper/quota:"},
		{now, old, "\n/app: only in the left one, nodes 4, bytes ", "/zookeeper/quota:"},
	} {
		out, err := compare(tt.left, tt.right, 0, 0)
		require.NoError(t, err)
		assert.Contains(t, out, tt.want)
		assert.NotContains(t, out, tt.not)
	}
	out, err := compare(old, now, 1000, 5)
	require.NoError(t, err)
	assert.Equal(t, 1, strings.Count(out, "\n"))
	assert.Regexp(t, "^/: ", out)
	out, err = compare(now, now, 0, 0)
	require.NoError(t, err)
	assert.Empty(t, out)
}
