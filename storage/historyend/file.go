package historyend

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"path/filepath"

	"zebu/internal/sys/vfs"
	"zebu/proto"
)

// A file has a word for its state, a zxid, and the CRC-32C of both. A change is one write within a
// sector, so a crash leaves the old or the new contents.
const (
	wordSize = 4
	markSize = wordSize + 8 + 4
)

var (
	words      = [...]string{Open: "ZEND", Closed: "ZFIN", Unsynced: "ZUNS"}
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

// Append appends the contents of a file with this mark to b, which must be empty.
func (m Mark) Append(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(append(b, words[m.State]...), uint64(m.Zxid))
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// Parse returns the mark in the contents of a file.
func Parse(b []byte) Mark {
	for state := Open; state <= Unsynced && len(b) == markSize; state++ {
		m := Mark{state, proto.Zxid(binary.BigEndian.Uint64(b[wordSize:]))}
		if string(b) == string(m.Append(nil)) {
			return m
		}
	}
	return Mark{State: Damaged}
}

// readMark reads a file. An error says nothing about its contents.
func readMark(fsys vfs.FS, path string) (Mark, error) {
	b, err := contents(fsys, path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return Mark{}, nil
	case vfs.IsUnreadable(err):
		return Mark{State: Damaged}, nil
	}
	return Parse(b), err
}

func contents(fsys vfs.FS, path string) ([]byte, error) {
	f, err := fsys.Open(path)
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(io.LimitReader(f, 256))
	return b, errors.Join(err, f.Close())
}

// create writes a file durably, and returns it open.
func create(fsys vfs.FS, path string, m Mark) (vfs.File, error) {
	err := vfs.ReplaceFile(fsys, path, m.Append(nil))
	if vfs.IsDiskFull(err) { // a file that exists can be changed without more space
		if f, err := overwrite(fsys, path, m); err == nil {
			return f, nil
		}
	}
	if err != nil {
		return nil, fmt.Errorf("write %s: %w", path, err)
	}
	return fsys.OpenWrite(path)
}

func overwrite(fsys vfs.FS, path string, m Mark) (vfs.File, error) {
	f, err := fsys.OpenWrite(path)
	if err != nil {
		return nil, err
	}
	_, err = f.WriteAt(m.Append(nil), 0)
	err = errors.Join(err, f.Truncate(markSize), f.Sync(), fsys.SyncDir(filepath.Dir(path)))
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// remove removes files durably and in their order, if they exist.
func remove(fsys vfs.FS, paths ...string) error {
	for _, path := range paths {
		err := fsys.Remove(path)
		if err == nil {
			err = fsys.SyncDir(filepath.Dir(path))
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
