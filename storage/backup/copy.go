package backup

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"os"

	"zebu/internal/sys/vfs"
	"zebu/proto"
)

// This file has what package s3 needs to copy backups.

// LogFile is the name of the only data file that grows.
const LogFile = logName

// ZnodesFile is the name of the file with the snapshot of the znodes.
const ZnodesFile = znodesName

// List returns the backups in a directory, which may be empty or missing. The oldest is first.
func List(path string) ([]*Backup, error) {
	d, err := readDir(path)
	if errors.Is(err, fs.ErrNotExist) && !errors.Is(err, ErrCorrupt) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return d.Backups, nil
}

// SnapshotFiles returns the names and sizes of the files of the snapshot.
func (m *Manifest) SnapshotFiles() map[string]int64 {
	return map[string]int64{znodesName: m.Znodes.Size, etcdName: m.Etcd.Size}
}

// WithoutLog returns the manifest as it was when the snapshot was taken.
func (m *Manifest) WithoutLog() *Manifest {
	first := *m
	first.Last, first.Txns, first.Log = m.First, 0, fileSum{CRC: m.Znodes.CRC}
	return &first
}

// CheckSnapshot compares the files of the snapshot with the manifest.
func (b *Backup) CheckSnapshot(ctx context.Context) error {
	return b.checkSnapshot(ctx, noProgress)
}

// CheckLog verifies the checksums of the log from an offset at which a frame begins.
func (b *Backup) CheckLog(ctx context.Context, offset int64) error {
	f, err := os.Open(b.file(logName))
	if err != nil {
		return err
	}
	defer f.Close()
	r := newFrameReader(io.NewSectionReader(f, max(0, offset-frameChecksumSize), b.Log.Size))
	r.sum = b.Znodes.CRC
	if offset > 0 {
		err = binary.Read(r.r, binary.BigEndian, &r.sum)
	}
	for err == nil && offset < b.Log.Size && ctx.Err() == nil {
		var data []byte
		_, data, err = r.next()
		offset += int64(frameHeaderSize + len(data) + frameChecksumSize)
	}
	if err != nil {
		return b.readError(logName, err)
	}
	return ctx.Err()
}

// HasLogOf reports whether the log begins with the one that m describes. The checksum of a frame
// covers all earlier ones.
func (b *Backup) HasLogOf(m *Manifest) bool {
	f, err := os.Open(b.file(logName))
	if err != nil {
		return false
	}
	defer f.Close()
	var sum [frameChecksumSize]byte
	_, err = f.ReadAt(sum[:], m.Log.Size-frameChecksumSize)
	return m.Log.Size == 0 || (err == nil && binary.BigEndian.Uint32(sum[:]) == m.Log.CRC)
}

// SaveManifest writes the manifest of a backup whose data files were copied.
func (b *Backup) SaveManifest() error { return b.writeManifest(&b.Manifest) }

// Extend appends the transactions that only the log of a later backup has. It does not read the
// snapshot of that backup. The log of b must reach that snapshot.
func (b *Backup) Extend(ctx context.Context, next *Backup) error {
	if next.Last.Zxid < b.Last.Zxid {
		return nil
	}
	f, err := vfs.OpenFile(b.file(logName), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	w, m := NewWriter(io.NewOffsetWriter(f, b.Log.Size)), b.Manifest
	w.size, w.sum = b.Log.Size, b.Log.CRC
	err = next.readLog(ctx, Target{}, noProgress, func(hdr *proto.TxnHeader, body []byte) error {
		if hdr.Zxid <= b.Last.Zxid {
			return nil
		}
		m.Txns++
		return w.Txn(append(hdr.Append(nil), body...))
	})
	if err := errors.Join(err, w.w.Flush()); err != nil {
		return err
	}
	m.Last, m.Log = next.Last, fileSum{w.size, w.sum}
	return b.writeManifest(&m)
}
