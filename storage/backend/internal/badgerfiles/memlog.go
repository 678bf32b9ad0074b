package badgerfiles

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"hash"
	"hash/crc32"
	"io"
	"math"
	"os"
	"slices"
	"strconv"

	"go.uber.org/zap"
)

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
	paths, err := List(dir, logFiles)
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
	return nil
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

// LogEnd returns the end of the last entry of a log that has at most the given version, or 0 if
// there is none. Tests use it to simulate a power loss.
func LogEnd(log []byte, version uint64) (end int64) {
	if len(log) < logHead {
		return 0
	}
	r := newLogReader(bytes.NewReader(log[logHead:]), int64(len(log)))
	for {
		_, key, _, err := r.next()
		if err != nil || versionOf(key) > version {
			return end
		}
		end = r.at
	}
}
