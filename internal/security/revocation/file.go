package revocation

import (
	"crypto/sha256"
	"errors"
	"os"
	"sync"
	"time"
)

// timeGranularity is how long after a change of a file another one may leave the same time.
const timeGranularity = 2 * time.Second

// files has the files that were read, by path. All ports share them, because they can be large.
var files table[string, file]

// file is the parsed content of a file.
type file struct {
	mu    sync.Mutex  // guards the fields below
	info  os.FileInfo // before it was read. It is nil if a change might not show in it
	sum   [sha256.Size]byte
	lists []*List
	err   error
}

// ReadFile returns the lists of a file with one list in DER, or with any number of lists in PEM. It
// reads the file again only if it has changed. The caller must not change the result.
func ReadFile(path string) ([]*List, error) {
	f := files.get(path, func() *file { return &file{} })
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, errors.New("it is not a regular file") // opening a pipe would block
	case f.info != nil && isUnchanged(f.info, info):
		return f.lists, f.err
	}
	data, err := readFile(path)
	if err != nil {
		return nil, err
	}
	if sum := sha256.Sum256(data); sum != f.sum {
		f.sum = sum
		f.lists, f.err = parse(data)
	}
	f.info = info
	if now.Sub(info.ModTime()).Abs() < timeGranularity {
		f.info = nil
	}
	return f.lists, f.err
}

func isUnchanged(a, b os.FileInfo) bool {
	return os.SameFile(a, b) && a.ModTime().Equal(b.ModTime()) && a.Size() == b.Size() &&
		a.Mode() == b.Mode()
}

func readFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return readAll(f)
}
