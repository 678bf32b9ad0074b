package storage

import "encoding/binary"

// Prefetcher is a [Builder] that can prepare for the transactions that [Store.Restore] will replay
// next. In a large tree, that saves most of the time that lookups wait for memory.
type Prefetcher interface {
	// PrefetchTxns gets the next n transactions. They have not been verified, and may be any bytes.
	PrefetchTxns(n int, txn func(i int) []byte)
}

// readAheadTxns is the number of transactions that a Prefetcher gets at once.
const readAheadTxns = 32

// readAhead passes transactions to a Prefetcher before they are replayed.
type readAhead struct {
	to   Prefetcher // may be nil
	txns [][]byte
	left int // transactions that were passed and have not been replayed
}

func newReadAhead(b Builder) *readAhead {
	to, _ := b.(Prefetcher)
	return &readAhead{to: to}
}

// before must be called before each record is replayed.
func (a *readAhead) before(rec *bufferedRecord) {
	a.left--
	if a.left > 0 || a.to == nil {
		return
	}
	a.txns = append(a.txns[:0], rec.Txn)
	for rest := rec.following; len(a.txns) < readAheadTxns && len(rest) >= frameSize; {
		end := frameSize + int64(binary.BigEndian.Uint32(rest[8:]))
		if end < frameSize+minTxnSize || end+eorSize > int64(len(rest)) {
			break
		}
		a.txns, rest = append(a.txns, rest[frameSize:end]), rest[end+eorSize:]
	}
	a.left = len(a.txns)
	a.to.PrefetchTxns(len(a.txns), func(i int) []byte { return a.txns[i] })
}
