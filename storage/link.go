package storage

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"zebu/proto"
	"zebu/storage/filenames"
)

// This file keeps the links between logs. The package documentation explains them.

const (
	linkPrefix = filenames.Link
	linkFormat = linkPrefix + "%x.%x.%x"
)

// link says which transaction comes before the first one of a log.
type link struct {
	first proto.Zxid
	sum   uint32 // the checksum of the transaction first
	prev  proto.Zxid
}

func (l link) name() string { return fmt.Sprintf(linkFormat, int64(l.first), l.sum, int64(l.prev)) }

// writeLink records that a new log continues prev, unless the zxids show that.
// txn is its first transaction. The link is durable after the next sync of the directory.
func (l *Log) writeLink(prev, first proto.Zxid, txn []byte) error {
	if needed, err := l.needsLink(prev, first); !needed || err != nil {
		return err
	}
	name := link{first, uint32(checksumOf(txn)), prev}.name()
	if err := createEmpty(l.opt.FS, filepath.Join(l.dir, name)); err != nil {
		return fmt.Errorf("link a log to the previous log: %w", err)
	}
	return nil
}

func (l *Log) needsLink(prev, first proto.Zxid) (bool, error) {
	if prev <= 0 {
		return false, nil
	}
	if prev.Counter() != 0 {
		return first.Epoch() != prev.Epoch(), nil
	}
	// The start of an epoch is no transaction, but the name of a snapshot. If that snapshot is
	// lost, the link shows that older logs may not lead to this one; see epochstart.go.
	logs, err := list(l.opt.FS, l.dir, logPrefix)
	if err != nil {
		return false, err
	}
	hasOlderLog := len(logs) > 0 && logs[0].zxid <= prev
	if !hasOlderLog && first == prev+1 {
		return false, nil
	}
	// After a truncation to the start of an epoch, there may be no such snapshot.
	snaps, err := list(l.opt.FS, filepath.Join(l.opt.DataDir, versionDir), snapshotPrefix)
	return slices.ContainsFunc(snaps, func(f dataFile) bool { return f.zxid == prev }), err
}

func (s *Store) links() (links []link, err error) {
	names, err := s.opt.FS.ReadDir(s.logDir)
	for _, name := range names {
		if !strings.HasPrefix(name, linkPrefix) {
			continue
		}
		var l link
		if _, err := fmt.Sscanf(name, linkFormat, &l.first, &l.sum, &l.prev); err == nil {
			links = append(links, l)
		}
	}
	return links, err
}

// isLinkedTo reports whether a link says that a log continues the transaction prev. After an import
// or a restore, only a snapshot has that zxid.
func (s *Store) isLinkedTo(log dataFile, prev proto.Zxid) bool {
	links, _ := s.links() // without them there is no proof
	isProof := func(l link) bool { return l.first == log.zxid && l.prev == prev }
	return prev.Counter() != 0 && slices.ContainsFunc(links, isProof)
}

// follows is like [Follows], but also notices that the end of an epoch is missing before next.
// txn is the transaction next.
func (s *Store) follows(prev, next proto.Zxid, txn []byte) (bool, error) {
	if next == prev+1 || !Follows(prev, next) {
		return next == prev+1, nil
	}
	links, err := s.links()
	for _, l := range links {
		namesLaterTxn := l.prev > prev && l.prev.Counter() != 0
		if l.first == next && namesLaterTxn && l.sum == uint32(checksumOf(txn)) {
			return false, nil
		}
	}
	return err == nil, err
}

// requireFollows returns a [CorruptError] unless a record of a log comes directly after prev.
func (s *Store) requireFollows(prev proto.Zxid, log string, rec *bufferedRecord) error {
	ok, err := s.follows(prev, rec.Header.Zxid, rec.Txn)
	if !ok && err == nil {
		return gapError(log, rec.Offset, prev, rec.Header.Zxid)
	}
	return err
}

// removeLinks removes the links that are older than all logs.
func (s *Store) removeLinks() error {
	logs, err := list(s.opt.FS, s.logDir, logPrefix)
	if err != nil || len(logs) == 0 {
		return err
	}
	links, err := s.links()
	if err != nil {
		return err
	}
	var old []string
	for _, l := range links {
		if l.first < logs[0].zxid {
			old = append(old, filepath.Join(s.logDir, l.name()))
		}
	}
	return s.removeAll(old)
}
