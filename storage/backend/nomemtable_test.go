package backend

import (
	"bytes"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/mvcc"
	"zebu/storage/backend/internal/badgerfiles"
)

// blockMemTable takes the name of the n-th memtable from now, so that Badger cannot create it.
func blockMemTable(t *testing.T, b *Backend, n int) {
	t.Helper()
	require.NoError(t, os.Symlink("missing/log", badgerfiles.LogPath(b.dir, b.logID+n)))
}

func TestReadsWithoutMemTable(t *testing.T) {
	b, s := mustOpen(t, memoryDir(t), smallMemTable)
	defer mustClose(t, b)
	require.NoError(t, b.Commit(put(t, s, "k", nil)))
	v := b.View()
	defer v.Close()
	blockMemTable(t, b, 1)
	if err := b.flush(); err == nil {
		t.Fatal("got no error, want that of the memtable")
	}
	_, getErr := v.Get([]byte("l"), nil)
	_, metaErr := mvcc.ReadMeta(v)
	for name, err := range map[string]error{
		"get":    getErr,
		"meta":   metaErr,
		"scan":   v.Scan([]byte("a"), []byte("b"), nil),
		"verify": b.verify(0, 0),
	} {
		assert.ErrorIs(t, err, badgerfiles.ErrNoMemTable, name)
	}
}

func TestImportWithoutMemTable(t *testing.T) {
	for name, blocked := range map[string]int{"while clearing": 1, "while writing": 2} {
		t.Run(name, func(t *testing.T) {
			b, _, allow := storeBeforeMerge(t, 40)
			defer mustClose(t, b)
			allow()
			var image bytes.Buffer
			v := b.View()
			err := mvcc.WriteImage(&image, v)
			v.Close()
			require.NoError(t, err)
			blockMemTable(t, b, blocked)
			if _, err := b.Import(&image); err == nil || b.failed() == nil {
				t.Errorf("got %v and the failure %v, want two errors", err, b.failed())
			}
		})
	}
}
