package backend

import (
	"bytes"
	"encoding/binary"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
)

// valueOf returns a value that differs for each id.
func valueOf(id changeID, size int) []byte {
	return binary.BigEndian.AppendUint64(make([]byte, size), id.main<<8|id.sub)
}

func isCached(t *testing.T, c *valueCache, id changeID, size int) bool {
	t.Helper()
	value, found := c.get(id)
	if found && !bytes.Equal(value, valueOf(id, size)) {
		t.Fatalf("%v has the wrong value", id)
	}
	return found
}

func TestCacheAdmission(t *testing.T) {
	var c valueCache
	defer c.close()
	for i, step := range []struct {
		id          changeID
		size        int
		alone, want bool
	}{
		{changeID{7, 0}, 10, true, false},
		{changeID{7, 0}, 10, true, true},
		{changeID{7 + missedSlots, 0}, 10, true, false},
		{changeID{7, 1}, 20, false, true},
		{changeID{8, 0}, maxCachedValue, false, false},
	} {
		c.offer(step.id, valueOf(step.id, step.size), step.alone)
		got := isCached(t, &c, step.id, step.size)
		assert.Equal(t, step.want, got, "step %d", i)
	}
}

func TestGetManyCachesWhatIsReadAgain(t *testing.T) {
	shared, keys := storeOfSizes(t, 1500, 1500, 1500, 1500, 1500, 1500, 1500)
	isLarge := false
	cachedBy := func(keys [][]byte) int {
		v, before := shared.View(), len(shared.cache.places)
		defer v.Close()
		if isLarge {
			v.(*viewUser).source.fitsCache = func() bool { return false }
		}
		require.NoError(t, v.GetMany(keys, func(int, []byte) error { return nil }))
		return len(shared.cache.places) - before
	}
	assert.Equal(t, 0, cachedBy(keys[:1]), "the first read of one key")
	assert.Equal(t, 1, cachedBy(keys[:1]), "the second read of one key")
	assert.Equal(t, 2, cachedBy(keys[1:3]), "a range while the cache is small")
	for sub := range uint64(eagerChunks * chunkBytes / maxCachedValue) {
		shared.cache.offer(changeID{99, sub}, make([]byte, maxCachedValue), false)
	}
	assert.Equal(t, 2, cachedBy(keys[5:]), "a range of a store that fits into the cache")
	isLarge = true
	assert.Equal(t, 0, cachedBy(keys[3:]), "the first read of another range")
	assert.Equal(t, 2, cachedBy(keys[3:]), "the second read of that range")
}

// TestCacheLimit fills the cache of a process with little memory, with small and large values.
func TestCacheLimit(t *testing.T) {
	const chunks = 32
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(chunks * chunkBytes * cacheShare))
	for _, size := range []int{0, 5000} {
		var c valueCache
		fit := uint64(chunks * chunkBytes / (size + 8 + entryBytes))
		for main := range fit * 3 / 2 {
			c.offer(changeID{main, 0}, valueOf(changeID{main, 0}, size), false)
		}
		for main := range fit * 3 / 2 {
			cached := isCached(t, &c, changeID{main, 0}, size)
			if (cached && main < fit*4/10) || (!cached && main > fit*6/10) {
				t.Fatalf("%d values fit, and for value %d cached is %v", fit, main, cached)
			}
		}
		c.close()
	}
}

func TestCacheExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = maxCachedValue - 8
		var c valueCache
		defer c.close()
		pass := func(d time.Duration) {
			<-time.After(d)
			synctest.Wait()
		}
		for round := range uint64(2) { // the second one begins with an expired cache
			old, young := changeID{round, 0}, changeID{round, 40}
			for sub := range young.sub {
				c.offer(changeID{round, sub}, valueOf(changeID{round, sub}, size), false)
				if sub == 20 {
					pass(chunkLifetime / 2)
				}
			}
			c.offer(young, valueOf(young, size), false)
			pass(chunkLifetime / 2)
			if isCached(t, &c, old, size) || !isCached(t, &c, young, size) {
				t.Error("only the older value should have expired")
			}
			pass(chunkLifetime / 2)
			assert.False(t, isCached(t, &c, young, size), "the younger value has not expired")
		}
	})
}

// TestRangesFillTheCache reads the same keys from Badger and from the cache.
func TestRangesFillTheCache(t *testing.T) {
	b, _ := mustOpen(t, memoryDir(t), smallMemTable)
	shared := &Shared{Backend: b}
	defer shared.Close()
	s, err := mvcc.Open(shared, mvcc.Options{})
	if err == nil {
		err = advance(s, 300, shared.Commit)
	}
	require.NoError(t, err)
	var answers [3]string
	for i := range answers {
		got, err := s.Range(&pb.RangeRequest{Key: []byte("key0"), RangeEnd: []byte("key3"), Limit: 5})
		require.NoError(t, err)
		require.Len(t, got.Kvs, 5)
		answers[i] = got.String()
		if answers[i] != answers[0] || len(shared.cache.places) < 4 {
			t.Errorf("answer %d differs, or only %d values are cached", i, len(shared.cache.places))
		}
	}
}
