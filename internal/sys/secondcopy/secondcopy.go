// Package secondcopy protects small text files whose format has no room for a checksum.
//
// Beside such a file is copy.NAME. It has the file's text, the file's time of modification, and a
// checksum. Operators and other programs change the file and not the copy, so a difference alone is
// no damage. The copy counts only if the file is in a state in which no editor leaves it:
//
//   - The file is missing, unreadable or empty, or has control characters.
//   - Its text has changed, although its size and its time of modification have not.
//
// The copy is not synced, and a failure to write it is ignored, because the file does not need it.
// [Repair] makes it again.
package secondcopy

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"zebu/internal/sys/vfs"
	"zebu/internal/text/textfile"
)

// version is a file at one moment.
type version struct {
	text     []byte
	modified int64 // in nanoseconds since 1970
	perm     fs.FileMode
}

func readVersion(path string) (version, error) {
	text, err := textfile.ReadBytes(path)
	if err != nil {
		return version{}, err
	}
	info, err := os.Stat(path)
	if err != nil {
		return version{}, err
	}
	return version{text, info.ModTime().UnixNano(), info.Mode().Perm()}, nil
}

// encode returns the contents of the copy: a line with the checksum and the time, and the text.
func (v version) encode() []byte {
	rest := fmt.Appendf(nil, "%d\n%s", v.modified, v.text)
	return fmt.Appendf(nil, "%08x %s", crc32.ChecksumIEEE(rest), rest)
}

// Path returns the path of a file's copy.
func Path(path string) string {
	return filepath.Join(filepath.Dir(path), "copy."+filepath.Base(path))
}

func readCopy(path string) (v version, valid bool) {
	file, err := readVersion(Path(path))
	if err != nil {
		return v, false
	}
	head, text, _ := bytes.Cut(file.text, []byte("\n"))
	v = version{text: text, perm: file.perm}
	_, err = fmt.Sscanf(string(head), "%x %d", new(uint32), &v.modified)
	return v, err == nil && bytes.Equal(v.encode(), file.text)
}

// writeCopy makes the copy of a file that has the given text.
func writeCopy(path string, text []byte) {
	info, err := os.Stat(path)
	if err != nil {
		return
	}
	v := version{text: text, modified: info.ModTime().UnixNano()}
	if old, valid := readCopy(path); valid && bytes.Equal(old.encode(), v.encode()) {
		return
	}
	removeCopy(path) // an old copy must not stay if the disk is full
	_ = vfs.Replace(vfs.OS, vfs.Replacement{
		Path:   Path(path),
		Perm:   info.Mode().Perm(),
		NoSync: true,
		Write:  vfs.Content(v.encode()),
	})
}

// removeCopy ignores errors. In a directory that cannot be changed, the file stays as it is too.
func removeCopy(path string) { _ = os.Remove(Path(path)) }

// choose returns the file, or its copy if the file is damaged.
func choose(path string) (v version, damaged bool, err error) {
	file, err := readVersion(path)
	kept, valid := readCopy(path)
	switch {
	case !valid:
	case err != nil:
		damaged = errors.Is(err, fs.ErrNotExist) || vfs.IsUnreadable(err)
	case !bytes.Equal(file.text, kept.text):
		isUnedited := file.modified == kept.modified && len(file.text) == len(kept.text)
		damaged = isUnedited || !isText(file.text)
	}
	if damaged {
		return kept, true, nil
	}
	return file, false, err
}

// utf16Text matches two ASCII characters in UTF-16.
var utf16Text = regexp.MustCompile(`([ -~]\x00){2}`)

func isText(b []byte) bool {
	// The reader may refuse an edit in UTF-16, but it must not be undone.
	if utf16Text.Match(b) && !bytes.Contains(b, []byte{0, 0}) {
		return true
	}
	text, err := textfile.Decode(b)
	isControl := func(r rune) bool { return r < ' ' && !strings.ContainsRune("\t\n\f\r", r) }
	return err == nil && len(text) > 0 && !bytes.ContainsFunc(text, isControl)
}

// Exists reports whether a file has a copy.
func Exists(path string) bool {
	_, err := os.Stat(Path(path))
	return err == nil
}

// Read returns the text of a file, from its copy if the file is damaged. It changes nothing.
func Read(path string) ([]byte, error) {
	v, _, err := choose(path)
	return v.text, err
}

// ReadOptional is [Read] for a file that others may remove, so that its absence is no damage.
func ReadOptional(path string) ([]byte, error) {
	if _, err := os.Stat(path); err != nil {
		return nil, err
	}
	return Read(path)
}

// Write replaces a file atomically and durably, and then its copy. perm is as in [vfs.Replacement].
func Write(path string, text []byte, perm fs.FileMode) error {
	// A crash must leave neither a copy that is out of date, nor a damaged file without its copy.
	if _, damaged, _ := choose(path); !damaged {
		removeCopy(path)
	}
	err := vfs.Replace(vfs.OS, vfs.Replacement{Path: path, Perm: perm, Write: vfs.Content(text)})
	if err == nil {
		writeCopy(path, text)
	}
	return err
}

// Remove removes a file and its copy.
func Remove(path string) error {
	removeCopy(path)
	return os.Remove(path)
}

// Repair restores a damaged file from its copy, or else brings the copy up to date.
func Repair(path string) (wasDamaged bool, err error) {
	v, damaged, err := choose(path)
	if damaged {
		return true, Write(path, v.text, v.perm)
	}
	if err == nil {
		writeCopy(path, v.text)
	}
	return false, err
}
