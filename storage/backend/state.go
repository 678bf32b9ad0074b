package backend

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/storage/filenames"
)

// state is the contents of the file STATE, which says what part of the directory is known to be on
// disk. The file exists before Badger writes anything, and is always replaced as a whole.
type state struct {
	clearPending bool   // all records are being removed
	seq          uint64 // the last batch on disk
	version      uint64 // the version of Badger's last write on disk
	base         uint64 // the version before the first write, if there are no tables
	hasSegments  bool   // there may be segments, so the directory has format 3
}

// guardName is the file that is locked while the directory is open. Badger's own lock comes too
// late: it does not cover the preparation of the directory.
const guardName = filenames.KeysLock

const (
	stateName  = filenames.KeysState
	stateMagic = "zebu\x00\x00\x00" // followed by one of the versions below
	stateHead  = len(stateMagic) + 1
	stateLen   = stateHead + 4*8 + 4

	plainVersion    = 1 // formats 1 and 2
	segmentsVersion = 3
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// readState reads the file. found is false if it does not exist.
func readState(dir string) (s state, found bool, err error) {
	b, err := os.ReadFile(filepath.Join(dir, stateName))
	if errors.Is(err, os.ErrNotExist) {
		return s, false, nil
	}
	if err != nil {
		return s, false, err
	}
	if len(b) != stateLen || string(b[:len(stateMagic)]) != stateMagic ||
		crc32.Checksum(b[:stateLen-4], castagnoli) != binary.BigEndian.Uint32(b[stateLen-4:]) {
		return s, false, fmt.Errorf("%w: file %s", mvcc.ErrDamaged, stateName)
	}
	version := b[len(stateMagic)]
	if version != plainVersion && version != segmentsVersion {
		return s, false, fmt.Errorf("it has format %d, which needs a newer version of zebu", version)
	}
	at := func(i int) uint64 { return binary.BigEndian.Uint64(b[stateHead+8*i:]) }
	return state{at(0) != 0, at(1), at(2), at(3), version == segmentsVersion}, true, nil
}

// write replaces the file and waits until it is on disk.
func (s state) write(dir string) error {
	b := append([]byte(stateMagic), plainVersion)
	if s.hasSegments {
		b[len(stateMagic)] = segmentsVersion
	}
	clearing := uint64(0)
	if s.clearPending {
		clearing = 1
	}
	for _, v := range []uint64{clearing, s.seq, s.version, s.base} {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
	path := filepath.Join(dir, stateName)
	return vfs.Replace(vfs.OS,
		vfs.Replacement{Path: path, Temp: path + ".new", Write: vfs.Content(b)})
}

// allowSegments records in STATE that there may be segments. Versions of zebu that would take an
// extent for a value refuse the directory from then on. The caller holds writeMu.
func (b *Backend) allowSegments() error {
	if b.segments.current != nil {
		return nil
	}
	b.disk.Lock()
	defer b.disk.Unlock()
	if b.state.hasSegments {
		return nil
	}
	s := b.state
	s.hasSegments = true
	if err := s.write(b.dir); err != nil {
		return err
	}
	b.state = s
	return nil
}
