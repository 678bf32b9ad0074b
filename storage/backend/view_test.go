package backend

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/proto"
)

// storeOfSizes returns a backend with one change for each size, and the keys of these changes.
func storeOfSizes(t *testing.T, sizes ...int) (*Shared, [][]byte) {
	t.Helper()
	back, err := Open(t.TempDir(), nil)
	require.NoError(t, err)
	shared := &Shared{Backend: back}
	t.Cleanup(func() { shared.Close() })
	s, err := mvcc.Open(shared, mvcc.Options{})
	require.NoError(t, err)
	var keys [][]byte
	for i, size := range sizes {
		put := &pb.PutRequest{Key: fmt.Append(nil, i), Value: bytes.Repeat([]byte("v"), size)}
		require.NoError(t, apply(s, proto.Zxid(i+1), put))
		keys = append(keys, changeID{main: uint64(i + 2)}.appendKey(nil))
	}
	require.NoError(t, shared.Commit(s.TakeBatch()))
	return shared, keys
}

func TestGetManyAgreesWithGet(t *testing.T) {
	shared, keys := storeOfSizes(t, 10, 1500, 1_000_000, 2000, 0, 100_000)
	keys = append(keys, changeID{main: 99}.appendKey(nil), mvcc.MetaKey())
	plain, v := shared.Backend.View(), shared.View()
	defer plain.Close()
	defer v.Close()
	for _, keys := range [][][]byte{keys[1:4], keys, keys} { // none, some and most are cached
		got := make([][]byte, len(keys))
		err := v.GetMany(keys, func(i int, value []byte) error {
			got[i] = append(got[i], value...)
			return nil
		})
		require.NoError(t, err)
		for i, key := range keys {
			var want []byte
			_, err := plain.Get(key, func(value []byte) error {
				want = bytes.Clone(value)
				return nil
			})
			if err != nil || !bytes.Equal(got[i], want) {
				t.Errorf("%q: got %d bytes, want %d (%v)", key, len(got[i]), len(want), err)
			}
		}
	}
}

func TestGetManyVerifiesValues(t *testing.T) {
	shared, keys := storeOfSizes(t, 1500, 1500)
	f, err := os.OpenFile(shared.segments.path(1), os.O_WRONLY, 0)
	require.NoError(t, err)
	defer f.Close()
	_, err = f.WriteAt([]byte("x"), 2000)
	require.NoError(t, err)
	v := shared.View()
	defer v.Close()
	err = v.GetMany(keys, func(i int, _ []byte) error {
		assert.NotEqual(t, 1, i, "got the damaged value")
		return nil
	})
	if !errors.Is(err, mvcc.ErrDamaged) {
		t.Errorf("got %v, want ErrDamaged", err)
	}
}
