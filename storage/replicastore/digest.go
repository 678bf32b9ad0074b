package replicastore

import (
	"fmt"
	"path/filepath"

	"go.uber.org/zap"

	"zebu/internal/sys/vfs"
	"zebu/storage/filenames"
)

// Each transaction carries the digest that the leader's tree had after it. If a replay gives
// another digest, there are two possible causes:
//
//   - The files do not belong together, or a log without a link is missing. That is damage.
//   - The digests have differed all along. ZooKeeper's snapshots and bugs cause that, on all
//     members at once. If it cost their votes, an ensemble would not start again.
//
// The file digestsMatched tells the two apart. A member creates it when a start has found no
// difference, and removes it when it meets one. It says nothing about logs of another program.
const matchedName = filenames.DigestsMatched

func (h *History) matchedFile() string {
	dir, _ := h.Store.Dirs()
	return filepath.Join(dir, matchedName)
}

// RecordDigestMismatch records that a running member has applied a transaction with another digest
// than its tree has. The next start then does not take that for damage.
func (h *History) RecordDigestMismatch() error { return remove(h.Store.FS(), h.matchedFile()) }

// checkDigests decides what the digests of the replayed transactions mean for a member with peers.
func (r *recoverer) checkDigests() error {
	hadMatched, err := exists(r.h.Store.FS(), r.h.matchedFile())
	if err != nil {
		return err
	}
	if damage := r.digestDamage(hadMatched); damage != "" {
		r.withoutHistory(damage, r.Info.SnapshotZxid)
		return nil
	}
	_, compares := r.Replica.Tree().Digest()
	switch {
	case r.dryRun:
		return nil
	case r.Replica.Counts().DigestMismatches > 0 || !compares:
		return r.h.RecordDigestMismatch()
	case !hadMatched && (r.Info.Txns > 0 || r.Info.Empty): // a snapshot alone shows nothing
		// A server with a full disk must start nevertheless.
		if err := vfs.ReplaceFile(r.h.Store.FS(), r.h.matchedFile(), nil); err != nil {
			r.h.log().Warn("cannot record that all digests match", zap.Error(err))
		}
	}
	return nil
}

// digestDamage describes the damage that the digests show, or returns "".
func (r *recoverer) digestDamage(hadMatched bool) string {
	mismatches := r.Replica.Counts().DigestMismatches
	if mismatches == 0 || !hadMatched || r.Info.ForeignLogs {
		return ""
	}
	_, logs := r.h.Store.Dirs()
	return fmt.Sprintf("after the snapshot at %v, %d transactions in %s produce a different "+
		"digest than when they were logged", r.Info.SnapshotZxid, mismatches, logs)
}
