package backup

import (
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/storage"
)

// idleManifestInterval is how often the manifest gets the current time if there are no
// transactions.
const idleManifestInterval = 5 * time.Second

// receiveLog appends transactions to the log. After each position it calls more, which says whether
// to continue. Transactions that no position follows do not become part of the backup.
func (b *Backup) receiveLog(r *frameReader, more func() bool) error {
	f, err := vfs.OpenFile(b.file(logName), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close() // the part that the manifest covers is synced
	if err := f.Truncate(b.Log.Size); err != nil {
		return err
	}
	w := NewWriter(io.NewOffsetWriter(f, b.Log.Size))
	w.size, w.sum = b.Log.Size, b.Log.CRC
	for first := true; first || more(); first = false {
		m, err := receiveGroup(r, w, b.Manifest)
		if err != nil {
			return err
		}
		if !first && m.Txns == b.Txns && m.Last.Time.Sub(b.Last.Time) < idleManifestInterval {
			continue
		}
		if err := f.Sync(); err != nil {
			return err
		}
		if err := b.writeManifest(&m); err != nil {
			return err
		}
	}
	return nil
}

// receiveGroup copies the transactions up to the next position, and returns m with them.
func receiveGroup(r *frameReader, w *Writer, m Manifest) (Manifest, error) {
	p, err := r.readUntilPosition(func(kind byte, txn []byte) error {
		hdr, _, err := decodeTxn(kind, txn, m.Last.Zxid)
		if err != nil {
			return err
		}
		m.Last.Zxid, m.Last.Txn = hdr.Zxid, TxnHash(txn)
		m.Txns++
		return w.Txn(txn)
	})
	if err != nil {
		return m, err
	}
	if p.Zxid != m.Last.Zxid {
		return m, fmt.Errorf("the transactions end at %v instead of %v", m.Last.Zxid, p.Zxid)
	}
	p.Txn = m.Last.Txn
	m.Last, m.Log = p, fileSum{w.size, w.sum}
	return m, w.w.Flush()
}

// decodeTxn decodes a frame that must contain the transaction after prev.
func decodeTxn(
	kind byte, txn []byte, prev proto.Zxid,
) (hdr proto.TxnHeader, body []byte, err error) {
	d := proto.NewDecoder(txn)
	hdr.Decode(&d)
	if kind != kindTxn || d.Err() != nil {
		return hdr, nil, unexpectedFrame(kind, txn)
	}
	if !storage.Follows(prev, hdr.Zxid) {
		return hdr, nil, fmt.Errorf("transaction %v does not follow %v", hdr.Zxid, prev)
	}
	return hdr, d.Rest(), nil
}

// readLog calls f for the transactions up to a target. It does not check the rest of the log.
func (b *Backup) readLog(
	ctx context.Context, t Target, progress Progress, f func(*proto.TxnHeader, []byte) error,
) error {
	last := b.First.Zxid
	damaged := func(cause error) error {
		return b.readError(logName, fmt.Errorf("%w; it can be restored up to zxid %v", cause, last))
	}
	if t.endsAt(last) {
		return nil
	}
	return b.readFile(ctx, logName, "Reading", progress, func(file io.Reader) error {
		r := newFrameReader(file)
		r.sum = b.Znodes.CRC
		for range b.Txns {
			kind, txn, err := r.next()
			if err != nil {
				return damaged(err)
			}
			hdr, body, err := decodeTxn(kind, txn, last)
			if err != nil {
				return damaged(err)
			}
			if t.Excludes(&hdr) {
				return nil
			}
			if err := f(&hdr, body); err != nil || t.endsAt(hdr.Zxid) {
				return err
			}
			last = hdr.Zxid
		}
		if r.sum != b.Log.CRC {
			return b.readError(logName, errChecksum)
		}
		return nil
	})
}

// check checks all files of the backup.
func (b *Backup) check(ctx context.Context, progress Progress) error {
	if err := b.checkSnapshot(ctx, progress); err != nil {
		return err
	}
	return b.readLog(ctx, Target{}, progress, func(*proto.TxnHeader, []byte) error { return nil })
}
