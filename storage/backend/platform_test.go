package backend

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/mvcc"
)

// A 32-bit build would lose all keys. Its refusal must not look like corruption, after which a
// member replaces its files.
func Test32BitBuildRefusesToOpen(t *testing.T) {
	defer func(before int) { intSize = before }(intSize)
	intSize = 32
	dir := filepath.Join(t.TempDir(), "etcd")
	_, openErr := Open(dir, nil)
	for _, err := range []error{openErr, Check(dir)} {
		require.ErrorContains(t, err, "use a 64-bit build")
		require.ErrorIs(t, err, errors.ErrUnsupported)
		require.NotErrorIs(t, err, mvcc.ErrDamaged)
	}
	assert.NoDirExists(t, dir)
}
