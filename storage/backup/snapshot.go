package backup

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/golang/snappy"

	"zebu/internal/sys/sleep"
	"zebu/internal/sys/vfs"
	"zebu/replica"
)

// Progress is called with the current step, and with the bytes that it has handled and has to
// handle. total is 0 if it is unknown.
type Progress func(step string, done, total int64)

// busyAttempts is how often busy servers are asked for a snapshot.
const busyAttempts = 20

// retryPause is the time between two attempts.
const retryPause = 500 * time.Millisecond

// snapshot adds a backup to d, from the first of the servers that sends a snapshot.
func (c *Client) snapshot(
	ctx context.Context, servers []serverPosition, d *Dir, progress Progress,
) error {
	for attempt := 1; ; attempt++ {
		var failures error
		for _, a := range servers {
			q := call{server: a.url, route: "snapshot"}
			if !a.Serving {
				q.after.Zxid = a.Zxid
			}
			err := c.do(ctx, q, func(r *frameReader) error { return d.receive(r, progress) })
			if err == nil || isFileError(err) || ctx.Err() != nil {
				return err
			}
			failures = errors.Join(failures, err)
		}
		if !errors.Is(failures, ErrBusy) || attempt == busyAttempts {
			return failures
		}
		if !sleep.For(ctx, retryPause) {
			return ctx.Err()
		}
	}
}

// isFileError reports whether an error comes from the files of this machine.
func isFileError(err error) bool {
	return errors.As(err, new(*os.PathError)) || errors.As(err, new(*os.LinkError))
}

// receive stores a snapshot as a new backup.
func (d *Dir) receive(r *frameReader, progress Progress) error {
	tmp, err := os.MkdirTemp(d.Path, tmpPrefix)
	if err != nil {
		return err
	}
	defer func() { _ = vfs.RemoveAll(tmp) }() // otherwise the next backup removes it
	b := &Backup{Path: tmp, Manifest: Manifest{Series: rand.Text(), Number: 1}}
	if previous := d.newest(); previous != nil {
		b.Series, b.Number, b.Unverified = previous.Series, previous.Number+1, d.unverified
	}
	logged, err := b.receiveParts(r, progress)
	if err == nil && len(logged) > 0 {
		err = b.applyLogged(logged)
	}
	if err != nil {
		return err
	}
	b.Last, b.Log.CRC = b.First, b.Znodes.CRC
	if err := createEmptyFile(b.file(logName)); err != nil {
		return err
	}
	if err := b.writeManifest(&b.Manifest); err != nil {
		return err
	}
	b.Path = filepath.Join(d.Path, b.Name())
	if err := vfs.Guarded.Rename(tmp, b.Path); err != nil {
		return err
	}
	d.Backups = append(d.Backups, b)
	return vfs.OS.SyncDir(d.Path)
}

// receiveParts writes the files of the snapshot. It returns the etcd transactions that they lack.
func (b *Backup) receiveParts(
	r *frameReader, progress Progress,
) (logged []replica.EtcdTxn, err error) {
	znodes, err := createPart(b.file(znodesName), &b.Znodes)
	if err != nil {
		return nil, err
	}
	defer func() { err = cmp.Or(err, znodes.close()) }()
	etcd, err := createPart(b.file(etcdName), &b.Etcd)
	if err != nil {
		return nil, err
	}
	defer func() { err = cmp.Or(err, etcd.close()) }()
	parts := map[byte]*part{kindZnodes: znodes, kindEtcd: etcd}
	b.First, err = r.readUntilPosition(func(kind byte, data []byte) error {
		if kind == kindLogged {
			t, err := decodeLogged(data)
			logged = append(logged, t)
			return err
		}
		if parts[kind] == nil {
			return unexpectedFrame(kind, data)
		}
		progress("Saving the snapshot", b.Size(), 0)
		return parts[kind].write(data)
	})
	return logged, err
}

// syncBytes is how much of a snapshot is written between two syncs. One large sync would delay the
// log of a server that uses the same disk.
const syncBytes = 2 << 20

// part is a compressed file that is being written.
type part struct {
	f      *os.File
	w      *snappy.Writer
	sum    *fileSum
	synced int64
}

func createPart(path string, sum *fileSum) (*part, error) {
	f, err := createFile(path)
	if err != nil {
		return nil, err
	}
	return &part{f: f, w: snappy.NewBufferedWriter(io.MultiWriter(f, sum)), sum: sum}, nil
}

func (p *part) write(data []byte) error {
	if _, err := p.w.Write(data); err != nil || p.sum.Size-p.synced < syncBytes {
		return err
	}
	p.synced = p.sum.Size
	return p.f.Sync()
}

func (p *part) close() error { return cmp.Or(p.w.Close(), p.f.Sync(), p.f.Close()) }

// checkSnapshot compares the files of the snapshot with the manifest.
func (b *Backup) checkSnapshot(ctx context.Context, progress Progress) error {
	for name, want := range map[string]fileSum{znodesName: b.Znodes, etcdName: b.Etcd} {
		err := b.readFile(ctx, name, "Checking", progress, func(r io.Reader) error {
			var got fileSum
			_, err := io.Copy(&got, r)
			switch {
			case err != nil || got == want:
				return err
			case got.Size != want.Size:
				return b.readError(name,
					fmt.Errorf("it has %d bytes instead of %d", got.Size, want.Size))
			}
			return b.readError(name, errChecksum)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// readFile passes a file to read, and reports how much of it has been read.
func (b *Backup) readFile(
	ctx context.Context, name, verb string, progress Progress, read func(io.Reader) error,
) error {
	f, err := os.Open(b.file(name))
	if err != nil {
		return b.readError(name, err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	report := func(done int64) { progress(verb+" "+name, done, info.Size()) }
	err = read(&progressReader{ctx: ctx, r: f, report: report})
	return cmp.Or(ctx.Err(), err)
}

type progressReader struct {
	ctx    context.Context
	r      io.Reader
	report func(done int64)
	done   int64
}

func (p *progressReader) Read(b []byte) (int, error) {
	if err := p.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := p.r.Read(b)
	p.done += int64(n)
	p.report(p.done)
	return n, err
}
