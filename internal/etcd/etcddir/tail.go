package etcddir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/fileutil"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"

	"zebu/mvcc"
)

var errGap = errors.New("it does not reach back to the imported snapshot: import a new one on " +
	"all members")

// Tail reads etcd's log after a snapshot, also while etcd appends to it.
//
// It hands out only committed entries, and none behind a fence until that fence is lifted. So all
// members stop at the same entry, wherever their logs end.
type Tail struct {
	ClusterID uint64 // set by Read
	self      uint64

	wal    string
	file   string // where the next record is
	offset int64
	crc    uint32

	taken     uint64          // index of the last entry that was handed out
	fences    map[uint64]bool // those in force at that entry
	pending   []mvcc.Record   // one for each later entry; without a request if it is no write
	commit    uint64
	membersAt uint64 // no later entry changes the members
}

// Tail returns a reader for the entries after index, at which these fences are in force.
func (d *Dir) Tail(index uint64, fences []*pb.AlarmMember) *Tail {
	t := &Tail{wal: d.wal, taken: index, commit: index, fences: map[uint64]bool{}}
	for _, fence := range fences {
		t.fences[fence.MemberID] = true
	}
	return t
}

// Read reads the entries that etcd has added since the last call.
func (t *Tail) Read() error { return t.read(true) }

func (t *Tail) read(etcdRuns bool) error {
	if err := recoverPanic(func() error { return t.readFiles(etcdRuns) }); err != nil {
		return fmt.Errorf("read etcd's log in %s: %w", t.wal, err)
	}
	return nil
}

func (t *Tail) readFiles(etcdRuns bool) error {
	if _, err := os.ReadDir(t.wal); err != nil { // Glob hides that
		return err
	}
	names, _ := fs.Glob(os.DirFS(t.wal), "*.wal")
	for _, name := range slices.Backward(names) {
		var sequence, first uint64
		_, err := fmt.Sscanf(name, "%016x-%016x.wal", &sequence, &first)
		if t.file == "" && err == nil && first <= t.taken+1 {
			t.file, t.membersAt = name, first
		}
	}
	at := slices.Index(names, t.file)
	if at < 0 {
		return errGap
	}
	for _, next := range names[at+1:] {
		if err := t.readFile(false); err != nil {
			return err
		}
		t.file, t.offset = next, 0
	}
	return t.readFile(etcdRuns)
}

// readFile reads to the end of the current file. If that grows, a record that cannot be decoded may
// be half written, so the next call tries it again.
func (t *Tail) readFile(grows bool) error {
	f, err := os.Open(filepath.Join(t.wal, t.file))
	if err != nil {
		return err
	}
	defer f.Close()
	start, err := f.Seek(t.offset, io.SeekStart)
	if err != nil {
		return err
	}
	decoder := wal.NewDecoder(fileutil.NewFileReader(f))
	decoder.UpdateCRC(t.crc)
	for {
		var record walpb.Record
		switch err := decoder.Decode(&record); {
		case err == nil:
		case grows, errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
			return nil
		default:
			return err
		}
		if err := t.addRecord(&record); err != nil {
			return err
		}
		t.offset, t.crc = start+decoder.LastOffset(), record.Crc
		if record.Type == wal.CrcType {
			decoder.UpdateCRC(record.Crc)
		}
	}
}

func (t *Tail) addRecord(record *walpb.Record) (err error) {
	switch record.Type {
	case wal.EntryType:
		return t.addEntry(wal.MustUnmarshalEntry(record.Data))
	case wal.StateType:
		t.commit = max(t.commit, wal.MustUnmarshalState(record.Data).Commit)
	case wal.CrcType: // it shows that the previous file was complete
		if t.crc != 0 {
			return record.Validate(t.crc)
		}
	case wal.MetadataType:
		var ids pb.Metadata
		err = ids.Unmarshal(record.Data)
		t.ClusterID, t.self = ids.ClusterID, ids.NodeID
	case wal.SnapshotType:
		var snapshot walpb.Snapshot
		err = snapshot.Unmarshal(record.Data)
		if snapshot.Index > t.commit { // a leader has sent it in place of entries
			return errGap
		}
	}
	return err
}

// addEntry adds an entry. It replaces those with the same or a higher index.
func (t *Tail) addEntry(e raftpb.Entry) (err error) {
	var write []mvcc.Record
	if e.Type != raftpb.EntryNormal {
		t.membersAt = max(t.membersAt, e.Index)
	}
	switch {
	case e.Index <= t.taken:
		t.pending = nil
		return nil
	case e.Index > t.last()+1:
		return errGap
	case e.Type == raftpb.EntryNormal:
		write, err = appendWrite(nil, e.Data)
	}
	if write == nil {
		write = []mvcc.Record{{}}
	}
	t.pending = append(t.pending[:e.Index-t.taken-1], write...)
	return err
}

func (t *Tail) last() uint64 { return t.taken + uint64(len(t.pending)) }

// Take returns one record for each of the next entries. Only writes have a request.
func (t *Tail) Take() []mvcc.Record {
	n := 0
	for i, w := range t.pending[:min(t.commit, t.last())-t.taken] {
		if len(t.fences) == 0 || t.lifts(w) {
			withoutFenced(t.pending[n:i+1], t.fences)
			n = i + 1
		}
	}
	taken := slices.Clone(t.pending[:n])
	t.pending, t.taken = slices.Delete(t.pending, 0, n), t.taken+uint64(n)
	return taken
}

// lifts reports whether w lifts a fence that is in force.
func (t *Tail) lifts(w mvcc.Record) bool {
	a, _ := w.Request.(*pb.AlarmRequest)
	return a.GetAlarm() == pb.AlarmType_CORRUPT && a.Action == pb.AlarmRequest_DEACTIVATE &&
		t.fences[a.MemberID]
}

// MayBeFenced reports whether a fence is in force, or is in an entry that was not handed out.
func (t *Tail) MayBeFenced() bool {
	return len(t.fences) > 0 || slices.ContainsFunc(t.pending, func(w mvcc.Record) bool {
		a, _ := w.Request.(*pb.AlarmRequest)
		return a.GetAlarm() == pb.AlarmType_CORRUPT && a.Action == pb.AlarmRequest_ACTIVATE
	})
}

// Finish is the last Read and Take, for the open directory of a stopped etcd. It fails unless the
// result ends at a fence, behind which nothing can have had an effect. Entries that are not known
// to be committed count too, because other members may have applied them.
//
// It also does the work of [Dir.ReadLog] for the members.
func (t *Tail) Finish(d *Dir) (rest []mvcc.Record, err error) {
	if err := t.read(false); err != nil {
		return nil, err
	}
	t.commit = max(t.commit, d.applied)
	rest = t.Take()
	const again = ": start etcd, run 'etcdctl alarm disarm', and fence it with 'zebu fence-etcd'"
	switch {
	case t.last() < t.commit:
		return nil, fmt.Errorf("etcd's log in %s ends at entry %d, but entry %d was committed",
			t.wal, t.last(), t.commit)
	case len(t.fences) == 0 || slices.ContainsFunc(t.pending, t.lifts):
		return nil, errors.New("etcd stopped without a committed fence in effect" + again)
	case passes(Position{}, withoutFenced(t.pending, maps.Clone(t.fences)), Position{}):
		return nil, errors.New("etcd has later writes to users or roles after the fence" + again)
	}
	d.Self, d.ClusterID = t.self, t.ClusterID
	isCurrent := t.membersAt <= d.applied
	for _, m := range d.Members {
		isCurrent = isCurrent && m.Name != ""
	}
	if !isCurrent {
		_, err = d.ReadLog() // it reads all files, which can take seconds
	}
	return rest, err
}
