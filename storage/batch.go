package storage

import (
	"encoding/binary"
	"slices"

	"zebu/proto"
)

// Batch contains the transactions of one group commit, in the format of the log. The zero value is
// an empty batch. Only one goroutine may use it at a time.
type Batch struct {
	buf  []byte // complete records without their checksums
	txns []batchTxn
}

type batchTxn struct {
	end  int // end of the record in buf
	zxid proto.Zxid
}

// Begin returns a buffer. The caller appends one transaction (header, body, digest) to it and
// passes it to [Batch.End]. If the caller does not call End, the batch does not change.
func (b *Batch) Begin() []byte {
	var frame [frameSize]byte
	return append(b.buf, frame[:]...)
}

// End adds the transaction z, which the caller has appended to the buffer from [Batch.Begin].
func (b *Batch) End(buf []byte, z proto.Zxid) {
	frame := buf[b.end():]
	proto.PutInt32(frame[8:], int32(len(frame)-frameSize))
	b.buf = append(buf, proto.TxnEOR)
	b.txns = append(b.txns, batchTxn{end: len(b.buf), zxid: z})
}

// end returns the offset after the last record in buf.
func (b *Batch) end() int {
	if n := len(b.txns); n > 0 {
		return b.txns[n-1].end
	}
	return 0
}

// Add adds an encoded transaction.
func (b *Batch) Add(z proto.Zxid, txn []byte) {
	if size := frameSize + len(txn) + eorSize; cap(b.buf)-len(b.buf) < size {
		b.buf = slices.Grow(b.buf, len(b.buf)+size) // append would copy a large batch many times
	}
	b.End(append(b.Begin(), txn...), z)
}

// Txn returns the transaction with index i. It shares the memory of the batch, and is valid until
// [Batch.Reset].
func (b *Batch) Txn(i int) []byte {
	at, end := 0, b.txns[i].end-eorSize
	if i > 0 {
		at = b.txns[i-1].end
	}
	return b.buf[at+frameSize : end : end]
}

// Len returns the number of transactions.
func (b *Batch) Len() int { return len(b.txns) }

// Bytes returns the size of the batch in a log.
func (b *Batch) Bytes() int { return b.end() }

// Last returns the zxid of the last transaction. It returns 0 if the batch is empty.
func (b *Batch) Last() proto.Zxid {
	if n := len(b.txns); n > 0 {
		return b.txns[n-1].zxid
	}
	return 0
}

// Reset removes all transactions but keeps the memory.
func (b *Batch) Reset() { b.buf, b.txns = b.buf[:0], b.txns[:0] }

// seal writes the checksums into the records and returns all records.
func (b *Batch) seal() []byte {
	at := 0
	for _, t := range b.txns {
		sum := checksumOf(b.buf[at+frameSize : t.end-eorSize])
		binary.BigEndian.PutUint64(b.buf[at:], uint64(sum))
		at = t.end
	}
	return b.buf[:at]
}

// withTrailer returns the records that seal has returned, followed by a trailer. The batch keeps
// the memory for that.
func (b *Batch) withTrailer(t *trailer) []byte {
	all := b.buf[:b.end()]
	all = append(all, zeroBlock[:trailerOffset(t.end)-t.end]...)
	all = t.append(all)
	b.buf = all[:b.end()]
	return all
}
