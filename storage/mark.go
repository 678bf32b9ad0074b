package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"zebu/internal/sys/vfs"
	"zebu/proto"
)

// This file keeps the mark of how far the history went. The package documentation explains why it
// is safe.

const (
	markName  = "historyEnd"
	markMagic = "ZEND"
	markSize  = 4 + 8 + 4
)

// mark is the open file historyEnd.
// Only the goroutine that appends to the log may call its methods, except sync.
type mark struct {
	opt  *Options
	path string
	// leftBehind is the path that the mark had before dataLogDir was set, or "" without dataLogDir.
	// An operator who knows ZooKeeper moves only the logs, so that file counts too.
	leftBehind string
	// loggedCopy is a copy of the mark, which package persist creates beside the snapshots.
	// It must not outlast a mark that is removed on purpose, nor be above the mark.
	loggedCopy string

	zxid    atomic.Int64 // the disk has no higher one
	isOwed  bool         // the disk was too full for the file; no append succeeds without it
	buf     [markSize]byte
	changed atomic.Bool // there has been a write since the last sync began

	mu      sync.Mutex // held during a sync, and while f is set
	f       vfs.File   // nil if no mark is kept
	syncErr error      // the result of the last sync
}

func appendMark(b []byte, z proto.Zxid) []byte {
	b = binary.BigEndian.AppendUint64(append(b, markMagic...), uint64(z))
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

func parseMark(b []byte) (proto.Zxid, bool) {
	if len(b) != markSize {
		return 0, false
	}
	z := proto.Zxid(binary.BigEndian.Uint64(b[len(markMagic):]))
	return z, string(b) == string(appendMark(nil, z))
}

// set records that the history is durable up to z, and ends there.
// The mark on the disk must not be above z.
func (m *mark) set(z proto.Zxid) error {
	if m.f != nil {
		return m.write(z)
	}
	if m.opt.NoSync || z < 0 {
		return m.remove()
	}
	err := m.create(z)
	if errors.Is(err, vfs.ErrReadOnly) {
		return nil
	}
	if !vfs.IsDiskFull(err) {
		return err
	}
	// The server must start nevertheless. A mark that exists can be changed without more space.
	if m.overwrite(z) == nil {
		return nil
	}
	m.opt.Log.Warn("cannot record how far the history goes: the next write tries again",
		zap.Error(err))
	err = m.remove()
	m.isOwed = true
	return err
}

func (m *mark) create(z proto.Zxid) error {
	if err := vfs.ReplaceFile(m.opt.FS, m.path, appendMark(nil, z)); err != nil {
		return fmt.Errorf("write %s: %w", m.path, err)
	}
	f, err := m.opt.FS.OpenWrite(m.path)
	if err == nil {
		m.use(f, z)
	}
	return err
}

func (m *mark) overwrite(z proto.Zxid) error {
	f, err := m.opt.FS.OpenWrite(m.path)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(appendMark(nil, z), 0)
	err = errors.Join(err, f.Truncate(markSize), f.Sync(), m.opt.FS.SyncDir(filepath.Dir(m.path)))
	if err != nil {
		return errors.Join(err, f.Close())
	}
	m.use(f, z)
	return nil
}

// use keeps the file open, in which z is durable.
func (m *mark) use(f vfs.File, z proto.Zxid) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.f, m.isOwed = f, false
	m.zxid.Store(int64(z))
	m.synced(z)
}

// written returns the zxid that the open file has, with or without a sync.
func (m *mark) written() proto.Zxid { return proto.Zxid(m.zxid.Load()) }

// write changes the mark, if one is kept. It does not sync.
func (m *mark) write(z proto.Zxid) error {
	if m.isOwed {
		return m.create(z)
	}
	if m.f == nil || z == m.written() {
		return nil
	}
	if _, err := m.f.WriteAt(appendMark(m.buf[:0], z), 0); err != nil {
		return err
	}
	m.zxid.Store(int64(z))
	m.changed.Store(true)
	return nil
}

// lower ensures that the mark on the disk is not above z.
func (m *mark) lower(z proto.Zxid) error {
	if m.f == nil {
		return m.remove()
	}
	if z >= m.written() {
		return nil
	}
	// No other sync may run meanwhile. It could raise the copy again, or get the error of this
	// sync, which the system reports only once.
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.emptyCopyAbove(z); err != nil {
		return err
	}
	if _, err := m.f.WriteAt(appendMark(m.buf[:0], z), 0); err != nil {
		return err
	}
	if err := m.f.Sync(); err != nil {
		return err
	}
	m.zxid.Store(int64(z))
	m.synced(z)
	return nil
}

func (m *mark) sync() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.f == nil {
		return nil
	}
	// After a failed sync, another one would succeed without writing. Only a new write helps.
	if !m.changed.Swap(false) {
		return m.syncErr
	}
	durable := m.written() // the sync may miss a later write
	if err := m.f.Sync(); err != nil {
		m.syncErr = err
		return err
	}
	m.synced(durable)
	return nil
}

// synced follows each successful sync of the mark, which had z then. The caller holds mu.
func (m *mark) synced(z proto.Zxid) {
	m.syncErr = nil
	if err := m.raiseCopy(z); err != nil {
		m.opt.Log.Warn("cannot update the copy of "+markName, zap.Error(err))
	}
}

func (m *mark) close() error {
	err := m.sync()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.f != nil {
		err = errors.Join(err, m.f.Close())
		m.f = nil
	}
	return err
}

// remove removes the file durably.
func (m *mark) remove() error {
	m.isOwed = false
	if err := m.close(); err != nil {
		return err
	}
	if err := m.removeFile(m.loggedCopy); err != nil {
		return err
	}
	if err := m.removeLeftBehind(); err != nil {
		return err
	}
	return m.removeFile(m.path)
}

func (m *mark) removeLeftBehind() error {
	if m.leftBehind == "" {
		return nil
	}
	return m.removeFile(m.leftBehind)
}

func (m *mark) removeFile(path string) error {
	err := m.opt.FS.Remove(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return m.opt.FS.SyncDir(filepath.Dir(path))
}

// SyncMark makes the record of how far the history goes durable, if it has changed.
// A server calls it at short intervals, in a goroutine for which no write waits.
// After an error the record is only older than it could be.
func (s *Store) SyncMark() error { return s.log.mark.sync() }
