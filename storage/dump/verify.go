package dump

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"zebu/internal/sys/vfs"
	"zebu/internal/text/ui"
	"zebu/proto"
	"zebu/storage"
	"zebu/storage/backup"
)

// VerifySnapshots prints for each snapshot whether it is damaged. It returns an error if one is.
func VerifySnapshots(w ui.Results, names []string) error {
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
		if err := w.Print(fileResult(name, err), line+"\n"); err != nil {
			return err
		}
	}
	if bad > 0 {
		return fmt.Errorf("%d of %d snapshots are corrupt or misnamed", bad, len(names))
	}
	return nil
}

// fileResult is the result of a check as JSON.
func fileResult(name string, damage error) ui.Object {
	result := ui.Object{"file": name, "ok": damage == nil}
	if damage != nil {
		result["error"] = damage.Error()
	}
	return result
}

// logResult is like fileResult for a log. gap may be nil.
func logResult(name string, rep storage.LogReport, damage, gap error) ui.Object {
	result := fileResult(name, errors.Join(gap, damage))
	result["transactions"] = rep.Txns
	if rep.Txns > 0 {
		result["firstZxid"], result["lastZxid"] = rep.First.String(), rep.Last.String()
	}
	if rep.Tail.Torn != "" {
		result["torn"] = rep.Tail.Torn
	}
	return result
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
func VerifyLogs(w ui.Results, names []string) error {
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
		rep, err := storage.VerifyLog(vfs.OS, name, next, maxTxn)
		var corrupt *storage.CorruptError
		if err != nil && !errors.As(err, &corrupt) {
			return err
		}
		var gap error
		text := reportLine(name, rep, corrupt) + "\n"
		if last != 0 && rep.Txns > 0 && !storage.Follows(last, rep.First) {
			gap = fmt.Errorf("begins with %v, the previous file ends with %v", rep.First, last)
			text = fmt.Sprintf("%s: GAP: %v\n%s", name, gap, text)
		}
		if rep.Txns > 0 {
			last = rep.Last
		}
		if corrupt != nil || gap != nil {
			bad++
		}
		if err := w.Print(logResult(name, rep, err, gap), text); err != nil {
			return err
		}
	}
	if bad > 0 {
		return fmt.Errorf("%d of %d log files are corrupt, or do not continue the previous file",
			bad, len(names))
	}
	return nil
}

// verifyBackupLog prints whether the log of a backup is damaged. It does nothing for other files.
func verifyBackupLog(w ui.Results, name string) (isBackup, ok bool, err error) {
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
	result := fileResult(name, damage)
	result["transactions"], result["lastZxid"] = b.Txns, b.Last.Zxid.String()
	return true, damage == nil, w.Print(result, line+"\n")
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
