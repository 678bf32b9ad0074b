package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"

	"go.uber.org/zap"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/storage/filenames"
)

// This file keeps the copies of the epochs. The package documentation explains the rules.

// copyPrefix begins the name of the copy of an epoch: copy.acceptedEpoch.5.
const copyPrefix = filenames.Copy

// epochCheck is the result of comparing the epoch files with their copies.
type epochCheck struct {
	done    bool
	renewed bool // another program has entered an epoch
	// restored has the epoch of a damaged file, until the next write. The file is not read again,
	// because a read-only file system cannot replace it, and a failing disk may fail again.
	restored map[string]proto.Epoch
}

// epochPair is an epoch file and its copy.
type epochPair struct {
	name    string
	epoch   proto.Epoch
	err     error       // why the file has no epoch
	copied  proto.Epoch // the highest one
	copies  []string    // the paths of the copies; there is one unless directories were mixed
	hasCopy bool
}

func (p *epochPair) isMissing() bool { return errors.Is(p.err, fs.ErrNotExist) }

// isRenewed reports whether a program that writes no copies has stored a later epoch.
func (p *epochPair) isRenewed() bool { return p.err == nil && p.hasCopy && p.epoch > p.copied }

func (p *epochPair) agrees() bool {
	if p.err != nil {
		return p.isMissing() && len(p.copies) == 0
	}
	return p.hasCopy && p.epoch == p.copied
}

// checkEpochs compares the epoch files with their copies, before the first use of either.
// It restores a damaged file, or else brings the copies up to date.
func (s *Store) checkEpochs() error {
	s.epochMu.Lock()
	defer s.epochMu.Unlock()
	if s.epochs.done {
		return nil
	}
	if err := s.compareEpochs(); err != nil {
		return fmt.Errorf("compare the epochs with their copies: %w", err)
	}
	s.epochs.done = true
	return nil
}

func (s *Store) compareEpochs() error {
	accepted, err := s.readEpochPair(acceptedEpochName)
	if err != nil {
		return err
	}
	current, err := s.readEpochPair(currentEpochName)
	if err != nil || (accepted.agrees() && current.agrees()) {
		return err
	}
	damaged, err := s.damagedEpoch(&accepted, &current)
	if err != nil {
		return err
	}
	if damaged != nil {
		return s.restoreEpoch(damaged)
	}
	if accepted.err == nil && accepted.epoch < accepted.copied { // older files have come back
		if err := s.restoreEpoch(&accepted); err != nil {
			return err
		}
		accepted.epoch = accepted.copied
	}
	s.epochs.renewed = current.isRenewed()
	if s.epochs.renewed {
		// The mark is out of date too. Nothing would show that once the copies agree.
		// A killed process may have removed its files without a sync.
		err := errors.Join(s.log.mark.Remove(),
			s.opt.FS.SyncDir(s.logDir), s.opt.FS.SyncDir(s.snapDir))
		if err != nil {
			return err
		}
	}
	return s.renewCopies(&accepted, &current)
}

func (s *Store) readEpochPair(name string) (epochPair, error) {
	p := epochPair{name: name}
	p.epoch, p.err = parseEpoch(s.opt.FS, filepath.Join(s.snapDir, name))
	if _, damaged := CorruptionReason(p.err); p.err != nil && !damaged && !p.isMissing() {
		return p, p.err
	}
	var err error
	p.copies, err = s.copiesOf(name)
	for _, path := range p.copies {
		if n, err := strconv.ParseUint(strings.TrimPrefix(filepath.Ext(path), "."), 10, 63); err == nil {
			p.copied, p.hasCopy = max(p.copied, proto.Epoch(n)), len(p.copies) == 1
		}
	}
	return p, err
}

// damagedEpoch returns the pair whose file must be restored from its copy.
// It returns nil if another program or an operator has changed the files.
func (s *Store) damagedEpoch(accepted, current *epochPair) (*epochPair, error) {
	p, other := accepted, current
	if p.agrees() {
		p, other = current, accepted
	}
	switch {
	case !p.hasCopy || !other.agrees():
		return nil, nil
	case p.isMissing():
		// An operator who gives up a history removes the logs and snapshots too.
		if history, err := s.filesExcept(""); len(history) == 0 || err != nil {
			return nil, err
		}
		return p, nil
	case p.err != nil, p.epoch < p.copied:
		return p, nil
	case p == current && accepted.err == nil && current.epoch > accepted.epoch:
		return p, nil
	}
	return nil, nil
}

func (s *Store) restoreEpoch(p *epochPair) error {
	err := s.writeEpochFile(p.name, p.copied)
	s.epochs.restored = map[string]proto.Epoch{p.name: p.copied}
	if errors.Is(err, vfs.ErrReadOnly) {
		return nil
	}
	if err == nil {
		s.opt.Log.Warn("restored an epoch from its copy: the file was corrupt, or its write was "+
			"interrupted", zap.String("file", filepath.Join(s.snapDir, p.name)),
			zap.Int64("epoch", int64(p.copied)))
	}
	return err
}

func (s *Store) restoredEpoch(name string) (proto.Epoch, bool) {
	s.epochMu.Lock()
	defer s.epochMu.Unlock()
	e, ok := s.epochs.restored[name]
	return e, ok
}

func (s *Store) forgetRestoredEpoch(name string) {
	s.epochMu.Lock()
	defer s.epochMu.Unlock()
	delete(s.epochs.restored, name)
}

// renewCopies makes the copies agree with the files.
// The copy of a file without an epoch goes first, because it would then seem to be up to date.
func (s *Store) renewCopies(pairs ...*epochPair) error {
	for _, p := range pairs {
		if p.err == nil {
			continue
		}
		if err := errors.Join(s.removeAll(p.copies), s.opt.FS.SyncDir(s.snapDir)); err != nil {
			return err
		}
	}
	for _, p := range pairs {
		if p.err != nil || p.agrees() {
			continue
		}
		if err := s.copyEpoch(p.name, p.epoch); err != nil && !errors.Is(err, vfs.ErrReadOnly) {
			return err
		}
	}
	return nil
}

// copyEpoch sets the copy of an epoch. It is durable after the next sync of the directory.
func (s *Store) copyEpoch(name string, e proto.Epoch) error {
	copies, err := s.copiesOf(name)
	if err != nil {
		return err
	}
	path := filepath.Join(s.snapDir, fmt.Sprintf("%s%s.%d", copyPrefix, name, int64(e)))
	if len(copies) == 0 {
		return createEmpty(s.opt.FS, path)
	}
	if err := s.removeAll(copies[1:]); err != nil || copies[0] == path {
		return err
	}
	return s.opt.FS.Rename(copies[0], path)
}

func (s *Store) copiesOf(name string) (paths []string, err error) {
	names, err := s.opt.FS.ReadDir(s.snapDir)
	for _, n := range names {
		if strings.HasPrefix(n, copyPrefix+name+".") {
			paths = append(paths, filepath.Join(s.snapDir, n))
		}
	}
	return paths, err
}

func createEmpty(fsys vfs.FS, path string) error {
	f, err := fsys.Create(path)
	if err != nil {
		return err
	}
	return f.Close()
}

func (s *Store) removeAll(paths []string) error {
	for _, path := range paths {
		if err := s.opt.FS.Remove(path); err != nil {
			return err
		}
	}
	return nil
}
