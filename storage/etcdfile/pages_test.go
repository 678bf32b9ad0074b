package etcdfile

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"
)

// openBuilt builds a database with one bucket, and opens it with bbolt.
func openBuilt(t *testing.T, keys, values [][]byte) *bbolt.DB {
	var nodes bytes.Buffer
	pages := &pageWriter{out: &nodes, next: metaPages}
	top, bucket := pages.newTree(), pages.newTree()
	for i := range keys {
		require.NoError(t, bucket.put(keys[i], values[i]))
	}
	require.NoError(t, top.putBucket(bucketKey, bucket))
	root, err := top.finish()
	require.NoError(t, err)
	path := filepath.Join(t.TempDir(), "db")
	file := append(layout{root, pages.next}.encode(), nodes.Bytes()...)
	require.NoError(t, os.WriteFile(path, file, 0o600))
	db, err := bbolt.Open(path, 0, &bbolt.Options{NoSync: true, NoGrowSync: true})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, db.Close()) })
	return db
}

func checkRecords(t *testing.T, db *bbolt.DB, keys, values [][]byte) {
	require.NoError(t, db.View(func(tx *bbolt.Tx) error {
		for err := range tx.Check() {
			assert.NoError(t, err)
		}
		b := tx.Bucket(bucketKey)
		require.Equal(t, len(keys), b.Stats().KeyN, "records")
		for i, key := range keys {
			require.Equal(t, string(values[i]), string(b.Get(key)), "record %d", i)
		}
		return nil
	}))
}

// TestBboltChangesTrees lets bbolt check, read and change trees of many shapes. Long keys make them
// deep.
func TestBboltChangesTrees(t *testing.T) {
	type shape struct{ records, keyLen, maxValue int }
	shapes := []shape{{5000, 17, 3000}, {5000, 8, 1}, {9, 17, 1 << 19}, {9, bbolt.MaxKeySize, 9}}
	for records := range 30 {
		shapes = append(shapes, shape{records, 5000, 100})
	}
	for _, s := range shapes {
		t.Run(fmt.Sprint(s), func(t *testing.T) {
			random := rand.New(rand.NewPCG(1, 1))
			var keys, values [][]byte
			for i := range s.records {
				keys = append(keys, fmt.Appendf(nil, "%0*d", s.keyLen, i))
				values = append(values, bytes.Repeat([]byte{byte(i)}, random.IntN(s.maxValue)))
			}
			db := openBuilt(t, keys, values)
			checkRecords(t, db, keys, values)
			for len(keys) > 1 {
				left := len(keys) * 2 / 3
				require.NoError(t, db.Update(func(tx *bbolt.Tx) error {
					for _, key := range keys[left:] {
						require.NoError(t, tx.Bucket(bucketKey).Delete(key))
					}
					values[left/2] = []byte("changed")
					return tx.Bucket(bucketKey).Put(keys[left/2], values[left/2])
				}))
				keys = keys[:left]
				checkRecords(t, db, keys, values)
			}
		})
	}
}

// TestTreesAreDense checks the size of the file and of the memory, and that a tree could end after
// each record without a node that is too small.
func TestTreesAreDense(t *testing.T) {
	const records, size = 20_000, 1570
	pages := &pageWriter{}
	bucket, value := pages.newTree(), make([]byte, size)
	for i := range int64(records) {
		require.NoError(t, bucket.put(encodeRevision(i), value))
		for level := bucket; level.parent != nil; level = level.parent {
			require.GreaterOrEqual(t, len(level.elements), 2)
			require.Less(t, len(level.data), 2*nodeBytes)
		}
	}
	assert.InEpsilon(t, records*size, pages.next*pageSize, 0.1, "bytes of the file")
}

func TestKeysOutOfOrder(t *testing.T) {
	bucket := (&pageWriter{}).newTree()
	require.NoError(t, bucket.put([]byte("b"), []byte("a")))
	for _, key := range []string{"", "a", "b"} {
		assert.ErrorContains(t, bucket.put([]byte(key), nil), "out of order", "%q", key)
	}
}
