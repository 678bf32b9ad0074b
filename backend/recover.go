package backend

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/dgraph-io/badger/v4"
	"go.uber.org/zap"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
)

// prepare prepares a closed directory for Badger. After that, Badger finds all writes up to some
// point without a gap, including everything that is known to be on disk. If that is impossible, the
// error wraps mvcc.ErrDamaged, and nothing has been changed. prepare can be interrupted at any
// point and repeated.
//
// Each write of Badger has a version, one greater than that of the write before. Badger syncs a
// table before it uses it, and turns memtables into tables in their order. So the tables have the
// first writes, up to their highest version. The memtables' logs have the writes after that, and
// any part of these logs may be missing on disk.
func prepare(dir string, log *zap.Logger) (state, error) {
	if err := removeFiles(dir, "*"+copySuffix); err != nil {
		return state{}, err
	}
	s, found, err := readState(dir)
	if err != nil {
		return s, err
	}
	if s.clearPending {
		err := removeFiles(dir, "*.sst", "*.mem", "*.vlog", badger.ManifestFilename, "DISCARD")
		if err != nil {
			return s, err
		}
		s, found = state{}, false
	}
	f, err := inspect(dir, s, found)
	if err != nil {
		return s, err
	}
	if err := f.walk.repair(log); err != nil {
		return s, err
	}
	// Badger refuses a damaged list of encryption keys. zebu uses none, so Badger can make a new
	// file.
	if err := removeFiles(dir, badger.KeyRegistryFileName); err != nil {
		return s, err
	}
	if f.interrupted {
		log.Info("etcd storage: deleting an incomplete change of the list of tables",
			zap.String("dir", dir))
	}
	if !f.fresh {
		if err := writeManifest(dir, f.tables); err != nil {
			return s, err
		}
	}
	// Without this, a removed log could come back. Its writes would be mistaken for the new writes
	// with the same versions.
	if err := vfs.OS.SyncDir(dir); err != nil {
		return s, err
	}
	if !found {
		err = s.write(dir)
		// The directory may be new, and so may be its parent.
		parent, grandparent := filepath.Join(dir, ".."), filepath.Join(dir, "../..")
		err = errors.Join(err, vfs.OS.SyncDir(parent), vfs.OS.SyncDir(grandparent))
	}
	return s, err
}

// recovery is the state of a directory.
type recovery struct {
	fresh       bool // there is nothing in it
	interrupted bool // see readManifest
	tables      tableSet
	walk        logScanner
}

// inspect reads a directory and changes nothing. s is its STATE, if that was found. The error wraps
// mvcc.ErrDamaged if something is missing that was synced.
func inspect(dir string, s state, found bool) (f recovery, err error) {
	f.tables, f.interrupted, err = readManifest(dir)
	f.fresh = errors.Is(err, os.ErrNotExist)
	if err != nil && !f.fresh {
		return f, err
	}
	if f.fresh {
		left, err := list(dir, "*.sst", "*.mem")
		if err != nil {
			return f, err
		}
		if len(left) > 0 || s.version > 0 {
			return f, fmt.Errorf("%w: the file %s is missing", mvcc.ErrDamaged,
				badger.ManifestFilename)
		}
	}
	version, err := checkTables(dir, f.tables)
	if err != nil {
		return f, err
	}
	f.walk = logScanner{last: max(version, s.base), known: found || version > 0}
	if err := f.walk.all(dir); err != nil {
		return f, err
	}
	if f.walk.last < s.version {
		return f, fmt.Errorf("%w: the last write is %d, but write %d was synced", mvcc.ErrDamaged,
			f.walk.last, s.version)
	}
	return f, nil
}

// freeBytes returns how many bytes are free for a directory, which need not exist yet, or -1 if
// that is unknown.
func freeBytes(dir string) int64 {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return -1
	}
	for vfs.FreeBytes(dir) < 0 && filepath.Dir(dir) != dir {
		dir = filepath.Dir(dir)
	}
	return vfs.FreeBytes(dir)
}

// list returns the files whose names match the patterns, in the order of their numbers.
func list(dir string, patterns ...string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	var all []string
	for _, entry := range entries {
		if slices.ContainsFunc(patterns, func(pattern string) bool {
			matched, _ := filepath.Match(pattern, entry.Name()) // the patterns are constants
			return matched
		}) {
			all = append(all, filepath.Join(dir, entry.Name()))
		}
	}
	slices.SortFunc(all, func(a, b string) int {
		return cmp.Or(len(a)-len(b), strings.Compare(a, b))
	})
	return all, nil
}

// removeFiles removes files, and waits until that is on disk.
func removeFiles(dir string, patterns ...string) error {
	paths, err := list(dir, patterns...)
	if err != nil {
		return err
	}
	for _, path := range paths {
		if err := os.Remove(path); err != nil {
			return err
		}
	}
	return vfs.OS.SyncDir(dir)
}

// copySuffix is the end of a copy's name until the copy is complete.
const copySuffix = ".copy"

// rewrite replaces a file by a copy of its first size bytes.
//
// It would not be enough to sync the file itself. If an earlier sync has failed, perhaps in another
// process, Linux keeps the pages in its cache but does not write them again. They can be read, and
// the next sync succeeds, but they are lost when the machine loses power. A copy has new pages.
func rewrite(path string, size int64) error {
	from, err := os.Open(path)
	if err != nil {
		return err
	}
	defer from.Close()
	return vfs.Replace(vfs.OS, vfs.Replacement{
		Path: path,
		Temp: path + copySuffix,
		Write: func(to vfs.File) error {
			_, err := io.CopyN(to, from, size)
			return err
		},
	})
}

// logScanner reads the memtables' logs.
type logScanner struct {
	last  uint64 // version of the last write without a gap before it
	known bool   // false: the first write may have any version

	emptyFiles []string // files without useful contents
	needed     []neededLog
}

// neededLog is a log with writes that are in no table.
type neededLog struct {
	path string
	end  int64 // end of the last valid write
	torn bool  // there is more after it
}

func (s *logScanner) all(dir string) error {
	paths, err := list(dir, "*.mem")
	if err != nil {
		return err
	}
	for _, path := range paths {
		before := s.last
		end, ended, err := s.log(path)
		switch {
		case err != nil:
			return err
		case s.last == before: // torn, after a gap, or its table exists
			s.emptyFiles = append(s.emptyFiles, path)
		default:
			s.needed = append(s.needed, neededLog{path, end, !ended})
		}
	}
	// Badger creates files for large values, which stay empty here. It does not open them if they
	// are torn.
	paths, err = list(dir, "*.vlog")
	if err != nil {
		return err
	}
	for _, path := range paths {
		empty, err := isEmpty(path)
		if err != nil {
			return err
		}
		if empty {
			s.emptyFiles = append(s.emptyFiles, path)
		}
	}
	return nil
}

// isEmpty reports whether a log contains only its header.
func isEmpty(path string) (bool, error) {
	f, err := os.Open(path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	if _, err := f.Seek(logHead, io.SeekStart); err != nil {
		return false, err
	}
	for buf := make([]byte, 64<<10); ; {
		n, err := f.Read(buf)
		if len(bytes.Trim(buf[:n], "\x00")) > 0 {
			return false, nil
		}
		if errors.Is(err, io.EOF) {
			return true, nil
		}
		if err != nil {
			return false, err
		}
	}
}

// repair removes what is not valid, and makes the rest durable.
func (s *logScanner) repair(log *zap.Logger) error {
	for _, l := range s.needed {
		if l.torn {
			log.Info("etcd storage: a log ends with an incomplete entry",
				zap.String("file", l.path), zap.Int64("from", l.end), zap.Uint64("write", s.last))
		}
		if err := rewrite(l.path, l.end); err != nil {
			return err
		}
	}
	// Start with the last one. If this is interrupted, the remaining files look no more complete
	// than before.
	for _, path := range slices.Backward(s.emptyFiles) {
		log.Debug("etcd storage: deleting a log that is not needed", zap.String("file", path),
			zap.Uint64("write", s.last))
		if err := os.Remove(path); err != nil {
			return err
		}
	}
	return nil
}

// Format of a memtable's log, NNNNN.mem: 20 bytes, then entries, then zeros.
//
// An entry has meta (1), user meta (1), the length of the key, the length of the value and the
// expiry (uvarints), key, value, and the CRC-32C of all that (4).
//
// A write consists of entries with txnEntry in their meta. After the key, these have 2^64-1 minus
// the version (8). The last entry of a write has txnEnd in its meta, and the version in decimal as
// its value.
const (
	logHead    = 20
	txnEntry   = 1 << 6
	txnEnd     = 1 << 7
	maxLogKey  = 1 << 16
	maxEntryAt = 32 // at least the size of an entry before its key
)

// log reads a log as Badger does, up to the first write that does not follow the ones before. It
// returns the end of the last valid write, and whether Badger would find the same end.
func (s *logScanner) log(path string) (end int64, ended bool, err error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, false, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return 0, false, err
	}
	var head [logHead]byte
	_, err = io.ReadFull(f, head[:])
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return 0, false, nil
	}
	if err != nil {
		return 0, false, err
	}
	if binary.BigEndian.Uint64(head[:]) != 0 { // the id of the encryption key
		return 0, false, nil
	}
	r := newLogReader(f, info.Size())
	end = r.at
	open := uint64(0) // version of a write whose end has not been read yet
	for {
		meta, key, value, err := r.next()
		switch {
		case errors.Is(err, io.EOF):
			return end, open == 0, nil
		case errors.Is(err, errTorn):
			return end, false, nil
		case err != nil:
			return 0, false, err
		}
		switch {
		case meta&txnEntry != 0:
			v := versionOf(key)
			if open == 0 {
				open = v
			}
			if v != open {
				return end, false, nil
			}
		case meta&txnEnd != 0:
			v, err := strconv.ParseUint(string(value), 10, 64)
			if err != nil || v != open || !s.follows(v) {
				return end, false, nil
			}
			open, end = 0, r.at
		default:
			return end, false, nil // this package writes no such entries
		}
	}
}

// follows reports whether there is no gap before a write, and records the write.
func (s *logScanner) follows(version uint64) bool {
	if s.known && version > s.last+1 {
		return false
	}
	s.last, s.known = max(s.last, version), true
	return true
}

func versionOf(key []byte) uint64 {
	if len(key) < 8 {
		return 0
	}
	return math.MaxUint64 - binary.BigEndian.Uint64(key[len(key)-8:])
}

// errTorn means that an entry is incomplete.
var errTorn = errors.New("incomplete entry")

// logReader reads the entries of a log.
type logReader struct {
	in   *bufio.Reader
	at   int64 // offset of the next entry
	size int64
	sum  hash.Hash32
	buf  []byte

	expiry uint64 // of the entry that next has read
}

// newLogReader returns a reader for a log of the given size. in must be at the first entry.
func newLogReader(in io.Reader, size int64) *logReader {
	return &logReader{
		in:   bufio.NewReaderSize(in, 64<<10),
		at:   logHead,
		size: size,
		sum:  crc32.New(castagnoli),
	}
}

// userMeta returns the user meta of the entry that next has read.
func (r *logReader) userMeta() byte { return r.buf[1] }

// next reads an entry. It returns io.EOF at the end of the file, or if there are only zeros.
func (r *logReader) next() (meta byte, key, value []byte, err error) {
	head, err := r.in.Peek(maxEntryAt)
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, nil, nil, err
	}
	if len(bytes.Trim(head, "\x00")) == 0 {
		return 0, nil, nil, io.EOF
	}
	n := 2
	var fields [3]uint64
	for i := range fields {
		v, size := binary.Uvarint(head[min(n, len(head)):])
		if size <= 0 {
			return 0, nil, nil, errTorn
		}
		fields[i] = v
		n += size
	}
	keyLen, valueLen := fields[0], fields[1]
	if keyLen > maxLogKey || valueLen > uint64(r.size) {
		return 0, nil, nil, errTorn
	}
	if r.at+int64(n)+int64(keyLen+valueLen)+4 > r.size {
		return 0, nil, nil, errTorn
	}
	all := n + int(keyLen+valueLen) + 4
	r.buf = slices.Grow(r.buf[:0], all)[:all]
	if _, err := io.ReadFull(r.in, r.buf); err != nil {
		return 0, nil, nil, err
	}
	r.sum.Reset()
	_, _ = r.sum.Write(r.buf[:all-4])
	if r.sum.Sum32() != binary.BigEndian.Uint32(r.buf[all-4:]) {
		return 0, nil, nil, errTorn
	}
	r.at, r.expiry = r.at+int64(all), fields[2]
	return r.buf[0], r.buf[n : n+int(fields[0])], r.buf[n+int(fields[0]) : all-4], nil
}
