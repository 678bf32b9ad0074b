package s3

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"zebu/internal/sys/vfs"
)

// seriesFile is the file of a journal, and its key, whose value is the series in the store.
const seriesFile = "series"

// adoptedKey is in the file of a backup whose log was partly uploaded without a journal.
const adoptedKey = "adopted"

// journal is a directory that records the uploads to one store. It has a file for each backup, with
// a line KEY before each upload and a line KEY=VERSION after it.
type journal string

func (s *Store) journalIn(dir, series string) journal {
	id := sha256.Sum256(fmt.Appendln(nil, s.endpoint, s, series))
	return journal(filepath.Join(dir, ".uploads", fmt.Sprintf("%x", id[:8])))
}

func (j journal) file(name string) string { return filepath.Join(string(j), path.Base(name)) }

// read returns the last value of each key. It skips lines that a crash has truncated.
func (j journal) read(name string) (map[string]string, error) {
	text, err := os.ReadFile(j.file(name))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	values := map[string]string{}
	for line := range strings.FieldsSeq(string(text)) {
		if line, isWhole := strings.CutSuffix(line, ";"); isWhole {
			key, value, _ := strings.Cut(line, "=")
			values[key] = cmp.Or(value, values[key])
		}
	}
	return values, nil
}

// add appends lines durably.
func (j journal) add(name string, lines ...string) error {
	if err := vfs.MkdirAllDurably(vfs.Guarded, string(j), 0o700); err != nil {
		return err
	}
	f, err := vfs.OpenFile(j.file(name), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString("\n" + strings.Join(lines, ";\n") + ";")
	return cmp.Or(err, f.Sync(), f.Close(), vfs.OS.SyncDir(string(j)))
}

// prune removes the files of the backups that no longer exist.
func (j journal) prune(exists func(name string) bool) {
	entries, _ := os.ReadDir(string(j)) // leftover files only take space
	for _, e := range entries {
		if e.Name() != seriesFile && !exists(e.Name()) {
			_ = vfs.RemoveAll(j.file(e.Name()))
		}
	}
}
