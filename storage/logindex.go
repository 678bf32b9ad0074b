package storage

import (
	"slices"
	"sync"

	"zebu/proto"
)

const (
	// indexStep is the number of bytes in a log for which a [logIndex] has one entry.
	indexStep = 1 << 20
	// maxIndexEntries limits a [logIndex]. The oldest entries are dropped.
	maxIndexEntries = 16 << 10
)

// logIndex has the positions of some of the records that this process has appended. With it, recent
// transactions are found without reading gigabytes from the start of their log.
type logIndex struct {
	mu      sync.Mutex
	entries []indexEntry // in order
}

type indexEntry struct {
	file   string
	zxid   proto.Zxid
	offset int64
}

func (x *logIndex) add(e indexEntry) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.entries = append(x.entries[max(0, len(x.entries)+1-maxIndexEntries):], e)
}

// clear must be called when the history has been truncated or replaced.
func (x *logIndex) clear() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.entries = nil
}

// seek moves a new reader forward, but not past the record of z.
func (x *logIndex) seek(r *LogReader, z proto.Zxid) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, e := range slices.Backward(x.entries) {
		if e.zxid > z {
			continue
		}
		if e.file == r.name && e.offset <= r.size {
			r.seek(e.offset, e.zxid-1)
		}
		return
	}
}
