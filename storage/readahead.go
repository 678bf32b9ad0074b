package storage

import "encoding/binary"

// readAheadTxns is the number of transactions that a Builder gets at once.
const readAheadTxns = 32

// readAhead passes transactions to a Builder before they are replayed.
type readAhead struct {
	to   Builder
	txns [][]byte
	left int // transactions that were passed and have not been replayed
}

// before must be called before each record is replayed.
func (a *readAhead) before(rec *bufferedRecord) {
	a.left--
	if a.left > 0 {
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
