//go:build amd64 || arm64

package powercut

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// image is a file or a directory in memory.
type image struct {
	contents
	entries map[string]*image
}

type contents struct {
	mode     fs.FileMode
	modified time.Time
	size     int64
	data     []byte // without the zeros at the end; the target of a link
	sum      uint32
}

func readContents(path string, info fs.FileInfo) (c contents, err error) {
	c = contents{mode: info.Mode(), modified: info.ModTime()}
	if c.mode.IsRegular() {
		c.size = info.Size()
		c.data, err = readSparse(path)
	} else if c.mode.Type() == fs.ModeSymlink {
		var target string
		target, err = os.Readlink(path)
		c.data = []byte(target)
	}
	c.sum = crc32.ChecksumIEEE(c.data)
	return c, err
}

// readSparse does not read the hole at the end of a file. That is most of a log.
func readSparse(path string) ([]byte, error) {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd)
	var end int64
	for {
		next, err := unix.Seek(fd, end, unix.SEEK_DATA)
		if err == nil {
			next, err = unix.Seek(fd, next, unix.SEEK_HOLE)
		}
		if errors.Is(err, unix.ENXIO) { // no more data
			break
		}
		if err != nil {
			return nil, err
		}
		end = next
	}
	data := make([]byte, end)
	_, err = unix.Pread(fd, data, 0)
	return bytes.Clone(bytes.TrimRight(data, "\x00")), err
}

// list returns a line for each file. For those that match a pattern, it has only the pattern.
func (im *image) list(prefix string, scratch []string) string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(im.entries)) {
		e := im.entries[name]
		i := slices.IndexFunc(scratch, func(pattern string) bool {
			matches, _ := filepath.Match(pattern, name)
			return matches
		})
		switch {
		case i >= 0:
			b.WriteString(prefix + scratch[i] + "\n")
		case e.mode.IsDir():
			b.WriteString(prefix + name + "/\n" + e.list(prefix+name+"/", scratch))
		default:
			fmt.Fprintf(&b, "%s%s (%d bytes, checksum %x)\n", prefix, name, e.size, e.sum)
		}
	}
	return b.String()
}

// replace gives a directory the entries of the image. All files are new, so no lock remains.
func (im *image) replace(dir string) error {
	old, err := os.ReadDir(dir)
	for _, e := range old {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
	}
	for name, e := range im.entries {
		err = errors.Join(err, e.create(filepath.Join(dir, name)))
	}
	return err
}

func (im *image) create(path string) error {
	switch im.mode.Type() {
	case fs.ModeDir:
		return errors.Join(os.Mkdir(path, im.mode.Perm()), im.replace(path))
	case fs.ModeSymlink:
		return os.Symlink(string(im.data), path)
	}
	err := os.WriteFile(path, im.data, im.mode.Perm())
	if im.size > int64(len(im.data)) {
		err = errors.Join(err, os.Truncate(path, im.size))
	}
	return errors.Join(err, os.Chtimes(path, im.modified, im.modified))
}
