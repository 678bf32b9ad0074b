package backend

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
)

const (
	segmentSuffix = ".segment"
	// segmentMemTables is the size at which a segment is full, in memtables.
	segmentMemTables = 4
	// defaultMaxInline is the size of the largest value of a change that Badger gets itself.
	defaultMaxInline = 256
	// extentMeta is Badger's user meta of a record whose value begins with an extent.
	extentMeta = 2
	extentLen  = 4 * 4
	// writeBufferBytes is how many bytes of values are passed to the system at once.
	writeBufferBytes = 256 << 10
)

// extent says where in a segment a value is. Badger stores it instead of the value.
type extent struct {
	segment, offset, size uint32
	sum                   uint32 // CRC-32C of the record's key and the value
}

func (e extent) end() int64 { return int64(e.offset) + int64(e.size) }

func (e extent) append(b []byte) []byte {
	for _, v := range [...]uint32{e.segment, e.offset, e.size, e.sum} {
		b = binary.BigEndian.AppendUint32(b, v)
	}
	return b
}

// decodeExtent decodes the extent at the start of a record.
func decodeExtent(b []byte) (extent, error) {
	if len(b) < extentLen {
		return extent{}, fmt.Errorf("%w: an extent of %d bytes", mvcc.ErrDamaged, len(b))
	}
	u := binary.BigEndian.Uint32
	return extent{u(b), u(b[4:]), u(b[8:]), u(b[12:])}, nil
}

// segment is a file with values, one after the other. Bytes that it has never change.
type segment struct {
	vfs.File
	number uint32
	size   int64
	live   atomic.Int64 // bytes to which records refer
	// obsolete is set when live has become 0 for good. Old views may still read the file.
	obsolete bool
}

// segments stores the values of changes; see "Segments" in the documentation of the package. Any
// goroutine may call file, liveBytes and remove. The other methods need Backend.writeMu.
type segments struct {
	fs        vfs.FS
	dir       string
	full      int64 // size at which the next segment begins
	maxInline int   // defaultMaxInline, except in tests
	maxOffset int64 // the largest offset that an extent can have, except in tests

	current *segment // the segment that gets new values, or nil
	last    uint32   // the highest number in use
	buf     []byte   // the end of current, before it is written
	emptied []obsoleteFile

	mu   sync.RWMutex
	open map[uint32]*segment
}

func newSegments(fsys vfs.FS, dir string, full int64) *segments {
	return &segments{
		fs:        fsys,
		dir:       dir,
		full:      full,
		maxInline: defaultMaxInline,
		maxOffset: math.MaxUint32,
		open:      map[uint32]*segment{},
	}
}

func (s *segments) path(number uint32) string {
	return filepath.Join(s.dir, fmt.Sprintf("%06d%s", number, segmentSuffix))
}

func (s *segments) file(number uint32) (*segment, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if f := s.open[number]; f != nil {
		return f, nil
	}
	return nil, fmt.Errorf("%w: %s is missing", mvcc.ErrDamaged, s.path(number))
}

// openAll opens the files in the directory for reading. They have no live bytes yet.
func (s *segments) openAll() error {
	names, err := s.fs.ReadDir(s.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, name := range names {
		n, err := strconv.ParseUint(strings.TrimSuffix(name, segmentSuffix), 10, 32)
		if err != nil || name != filepath.Base(s.path(uint32(n))) {
			continue
		}
		f, err := s.fs.Open(s.path(uint32(n)))
		if err != nil {
			return err
		}
		added := s.add(uint32(n), f)
		if added.size, err = f.Size(); err != nil {
			return err
		}
	}
	return nil
}

func (s *segments) add(number uint32, f vfs.File) *segment {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open[number] = &segment{File: f, number: number}
	s.last = max(s.last, number)
	return s.open[number]
}

// write appends the values of changes, and waits until they are on disk. After an error, later
// values go to another file, because the state of this one is unknown.
func (s *segments) write(changes []mvcc.Op) ([]extent, error) {
	if len(changes) == 0 {
		return nil, nil
	}
	if s.current != nil && s.current.size >= s.full {
		s.seal()
	}
	first, last := s.current, s.last
	extents, err := s.append(changes)
	for err == nil && len(extents) < len(changes) {
		s.current = nil // seal would find it empty, because its new values are not counted yet
		var more []extent
		more, err = s.append(changes[len(extents):])
		extents = append(extents, more...)
	}
	if err == nil {
		return extents, nil
	}
	// No record has ever referred to the new files. On a full disk, each attempt would leave one.
	for _, f := range s.all() {
		if f.number > last {
			err = errors.Join(err, s.remove(f))
		}
	}
	s.current = first
	s.seal()
	return nil, err
}

// append writes as many values to one file as its offsets allow. So its size can exceed the limit
// by one batch.
func (s *segments) append(changes []mvcc.Op) ([]extent, error) {
	if s.current == nil {
		if err := s.create(); err != nil {
			return nil, err
		}
	}
	f := s.current
	changes = s.fitting(changes)
	extents := make([]extent, len(changes))
	s.buf = s.buf[:0]
	for i, c := range changes {
		offset := f.size + int64(len(s.buf))
		sum := mvcc.OutlineOf(c.Key, c.Value).Checksum
		extents[i] = extent{f.number, uint32(offset), uint32(len(c.Value)), sum}
		s.buf = append(s.buf, c.Value...)
		if len(s.buf) < writeBufferBytes && i < len(changes)-1 {
			continue
		}
		n, err := f.WriteAt(s.buf, f.size)
		f.size, s.buf = f.size+int64(n), s.buf[:0]
		if err != nil {
			return nil, err
		}
	}
	return extents, f.Sync()
}

// fitting returns the first changes, as far as their values can begin in the current segment.
func (s *segments) fitting(changes []mvcc.Op) []mvcc.Op {
	offset := s.current.size
	for i, c := range changes {
		if offset > s.maxOffset {
			return changes[:i]
		}
		offset += int64(len(c.Value))
	}
	return changes
}

func (s *segments) create() error {
	f, err := s.fs.Create(s.path(s.last + 1))
	if err != nil {
		return err
	}
	s.current = s.add(s.last+1, f)
	return s.fs.SyncDir(s.dir)
}

// seal ends the current segment.
func (s *segments) seal() {
	if f := s.current; f != nil {
		s.current = nil
		s.noteIfEmpty(f)
	}
}

// refer counts a new record with an extent.
func (s *segments) refer(e extent) error {
	f, err := s.file(e.segment)
	if err != nil {
		return err
	}
	if e.end() > f.size {
		return fmt.Errorf("%w: %s has less than %d bytes", mvcc.ErrDamaged, f.Name(), e.end())
	}
	f.live.Add(int64(e.size))
	return nil
}

// unrefer counts a record with an extent that is deleted or replaced.
func (s *segments) unrefer(e extent) error {
	f, err := s.file(e.segment)
	if err != nil {
		return err
	}
	f.live.Add(-int64(e.size))
	if f.live.Load() < 0 {
		return fmt.Errorf("%s: more values are deleted than were written", f.Name())
	}
	s.noteIfEmpty(f)
	return nil
}

func (s *segments) noteIfEmpty(f *segment) {
	if f.live.Load() > 0 || f == s.current {
		return
	}
	f.obsolete = true
	remove := func() error { return s.remove(f) }
	s.emptied = append(s.emptied, obsoleteFile{remove: remove, size: uint64(f.size)})
}

// takeEmptied returns the segments that have become obsolete since the last call.
func (s *segments) takeEmptied() []obsoleteFile {
	emptied := s.emptied
	s.emptied = nil
	return emptied
}

func (s *segments) remove(f *segment) error {
	s.mu.Lock()
	delete(s.open, f.number)
	s.mu.Unlock()
	return errors.Join(f.Close(), s.fs.Remove(s.path(f.number)))
}

func (s *segments) all() []*segment {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.Collect(maps.Values(s.open))
}

func (s *segments) liveBytes() (sum int64) {
	for _, f := range s.all() {
		sum += f.live.Load()
	}
	return sum
}

// removeIf removes segments at once. No view may need them, and no state that a crash can leave.
func (s *segments) removeIf(unused func(*segment) bool) (err error) {
	s.current, s.emptied = nil, nil
	for _, f := range s.all() {
		if unused(f) {
			err = errors.Join(err, s.remove(f))
		}
	}
	return err
}

func (s *segments) close() (err error) {
	for _, f := range s.all() {
		err = errors.Join(err, f.Close())
	}
	return err
}
