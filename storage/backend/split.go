package backend

import (
	"bytes"
	"fmt"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"zebu/mvcc"
)

// This file commits batches whose operations must stay together, but do not fit one write of
// Badger; see "Large batches" in the documentation of the package.

// intentKey is the key of the record with the operations of a split batch. Older versions of zebu
// would serve half of the batch. They take this record for a damaged lease, and refuse to start.
var intentKey = []byte("l-split-batch")

// split returns the pieces in which a batch is committed. Nearly always, that is only the batch.
func (b *Backend) split(batch *mvcc.Batch) []*mvcc.Batch {
	bw := b.newBatchWriter(b.writes())
	if bw.atomicBytes(batch.Ops...) <= bw.w.limit {
		return []*mvcc.Batch{batch}
	}
	var early, rest, meta []mvcc.Op
	for _, op := range batch.Ops {
		switch {
		case bytes.Equal(op.Key, mvcc.MetaKey()):
			meta = append(meta, op)
		case bw.isEarly(op):
			early = append(early, op)
		default:
			rest = append(rest, op)
		}
	}
	intent := mvcc.Op{Key: intentKey, Value: encodeIntent(rest)}
	first := newPiece(batch.Meta, append(early, intent), meta)
	return append([]*mvcc.Batch{first}, b.piecesAfterIntent(batch.Meta, rest, meta)...)
}

// piecesAfterIntent returns the pieces that carry out the operations of an intent, and delete it.
// meta has the meta record, if the batch has one.
func (b *Backend) piecesAfterIntent(m mvcc.Meta, ops, meta []mvcc.Op) (pieces []*mvcc.Batch) {
	bw := b.newBatchWriter(b.writes())
	start, size := 0, 0
	for i, op := range ops {
		// An earlier piece may make the value large. Its index must then be deleted too.
		opBytes := bw.atomicBytes(op) + largeRecordBytes(op.Key)
		if size+opBytes > bw.w.limit && i > start {
			pieces = append(pieces, newPiece(m, ops[start:i], meta))
			start, size = i, 0
		}
		size += opBytes
	}
	end := []mvcc.Op{{Key: intentKey, Delete: true}}
	return append(pieces, newPiece(m, ops[start:], meta), newPiece(m, end, meta))
}

func newPiece(m mvcc.Meta, ops, meta []mvcc.Op) *mvcc.Batch {
	piece := &mvcc.Batch{Ops: slices.Concat(ops, meta), Meta: m}
	for _, op := range ops {
		piece.Bytes += len(op.Key) + len(op.Value)
	}
	return piece
}

// commitPieces commits the rest of a split batch. The caller holds writeMu.
func (b *Backend) commitPieces() error {
	for ; len(b.pieces) > 0; b.pieces = b.pieces[1:] {
		if err := b.commit(b.pieces[0]); err != nil {
			return err
		}
	}
	b.endSplit()
	return nil
}

// endSplit lets views see all that Badger has.
func (b *Backend) endSplit() {
	b.pieces = nil
	b.frozen.set(nil)
}

// finishSplit finishes a split batch that a crash has interrupted, if there is one. It repeats all
// operations, which has the same result.
func (b *Backend) finishSplit() error {
	v := b.newView()
	defer v.Close()
	var ops []mvcc.Op
	found, err := v.Get(intentKey, func(intent []byte) (err error) {
		ops, err = decodeIntent(bytes.Clone(intent))
		return err
	})
	if !found || err != nil {
		return err
	}
	m, err := mvcc.ReadMeta(v)
	if err != nil {
		return err
	}
	meta, err := v.meta()
	if err != nil {
		return err
	}
	b.pieces = b.piecesAfterIntent(m, ops, []mvcc.Op{{Key: mvcc.MetaKey(), Value: meta}})
	return b.commitPieces()
}

// encodeIntent encodes each operation as a byte that is 1 for a deletion, the key, and the value.
// Key and value begin with their lengths, as uvarints.
func encodeIntent(ops []mvcc.Op) (b []byte) {
	for _, op := range ops {
		b = append(b, byte(protowire.EncodeBool(op.Delete)))
		b = protowire.AppendBytes(protowire.AppendBytes(b, op.Key), op.Value)
	}
	return b
}

func decodeIntent(b []byte) (ops []mvcc.Op, err error) {
	for len(b) > 0 {
		op := mvcc.Op{Delete: b[0] == 1}
		b = b[1:]
		for _, field := range []*[]byte{&op.Key, &op.Value} {
			value, n := protowire.ConsumeBytes(b)
			if n < 0 {
				return nil, fmt.Errorf("%w: operation %d of a split batch is incomplete",
					mvcc.ErrDamaged, len(ops))
			}
			*field, b = value, b[n:]
		}
		ops = append(ops, op)
	}
	return ops, nil
}
