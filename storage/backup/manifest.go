package backup

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"

	"zebu/internal/sys/vfs"
)

const (
	manifestName = "backup.json" // sorts before the log, so most programs copy it first
	znodesName   = "znodes"
	etcdName     = "etcd"
	logName      = "log"

	format   = 1
	fileMode = 0o600
	dirMode  = 0o700
)

// Backup is a snapshot and the transactions after it.
type Backup struct {
	Path string
	Manifest
}

// Manifest describes the files of a backup.
type Manifest struct {
	Series string   `json:"series"` // random, and the same for all backups in a directory
	Number int      `json:"number"` // the first backup of a series has 1
	First  Position `json:"first"`  // where the snapshot was taken
	Last   Position `json:"last"`   // where the log ends
	Txns   int64    `json:"transactions"`
	// Continues says that the log of the backup before was followed up to this snapshot. Zxids
	// alone do not show that, because the AdminServer's restore replaces a state and keeps its
	// zxid.
	Continues bool `json:"continues,omitempty"`
	// Unverified says that no server could confirm that it has the history of the backup before.
	Unverified bool `json:"unverified,omitempty"`

	Znodes fileSum `json:"znodes"`
	Etcd   fileSum `json:"etcd"`
	// Log has the checksum of the last frame. The checksums of the frames continue that of Znodes,
	// so the log of another snapshot is invalid from its first frame.
	Log fileSum `json:"log"`
}

// Size returns the size of the data files in bytes.
func (m *Manifest) Size() int64 { return m.Znodes.Size + m.Etcd.Size + m.Log.Size }

// fileSum is the size and the checksum of what was written to it.
type fileSum struct {
	Size int64  `json:"size"`
	CRC  uint32 `json:"crc32c"`
}

func (s *fileSum) Write(b []byte) (int, error) {
	s.Size += int64(len(b))
	s.CRC = crc32.Update(s.CRC, castagnoli, b)
	return len(b), nil
}

// manifestFile is the content of backup.json.
type manifestFile struct {
	Format   int             `json:"zebuBackup"`
	Manifest json.RawMessage `json:"manifest"`
	CRC      uint32          `json:"crc32c"`
}

func (b *Backup) file(name string) string { return filepath.Join(b.Path, name) }

// readError returns the error for a file that cannot be read, or has the wrong contents.
func (b *Backup) readError(name string, cause error) error {
	if errors.Is(cause, os.ErrPermission) {
		return cause
	}
	return fmt.Errorf("%s: %w: %w", b.file(name), ErrCorrupt, cause)
}

var errChecksum = errors.New("the checksum is wrong")

func readManifest(path string) (*Backup, error) {
	b := &Backup{Path: path}
	var f manifestFile
	data, err := os.ReadFile(b.file(manifestName))
	if err == nil {
		err = json.Unmarshal(data, &f)
	}
	switch {
	case err != nil:
	case f.Format != format:
		return nil, fmt.Errorf("%s is not from zebu backup, or from a later version of zebu",
			b.file(manifestName))
	case f.CRC != crc32.Checksum(f.Manifest, castagnoli):
		err = errChecksum
	default:
		err = json.Unmarshal(f.Manifest, &b.Manifest)
	}
	if err != nil {
		return nil, b.readError(manifestName, err)
	}
	return b, nil
}

// writeManifest replaces the manifest atomically and durably.
func (b *Backup) writeManifest(m *Manifest) error {
	data, err := json.Marshal(m)
	if err != nil {
		return err
	}
	file := manifestFile{format, data, crc32.Checksum(data, castagnoli)}
	err = vfs.Replace(vfs.Guarded, vfs.Replacement{
		Path:  b.file(manifestName),
		Temp:  b.file("tmp." + manifestName),
		Perm:  fileMode,
		Write: func(f vfs.File) error { return json.NewEncoder(f).Encode(file) },
	})
	if err == nil {
		b.Manifest = *m
	}
	return err
}

func createFile(path string) (*os.File, error) {
	return vfs.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, fileMode)
}

func createEmptyFile(path string) error {
	f, err := createFile(path)
	if err != nil {
		return err
	}
	return f.Close()
}
