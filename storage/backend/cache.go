package backend

import (
	"encoding/binary"
	"runtime/debug"
	"sync"
	"time"
)

// valueCache keeps values that have been read recently. Keys that are neighbours in a range were
// usually written at different times, so each needs a search in Badger's tables.
//
// Cached values are never out of date, because the value of a revision never changes. They need no
// removal either: readers look up the revision in the index first, and so ask only for those that
// exist.
//
// Values are appended to chunks, and the oldest chunk is dropped first. There is no pointer for
// each value, so the cache adds no work to a garbage collection. The zero value is an empty cache.
type valueCache struct {
	mu     sync.RWMutex
	places map[changeID]place
	chunks []*chunk
	first  uint32      // number of chunks[0]
	expiry *time.Timer // runs while there are chunks
	// missed has the first missing value of each recent read; see admit.
	missed [missedSlots]changeID
}

const (
	chunkBytes = 1 << 20
	// The cache may use a sixteenth of Go's memory limit, but at most maxChunks.
	cacheShare = 16
	maxChunks  = 128
	// Up to eagerChunks, the values of a range are stored at their first read. So are all values of
	// a store that fits into the cache.
	eagerChunks = 16
	// entryBytes is about the memory that a cached value needs outside of its chunk.
	entryBytes     = 80
	maxCachedValue = 64 << 10
	// chunkLifetime is the time after which a chunk is dropped, so that the memory of values
	// that are no longer read becomes free.
	chunkLifetime = 2 * time.Minute
	missedSlots   = 1 << 13
)

// changeID is the revision of a change, and its number within the revision.
type changeID struct{ main, sub uint64 }

type place struct{ chunk, offset, size uint32 }

// chunk has values that were cached at about the same time. Its bytes never change, so readers
// can use them without the lock.
type chunk struct {
	values  []byte
	ids     []changeID
	created time.Time
}

// The format of a key in package mvcc: a letter, the revision, a separator, and the number of the
// change within the revision. The keys of deletions are longer. They are not cached.
const (
	changeKeyLen    = 18
	changeKeyLetter = 'k'
)

// parseChangeID returns false if the key is not that of a value.
func parseChangeID(key []byte) (changeID, bool) {
	if len(key) != changeKeyLen || key[0] != changeKeyLetter {
		return changeID{}, false
	}
	return changeID{binary.BigEndian.Uint64(key[1:]), binary.BigEndian.Uint64(key[10:])}, true
}

// appendKey is the reverse of parseChangeID.
func (id changeID) appendKey(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(append(b, changeKeyLetter), id.main)
	return binary.BigEndian.AppendUint64(append(b, '_'), id.sub)
}

func (c *valueCache) get(id changeID) (value []byte, found bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	p, found := c.places[id]
	if !found {
		return nil, false
	}
	end := p.offset + p.size
	return c.chunks[p.chunk-c.first].values[p.offset:end:end], true
}

// admit reports whether the values that a read did not find are worth storing. id is the first of
// them. They are if a recent read has missed it too. Many values are read just once: alone by the
// write that replaces them, or by a client that lists a large store and then watches it.
func (c *valueCache) admit(id changeID, alone bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !alone && len(c.chunks) < eagerChunks {
		return true
	}
	slot := &c.missed[(id.main+2654435761*id.sub)%missedSlots] // any odd factor would do
	before := *slot
	*slot = id
	return before == id
}

// offer stores a value that was not in the cache. A value that was read alone is stored only the
// second time.
func (c *valueCache) offer(id changeID, value []byte, alone bool) {
	if len(value) > maxCachedValue || (alone && !c.admit(id, alone)) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, found := c.places[id]; found {
		return // another reader was faster
	}
	s := c.chunkWithSpace(len(value))
	number := c.first + uint32(len(c.chunks)-1)
	c.places[id] = place{number, uint32(len(s.values)), uint32(len(value))}
	s.values, s.ids = append(s.values, value...), append(s.ids, id)
}

// chunkWithSpace returns the last chunk. It adds one if size more bytes do not fit.
func (c *valueCache) chunkWithSpace(size int) *chunk {
	if n := len(c.chunks); n > 0 {
		if s := c.chunks[n-1]; len(s.values)+size+entryBytes*len(s.ids) <= chunkBytes {
			return s
		}
	}
	for limit := chunkLimit(); int64(len(c.chunks)) >= limit; {
		c.dropOldest()
	}
	if c.places == nil {
		c.places = map[changeID]place{}
	}
	if c.expiry == nil {
		c.expiry = time.AfterFunc(chunkLifetime, c.expire)
	}
	s := &chunk{values: make([]byte, 0, chunkBytes), created: time.Now()}
	c.chunks = append(c.chunks, s)
	return s
}

func chunkLimit() int64 {
	return min(maxChunks, max(1, debug.SetMemoryLimit(-1)/cacheShare/chunkBytes))
}

func (c *valueCache) dropOldest() {
	for _, id := range c.chunks[0].ids {
		delete(c.places, id)
	}
	c.chunks[0] = nil
	c.chunks, c.first = c.chunks[1:], c.first+1
}

// expire drops the oldest chunk if its time has come. It drops one at a time, so that readers do
// not wait long.
func (c *valueCache) expire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.chunks) > 0 && time.Since(c.chunks[0].created) >= chunkLifetime {
		c.dropOldest()
	}
	if len(c.chunks) == 0 {
		c.places, c.expiry = nil, nil
		return
	}
	c.expiry.Reset(chunkLifetime - time.Since(c.chunks[0].created))
}

// close frees the memory. The cache must not be used afterwards.
func (c *valueCache) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.expiry != nil {
		c.expiry.Stop()
	}
	c.places, c.chunks = nil, nil
}
