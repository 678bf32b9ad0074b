package persist

import (
	"errors"
	"fmt"
	"io/fs"

	"zebu/proto"
	"zebu/storage"
)

// Epochs reads the epoch files. last is the epoch of the last transaction, which also stands for a
// missing file (docs/protocol/zab.md#durability).
func Epochs(store *storage.Store, last proto.Epoch) (accepted, current proto.Epoch, err error) {
	accepted, err = epochOr(store.AcceptedEpoch, last)
	if err == nil {
		current, err = epochOr(store.CurrentEpoch, last)
	}
	if _, damaged := storage.CorruptionReason(err); damaged {
		return 0, 0, withEpochAdvice(err, store)
	}
	if err != nil {
		return 0, 0, err
	}
	// The history of an epoch becomes durable before the epoch file does.
	current = max(current, last)
	if accepted < current {
		dir, _ := store.Dirs()
		err = fmt.Errorf("%s: acceptedEpoch is %d, but must be at least currentEpoch, %d: "+
			"the directory is damaged or contains files of several servers", dir, accepted, current)
		return 0, 0, withEpochAdvice(err, store)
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
