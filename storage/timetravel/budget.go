package timetravel

import (
	"cmp"
	"context"
	"errors"

	"zebu/mvcc"
	"zebu/storage"
	"zebu/storage/backup"
)

// ErrTooLarge reports that a state needs more memory than [Live].MaxBytes.
var ErrTooLarge = errors.New("the earlier state needs too much memory")

// The estimated memory for a znode or key without its name and data, and for a revision of a key.
const (
	entrySize    = 300
	revisionSize = 50
)

// budget counts bytes of memory. A limit of 0 means none.
type budget struct{ used, limit int }

func (b *budget) add(n int) error {
	b.used += n
	if b.limit > 0 && b.used > b.limit {
		return ErrTooLarge
	}
	return nil
}

// Keys is a temporary key space. Its values are on disk, but its index is in memory.
type Keys struct {
	*backup.Keys
	memory budget
}

func openKeys(ctx context.Context, b *backup.Backup, limit int) (*Keys, error) {
	keys, err := backup.OpenKeys(ctx, b)
	if err != nil {
		return nil, err
	}
	return &Keys{keys, budget{limit: limit}}, nil
}

// Apply applies a transaction of the etcd API.
func (k *Keys) Apply(rec *storage.Record) (mvcc.Result, error) {
	result, err := k.Keys.Apply(rec)
	size := revisionSize * max(1, len(result.Events))
	for _, e := range result.Events {
		if e.Kv.Version == 1 {
			size += entrySize + len(e.Kv.Key)
		}
	}
	return result, cmp.Or(err, k.memory.add(size))
}
