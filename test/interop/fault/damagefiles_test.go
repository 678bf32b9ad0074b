package fault

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"zebu/test/harness/peers"
)

// savedFile is a file of a stopped member.
type savedFile struct {
	data     []byte // without the zeros at its end, which are most of a preallocated file
	size     int64
	modified time.Time
}

// write also restores the time of modification, because a failing disk does not change that.
func (f savedFile) write(path string) error {
	return errors.Join(
		os.MkdirAll(filepath.Dir(path), 0o750),
		os.WriteFile(path, f.data, 0o600),
		os.Truncate(path, max(f.size, int64(len(f.data)))),
		os.Chtimes(path, f.modified, f.modified))
}

// savedDir has the files of a member, by their paths in its directory.
type savedDir map[string]savedFile

const serverLog = "server.log"

func saveDir(dir string) (savedDir, error) {
	saved := savedDir{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || name == serverLog {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		data, err := os.ReadFile(filepath.Join(dir, name))
		data = bytes.Clone(bytes.TrimRight(data, "\x00"))
		saved[name] = savedFile{data, info.Size(), info.ModTime()}
		return err
	})
	return saved, err
}

func (d savedDir) restore(dir string) error {
	err := os.RemoveAll(dir)
	for name, f := range d {
		err = errors.Join(err, f.write(filepath.Join(dir, name)))
	}
	// The fixture keeps the zoo.cfg of a member that has a log.
	return errors.Join(err, os.WriteFile(filepath.Join(dir, serverLog), nil, 0o600))
}

// numbers matches the parts of a name that differ among the files of one kind.
var numbers = regexp.MustCompile(`\b[0-9a-f]+([.-][0-9a-f]+)*\b`)

// targets returns the files to damage, by names that are the same in each run. These are the newest
// file of each kind, and some older ones. So a new kind of file is tested without a change here.
func (d savedDir) targets() map[string]string {
	older := map[string][]string{
		"log.N":      {"previous-", "third-"},
		"snapshot.N": {"previous-"},
		"N.sst":      {"previous-"},
	}
	byKind := map[string][]string{}
	for _, path := range slices.Backward(slices.Sorted(maps.Keys(d))) {
		kind := numbers.ReplaceAllString(filepath.Base(path), "N")
		byKind[kind] = append(byKind[kind], path)
	}
	targets := map[string]string{}
	for kind, paths := range byKind {
		prefixes := append([]string{""}, older[kind]...)
		for i := range min(len(paths), len(prefixes)) {
			targets[prefixes[i]+kind] = paths[i]
		}
	}
	return targets
}

// damage is one way in which a file goes bad.
type damage string

const (
	zerosAtEnd   damage = "zeros"
	zerosAtStart damage = "zeros-at-start"
	junkAtEnd    damage = "junk"
	junkInMiddle damage = "junk-in-middle"
	bitAtEnd     damage = "bit"           // the epoch 4 becomes 6, which is above that of the next leader
	bitInMiddle  damage = "bit-in-middle" // it becomes 0
	missing      damage = "missing"
	emptied      damage = "empty"
	unreadable   damage = "EIO"
)

const blockSize = 4096

// damages returns the kinds of damage that have different effects on the file.
func (f savedFile) damages() []damage {
	kinds := []damage{junkAtEnd, missing, unreadable}
	if len(f.data) > 0 {
		kinds = append(kinds, zerosAtEnd, bitAtEnd, bitInMiddle, emptied)
	}
	if len(f.data) > blockSize {
		kinds = append(kinds, zerosAtStart, junkInMiddle)
	}
	return kinds
}

// apply damages the file f, which is at path.
func (d damage) apply(f savedFile, path string) error {
	f.data = bytes.Clone(f.data)
	if len(f.data) == 0 {
		f.data = make([]byte, blockSize)
	}
	size := len(f.data)
	block := func(from int) []byte { return f.data[max(from, 0):min(from+blockSize, size)] }
	junk := rand.NewChaCha8([32]byte{}) // its Read cannot fail
	switch d {
	case zerosAtEnd:
		clear(block(size - blockSize))
	case zerosAtStart:
		clear(block(0))
	case junkAtEnd:
		_, _ = junk.Read(block(size - blockSize))
	case junkInMiddle:
		_, _ = junk.Read(block((size - blockSize) / 2))
	case bitAtEnd:
		f.data[len(bytes.TrimRight(f.data, "\n"))-1] ^= 2
	case bitInMiddle:
		f.data[(size-1)/2] ^= 4
	case emptied:
		f.data, f.size = nil, 0
	case missing:
		return os.Remove(path)
	case unreadable:
		return nil // see unreadableFactory
	}
	return f.write(path)
}

// unreadableFactory starts servers whose reads of one path fail with EIO, even if they replace the
// file. Reads through a mapping do not fail.
type unreadableFactory struct {
	peers.Factory
	path string
}

func (f unreadableFactory) Command(cfg string, properties []string) *exec.Cmd {
	const calls = "read,pread64"
	// With -D, the server is the child of the test, and strace ends with it.
	args := []string{
		"-D", "-f", "--seccomp-bpf", "-qq", "-o", os.DevNull, "-P", f.path,
		"-e", "trace=" + calls, "-e", "inject=" + calls + ":error=EIO",
	}
	return exec.Command("strace", append(args, f.Factory.Command(cfg, properties).Args...)...)
}
