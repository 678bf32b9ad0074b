package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/storage/filenames"
)

const (
	acceptedEpochName = filenames.AcceptedEpoch
	currentEpochName  = filenames.CurrentEpoch
)

// AcceptedEpoch returns the last epoch that this server has accepted from a leader
// (docs/protocol/zab.md#durability). The error is fs.ErrNotExist if it has never been written.
func (s *Store) AcceptedEpoch() (proto.Epoch, error) { return s.readEpoch(acceptedEpochName) }

// SetAcceptedEpoch writes the file acceptedEpoch. If it returns nil, the file is durable.
func (s *Store) SetAcceptedEpoch(e proto.Epoch) error {
	if err := s.renewLineage(e); err != nil {
		return fmt.Errorf("rename the file %sEPOCH: %w", filenames.Ensemble, err)
	}
	return s.writeEpoch(acceptedEpochName, e)
}

// CurrentEpoch returns the epoch of the last leader with whose history this server was synchronised
// (docs/protocol/zab.md#durability). The error is fs.ErrNotExist if it has never been written.
func (s *Store) CurrentEpoch() (proto.Epoch, error) { return s.readEpoch(currentEpochName) }

// SetCurrentEpoch writes the file currentEpoch. If it returns nil, the file is durable. The caller
// must have made the history of that epoch's leader durable. Therefore SetCurrentEpoch also removes
// the marker file of an incomplete history; see [Store.SetIncomplete].
func (s *Store) SetCurrentEpoch(e proto.Epoch) error {
	if err := s.writeEpoch(currentEpochName, e); err != nil {
		return err
	}
	if err := s.markComplete(); err != nil {
		return fmt.Errorf("mark the history as complete: %w", err)
	}
	return nil
}

// readEpoch reads an epoch file. If only <name>.tmp exists, an earlier process has renamed it
// without syncing the directory, and the rename was lost. readEpoch then uses <name>.tmp, if it
// contains a number.
//
// The caller acts on the result. So readEpoch first makes it durable: the process that wrote the
// file may have ended before it could do that.
func (s *Store) readEpoch(name string) (proto.Epoch, error) {
	if err := s.checkEpochs(); err != nil {
		return 0, err
	}
	if e, ok := s.restoredEpoch(name); ok {
		return e, nil
	}
	path := filepath.Join(s.snapDir, name)
	e, err := parseEpoch(s.opt.FS, path)
	if errors.Is(err, fs.ErrNotExist) {
		if recovered, tmpErr := parseEpoch(s.opt.FS, path+".tmp"); tmpErr == nil {
			return recovered, s.writeEpoch(name, recovered)
		}
	}
	if err == nil {
		err = s.syncEpoch(path)
	}
	if err != nil {
		return 0, fmt.Errorf("read %s: %w", name, err)
	}
	return e, nil
}

func (s *Store) syncEpoch(path string) error {
	f, err := s.opt.FS.OpenWrite(path)
	if err != nil {
		return err
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return err
	}
	return s.opt.FS.SyncDir(s.snapDir)
}

func parseEpoch(fsys vfs.FS, path string) (proto.Epoch, error) {
	f, err := fsys.Open(path)
	if err != nil {
		return 0, err
	}
	b, err := io.ReadAll(io.LimitReader(f, 64))
	if err := errors.Join(err, f.Close()); err != nil {
		return 0, err
	}
	n, err := strconv.ParseInt(strings.TrimSpace(string(b)), 10, 64)
	if err != nil || n < 0 {
		return 0, &CorruptError{path, 0, fmt.Sprintf("%q is not an epoch", b)}
	}
	return proto.Epoch(n), nil
}

// writeEpoch replaces an epoch file. After a crash, the file has either the old or the new content.
// It is synced even if the log is not (forceSync=no). Epochs change rarely, and if a server forgets
// its vote, two leaders can be elected.
func (s *Store) writeEpoch(name string, e proto.Epoch) error {
	err := s.checkEpochs()
	if err == nil {
		err = s.copyEpoch(name, e)
	}
	if err == nil {
		s.forgetRestoredEpoch(name)
		err = s.writeEpochFile(name, e)
	}
	if err != nil {
		return fmt.Errorf("write %s %d: %w", name, e, err)
	}
	return nil
}

func (s *Store) writeEpochFile(name string, e proto.Epoch) error {
	return s.replaceFile(filepath.Join(s.snapDir, name), []byte(strconv.FormatInt(int64(e), 10)))
}

func (s *Store) replaceFile(path string, content []byte) error {
	return vfs.ReplaceFile(s.opt.FS, path, content)
}
