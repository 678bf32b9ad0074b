package replicastore

import (
	"errors"
	"fmt"
	"io/fs"

	"zebu/proto"
	"zebu/storage"
	"zebu/storage/filenames"
)

// EpochError reports that a member does not know what it has promised, so that it must not start.
type EpochError struct{ error }

// Unwrap returns the error of the store.
func (e *EpochError) Unwrap() error { return e.error }

// Epochs reads the epoch files. last is the epoch of the last transaction, which also stands for a
// missing file (docs/protocol/zab.md#durability).
func Epochs(store *storage.Store, last proto.Epoch) (accepted, current proto.Epoch, err error) {
	accepted, err = epochOr(store.AcceptedEpoch, last)
	if err == nil {
		current, err = epochOr(store.CurrentEpoch, last)
	}
	if _, damaged := storage.CorruptionReason(err); damaged {
		return 0, 0, &EpochError{err}
	}
	if err != nil {
		return 0, 0, err
	}
	// The history of an epoch becomes durable before the epoch file does.
	current = max(current, last)
	if accepted < current {
		dir, _ := store.Dirs()
		err = fmt.Errorf("%s: acceptedEpoch is %d, but must be at least currentEpoch, %d: the "+
			"directory is corrupt or contains files from several servers", dir, accepted, current)
		return 0, 0, &EpochError{err}
	}
	return accepted, current, nil
}

func epochOr(read func() (proto.Epoch, error), otherwise proto.Epoch) (proto.Epoch, error) {
	e, err := read()
	if errors.Is(err, fs.ErrNotExist) {
		return otherwise, nil
	}
	return e, err
}

// promisedEpoch returns the accepted epoch of a member whose history is damaged. Without the file,
// a server would use the epoch of its last transaction, which is no longer known.
func (r *recoverer) promisedEpoch() (proto.Epoch, error) {
	store := r.h.Store
	accepted, err := epochOr(store.AcceptedEpoch, -1)
	if _, damaged := storage.CorruptionReason(err); damaged {
		return 0, &EpochError{fmt.Errorf("%s: %w", r.Damage, err)}
	}
	if err != nil {
		return 0, err
	}
	least, err := r.h.highestEpoch()
	if err != nil || accepted >= least || r.dryRun {
		return max(accepted, least), err
	}
	return least, store.SetAcceptedEpoch(least)
}

// highestEpoch returns the highest epoch in currentEpoch and in the names of logs and snapshots.
func (h *History) highestEpoch() (proto.Epoch, error) {
	highest, _ := h.Store.CurrentEpoch() // it is 0 if the file is missing or damaged
	snapshots, logs := h.Store.Dirs()
	for _, dir := range []string{snapshots, logs} {
		names, err := h.Store.FS().ReadDir(dir)
		if err != nil {
			return 0, err
		}
		for _, name := range names {
			if z, ok := filenames.Zxid(name); ok {
				highest = max(highest, proto.Zxid(z).Epoch())
			}
		}
	}
	return highest, nil
}
