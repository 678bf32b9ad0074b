package backend

import (
	"bytes"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"golang.org/x/sys/unix"
)

func TestGetManyReadsValuesThatThePageCacheLacks(t *testing.T) {
	sizes := []int{20_000, 1500, 100_000}
	shared, keys := storeOfSizes(t, sizes...)
	f, err := os.Open(shared.segments.path(1))
	require.NoError(t, err)
	defer f.Close()
	v := shared.Backend.View()
	defer v.Close()
	for _, from := range []int64{0, 8192} { // the second one is within the first value
		for n := 1; n <= len(keys); n++ {
			require.NoError(t, unix.Fadvise(int(f.Fd()), from, 0, unix.FADV_DONTNEED))
			got := make([]int, n)
			require.NoError(t, v.GetMany(keys[:n], func(i int, value []byte) error {
				var kv mvccpb.KeyValue
				err := kv.Unmarshal(value)
				got[i] += bytes.Count(kv.Value, []byte("v"))
				return err
			}))
			require.Equal(t, sizes[:n], got, "without the pages from %d on", from)
		}
	}
}
