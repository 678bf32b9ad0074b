package dump

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"zebu/internal/data/backup"
	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/storage"
)

// VerifySnapshots prints for each snapshot whether it is damaged. It returns an error if one is.
func VerifySnapshots(w io.Writer, names []string) error {
	names = storage.SortByZxid(names)
	bad := 0
	for _, name := range names {
		err := storage.VerifySnapshot(vfs.OS, name)
		if err == nil {
			err = verifyNodes(name)
		}
		line := name + ": ok"
		if err != nil {
			bad++
			line = "DAMAGED: " + err.Error()
		}
		if _, err := fmt.Fprintln(w, line); err != nil {
			return err
		}
	}
	if bad > 0 {
		return fmt.Errorf("%d of %d snapshots are damaged or have a wrong name", bad, len(names))
	}
	return nil
}

func verifyNodes(name string) error {
	b := checkedBuilder{parents: map[string]bool{}}
	tail, err := readSnapshot(name, &b)
	if err != nil {
		return err
	}
	return storage.CheckSnapshotName(vfs.OS, name, tail, b.newest)
}

// checkedBuilder checks that parents come before their children.
type checkedBuilder struct {
	storage.NopBuilder
	parents map[string]bool
	newest  proto.Zxid // greatest zxid of all nodes
}

// AddNode implements [storage.Builder]. It returns an error if the parent has not been added
// before.
func (b *checkedBuilder) AddNode(path string, _ []byte, _ int64, st *proto.StatPersisted) error {
	b.newest = max(b.newest, st.Czxid, st.Mzxid, st.Pzxid)
	if path != "" {
		i := strings.LastIndexByte(path, '/')
		if i < 0 || !b.parents[path[:i]] {
			return fmt.Errorf("node %q has no parent", path)
		}
	}
	b.parents[strings.Clone(path)] = true
	return nil
}

// VerifyLogs prints for each log file whether it is damaged or leaves a gap. It returns an error if
// one does.
func VerifyLogs(w io.Writer, names []string) error {
	names = storage.SortByZxid(names)
	bad := 0
	var last proto.Zxid
	for i, name := range names {
		isBackup, ok, err := verifyBackupLog(w, name)
		if err != nil {
			return err
		}
		if isBackup {
			if !ok {
				bad++
			}
			continue
		}
		next := ""
		if i+1 < len(names) {
			next = names[i+1]
		}
		rep, err := storage.VerifyLogBefore(vfs.OS, name, next, maxTxn)
		var corrupt *storage.CorruptError
		if err != nil && !errors.As(err, &corrupt) {
			return err
		}
		if last != 0 && rep.Txns > 0 && !storage.Follows(last, rep.First) {
			bad++
			const gap = "%s: GAP: begins with %v, the file before ends with %v\n"
			if _, err := fmt.Fprintf(w, gap, name, rep.First, last); err != nil {
				return err
			}
		}
		if rep.Txns > 0 {
			last = rep.Last
		}
		if corrupt != nil {
			bad++
		}
		if _, err := fmt.Fprintln(w, reportLine(name, rep, corrupt)); err != nil {
			return err
		}
	}
	if bad > 0 {
		return fmt.Errorf("%d of %d log files are damaged, or do not continue the previous file",
			bad, len(names))
	}
	return nil
}

// verifyBackupLog prints whether the log of a backup is damaged. It does nothing for other files.
func verifyBackupLog(w io.Writer, name string) (isBackup, ok bool, err error) {
	b, err := backup.OfLog(name)
	if b == nil {
		return false, false, err
	}
	line := fmt.Sprintf("%s: ok, %d transactions after %v, up to %v, %d bytes",
		name, b.Txns, b.First.Zxid, b.Last.Zxid, b.Log.Size)
	damage := b.ReadLog(context.Background(), func(*storage.Record) error { return nil })
	if errors.Is(damage, backup.ErrCorrupt) {
		line = "CORRUPT: " + damage.Error()
	} else if damage != nil {
		return true, false, damage
	}
	_, err = fmt.Fprintln(w, line)
	return true, damage == nil, err
}

func reportLine(name string, rep storage.LogReport, corrupt *storage.CorruptError) string {
	txns := "no transactions"
	if rep.Txns > 0 {
		txns = fmt.Sprintf("%d transactions, %v to %v", rep.Txns, rep.First, rep.Last)
	}
	switch {
	case corrupt != nil:
		return fmt.Sprintf("%s: CORRUPT at offset %d: %s; before it %s",
			name, corrupt.Offset, corrupt.Reason, txns)
	case rep.Tail.Torn != "":
		return fmt.Sprintf("%s: ok, %s; the end from offset %d on is torn: %s",
			name, txns, rep.Tail.Offset, rep.Tail.Torn)
	}
	return fmt.Sprintf("%s: ok, %s, %d bytes and %d preallocated",
		name, txns, rep.Tail.Offset, rep.Size-rep.Tail.Offset)
}
