package dump

import (
	"fmt"
	"path/filepath"
	"slices"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/storage"
	"zebu/storage/filenames"
)

// CheckFor34 returns an error if a startup of ZooKeeper 3.4 would fail on these files, or drop
// nodes of them. It does not look for corruption, so a server may be writing the files.
func CheckFor34(snapshots, logs []string) error {
	var base int64
	for _, name := range slices.Backward(storage.SortByZxid(snapshots)) {
		s := snapshotStats{Top: map[string]*topStats{}}
		if _, err := readSnapshot(name, &s); err != nil {
			continue
		}
		if ext := filepath.Ext(name); s.Containers+s.TTLs > 0 || ext == ".gz" || ext == ".snappy" {
			return fmt.Errorf("%s has container or TTL nodes, or is compressed", name)
		}
		base, _ = filenames.Zxid(filepath.Base(name))
		break
	}
	for _, name := range slices.Backward(storage.SortByZxid(logs)) {
		first, _ := filenames.Zxid(filepath.Base(name))
		if err := checkLogFor34(name); err != nil || first <= base {
			return err
		}
	}
	return nil
}

var typesAfter34 = []proto.OpCode{
	proto.OpCreate2, proto.OpCreateContainer, proto.OpCreateTTL, proto.OpDeleteContainer,
	proto.OpReconfig,
}

func checkLogFor34(name string) error {
	r, err := storage.OpenLog(vfs.OS, name, maxTxn)
	if err != nil {
		return nil
	}
	defer r.Close()
	for rec, err := r.Next(); err == nil; rec, err = r.Next() {
		txn := decodeTxn(&rec, false)
		for _, op := range append(txn.Ops, txn.opEntry) {
			isType := func(t proto.OpCode) bool { return t.String() == op.Type }
			if slices.ContainsFunc(typesAfter34, isType) {
				return fmt.Errorf("%s has a %s of %q", name, op.Type, op.Path)
			}
		}
	}
	return nil
}
