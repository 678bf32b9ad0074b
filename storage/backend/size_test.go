package backend

import (
	"encoding/binary"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"zebu/mvcc"
)

// BenchmarkLargeStore measures the storage alone, with 400,000 changes of 1.5 kB.
func BenchmarkLargeStore(b *testing.B) {
	const changes = 400_000
	key := func(i int) []byte {
		return append(binary.BigEndian.AppendUint64([]byte{'k'}, uint64(i+2)), "_\x00\x00\x00\x00\x00\x00\x00\x00"...)
	}
	dir := b.TempDir()
	value, err := (&mvccpb.KeyValue{Key: make([]byte, 40), Value: make([]byte, 1500)}).Marshal()
	require.NoError(b, err)
	back, err := Open(dir, nil)
	require.NoError(b, err)
	defer func() { require.NoError(b, back.Close()) }()
	im := mvcc.NewImporter(back.Commit)
	for i := range changes {
		require.NoError(b, im.Change(key(i)[1:], value))
	}
	require.NoError(b, im.Finish(mvcc.Meta{Revision: changes + 1, Scheduled: -1, Finished: -1}))
	b.Run("get", func(b *testing.B) {
		view := back.View()
		defer view.Close()
		b.ReportAllocs()
		for b.Loop() {
			_, err := view.Get(key(rand.IntN(changes)), func([]byte) error { return nil })
			require.NoError(b, err)
		}
	})
	b.Run("start", func(b *testing.B) {
		for b.Loop() {
			require.NoError(b, back.Close())
			back, err = Open(dir, nil)
			require.NoError(b, err)
			view := back.View()
			ignore := func([]byte, mvcc.Outline) error { return nil }
			require.NoError(b, view.ScanOutlines([]byte{'k'}, []byte{'l'}, ignore))
			view.Close()
		}
	})
}
