package replicastore

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/storage"
	"zebu/zab"
)

// The data after a SNAP packet is ZooKeeper's snapshot and a signature. For a learner that shares
// the etcd key space it continues with an image of the key space, which package mvcc defines. Then
// come the transactions after the image, up to the zxid of the snapshot: their number, and for each
// the zxid, the length of the record and the record. All numbers have 8 bytes.

// signature ends ZooKeeper's part (docs/protocol/zab.md#synchronisation).
const signature = "BenWasHere"

// maxTailRecord is the largest size of a transaction after the image.
const maxTailRecord = 1 << 30

// SpanFor answers a leader's question about its logs. Beyond maxBytes a snapshot is better, but a
// leader that lacks its keys cannot send one. Any goroutine may call SpanFor.
func (h *History) SpanFor(q zab.LogQuery, maxBytes int64, lacksKeys bool) (storage.Span, error) {
	if lacksKeys {
		return h.Store.WholeSpan(q.Last, q.Max)
	}
	return h.Store.SpanAround(q.Last, q.Max, maxBytes)
}

// SendTree writes ZooKeeper's part of the data after a SNAP packet.
func SendTree(w io.Writer, img *replica.Image) error {
	if err := storage.EncodeSnapshot(w, img); err != nil {
		return err
	}
	_, err := w.Write(proto.AppendStr(nil, signature))
	return err
}

// SendKeys writes the key space after [SendTree]. tail has the transactions that keys lacks.
func SendKeys(w io.Writer, keys mvcc.View, tail []replica.EtcdTxn) error {
	if err := mvcc.WriteImage(w, keys); err != nil {
		return err
	}
	b := binary.BigEndian.AppendUint64(nil, uint64(len(tail)))
	for _, t := range tail {
		b = binary.BigEndian.AppendUint64(b, uint64(t.Zxid))
		b = binary.BigEndian.AppendUint64(b, uint64(len(t.Record)))
		b = append(b, t.Record...)
	}
	_, err := w.Write(b)
	return err
}

// Receive reads the data after a SNAP packet with the zxid z into l. If withKeys is set, it writes
// the key space to a new directory and returns it. The caller must pass that to [History.Install]
// or [Keys.Discard]. Receive does not change the history, so any goroutine may call it.
// The buffer of r must have at least 64 KiB, or the parts would read beyond their ends.
//
// After the keys have arrived, they are read again to build their index. That takes long for a
// large key space, and nothing is read from r meanwhile. So Receive then calls progress, which may
// be nil, for each record.
func (h *History) Receive(
	r *bufio.Reader, l *replica.Loader, z proto.Zxid, withKeys bool, progress func(),
) (*OpenKeys, error) {
	if err := storage.DecodeSnapshot(r, l); err != nil {
		return nil, err
	}
	if err := readSignature(r); err != nil || !withKeys {
		return nil, err
	}
	space, err := h.Keys.receive(r, z, progress)
	if err != nil {
		return nil, err
	}
	l.Etcd = space.Store
	return space, nil
}

// receive writes what [SendKeys] has sent to a new directory.
func (k *Keys) receive(r *bufio.Reader, z proto.Zxid, progress func()) (*OpenKeys, error) {
	space, err := k.create(z, func(s Storage) error {
		_, err := s.Import(r)
		return err
	}, progress)
	if errors.Is(err, mvcc.ErrDamaged) {
		// An image is also incomplete if the link has ended. A whole one is followed by more bytes.
		if _, ended := r.Peek(1); ended != nil {
			err = fmt.Errorf("connection closed: %w", ended)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("receive the etcd key space: %w", err)
	}
	if err := space.receiveTail(r); err != nil {
		return nil, errors.Join(fmt.Errorf("receive the etcd key space: %w", err), k.Discard(space))
	}
	return space, nil
}

func readSignature(r io.Reader) error {
	b := make([]byte, 4+len(signature))
	if _, err := io.ReadFull(r, b); err != nil {
		return fmt.Errorf("end of the snapshot: %w", err)
	}
	d := proto.NewDecoder(b)
	if s := d.Str(); d.Err() != nil || s != signature {
		return fmt.Errorf("end of the snapshot: %q, expected %q", b, signature)
	}
	return nil
}

// receiveTail applies the transactions after the image. They may not be committed yet. That is
// safe: if the ensemble continues without them, [History.Truncate] refuses, and this server gets a
// new snapshot.
func (s *OpenKeys) receiveTail(r io.Reader) error {
	var head [16]byte
	if _, err := io.ReadFull(r, head[:8]); err != nil {
		return err
	}
	for n := binary.BigEndian.Uint64(head[:8]); n > 0; n-- {
		if _, err := io.ReadFull(r, head[:]); err != nil {
			return err
		}
		z, size := proto.Zxid(binary.BigEndian.Uint64(head[:8])), binary.BigEndian.Uint64(head[8:])
		if size > maxTailRecord {
			return fmt.Errorf("a record of %d bytes is too large", size)
		}
		record, err := io.ReadAll(io.LimitReader(r, int64(size)))
		if err == nil && uint64(len(record)) < size {
			err = io.ErrUnexpectedEOF
		}
		if err == nil {
			err = s.apply(replica.EtcdTxn{Zxid: z, Record: record})
		}
		if err != nil {
			return err
		}
	}
	return s.Commit()
}
