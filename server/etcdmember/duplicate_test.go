package etcdmember

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/storage/filenames"
)

// The advice for a duplicate cluster loses data, so an error of the file system must not cause it.
func TestReadErrorIsNoDuplicate(t *testing.T) {
	s := newSite(t)
	// Even root cannot read a directory as a file.
	require.NoError(t, os.MkdirAll(filepath.Join(filenames.MemberDir(s.dir), duplicateFile), 0o700))
	_, err := s.open()
	assert.NotErrorIs(t, err, ErrDuplicate)
	assert.ErrorAs(t, err, new(*fs.PathError))
}
