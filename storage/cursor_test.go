package storage

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/proto"
)

func requireRead(t *testing.T, c *Cursor, through proto.Zxid, wantErr error, want ...proto.Zxid) {
	t.Helper()
	var got []proto.Zxid
	err := c.Read(through, func(txn []byte) error {
		var hdr proto.TxnHeader
		d := proto.NewDecoder(txn)
		hdr.Decode(&d)
		got = append(got, hdr.Zxid)
		return d.Err()
	})
	if !errors.Is(err, wantErr) || !slices.Equal(got, want) {
		t.Fatalf("read up to %v: %v, %v; want %v, %v", through, got, err, want, wantErr)
	}
}

func TestCursorFollowsTheLog(t *testing.T) {
	for _, sizeLimit := range []int64{0, 1} { // one log, and one for each batch
		z, opt := proto.MakeZxid, options(t.TempDir())
		opt.LogSizeLimit = sizeLimit
		s, _, _, _ := restore(t, opt)
		_, err := s.WriteSnapshot(image(0))
		require.NoError(t, err)
		c := s.CursorAfter(0)
		requireRead(t, c, 0, nil)
		for e := proto.Epoch(1); e < 9; e += 2 {
			require.NoError(t, s.Log().Append(batchOf(z(e, 1), z(e, 3), 100_000)))
			requireRead(t, c, z(e, 2), nil, z(e, 1), z(e, 2))
			require.NoError(t, s.Log().Append(batchOf(z(e, 4), z(e, 4), 10)))
			requireRead(t, c, z(e, 4), nil, z(e, 3), z(e, 4))
		}
		requireRead(t, s.CursorAfter(z(3, 3)), z(5, 1), nil, z(3, 4), z(5, 1))
	}
}

func TestCursorFindsGaps(t *testing.T) {
	z, s := proto.MakeZxid, storeWithoutEndOfEpoch(t)
	requireRead(t, s.CursorAfter(z(1, 2)), z(2, 2), ErrGap, z(1, 3))
	requireRead(t, s.CursorAfter(z(1, 2)), z(1, 5), ErrGap, z(1, 3))
	requireRead(t, s.CursorAfter(z(1, 5)), z(2, 2), nil, z(2, 1), z(2, 2))

	// After a purge, nothing shows where epoch 1 has ended.
	_, err := s.WriteSnapshot(image(z(2, 2)))
	err = errors.Join(err, os.Remove(filepath.Join(s.snapDir, snapshotName(0, ""))),
		os.Remove(filepath.Join(s.snapDir, snapshotName(z(1, 5), ""))),
		os.Remove(filepath.Join(s.logDir, logName(z(1, 1)))))
	require.NoError(t, err)
	requireRead(t, s.CursorAfter(z(1, 3)), z(2, 2), ErrGap)
}
