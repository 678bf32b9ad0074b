package etcddir

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/fileutil"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"

	"zebu/internal/sys/sleep"
	"zebu/mvcc"
)

var errGap = errors.New("it does not reach back to the imported snapshot")

// ErrNotFenced means that the import is intact, but that etcd must be fenced again.
var ErrNotFenced = errors.New("the cutover is not fenced")

// Tail reads etcd's log after a snapshot, also while etcd appends to it.
//
// It hands out only committed entries, and none behind a fence until that fence is lifted. So all
// members stop at the same entry, wherever their logs end.
//
// Before 3.6, etcd enforces only the type of alarm that was raised last, and none after a type is
// cleared. A first NOSPACE alarm would therefore open the fence. So the fence begins with such an
// alarm of its own, the guard, and ends when either of the two is cleared.
type Tail struct {
	ClusterID, Self uint64 // set by Read
	FenceID         uint64 // the member id of the guard

	wal    string
	file   string // where the next record is
	offset int64
	crc    uint32

	taken     uint64          // index of the last entry that was handed out
	fences    map[uint64]bool // those in force at that entry
	pending   []mvcc.Record   // one for each later entry; without a request if it is no write
	commit    uint64
	membersAt uint64 // no later entry changes the members

	skipping sync.Mutex      // lets the methods that discard entries run concurrently
	logged   map[uint64]bool // the ids of the checkpoints that they have seen
}

// pollInterval is far below the time in which etcd can fill and purge a file.
const pollInterval = 50 * time.Millisecond

// Poll calls read periodically until stop returns. A reader of the log needs that during each step
// that can take long, because etcd purges its files meanwhile. Errors are left to the next read.
func Poll(read func() error) (stop func()) {
	var polling sync.WaitGroup
	ctx, cancel := context.WithCancel(context.Background())
	polling.Go(func() {
		for sleep.For(ctx, pollInterval) {
			_ = read()
		}
	})
	return func() {
		cancel()
		polling.Wait()
	}
}

// Tail returns a reader for the entries after index, at which these fences are in force.
func (d *Dir) Tail(index uint64, fences []*pb.AlarmMember) *Tail {
	t := &Tail{wal: d.wal, taken: index, commit: index}
	t.fences, t.logged = map[uint64]bool{}, map[uint64]bool{}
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
			t.file = name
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
		t.ClusterID, t.Self = ids.ClusterID, ids.NodeID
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

// Take returns one record for each of the next entries. Only writes and checkpoints have a request.
// The guard is not handed out, but has its effect.
func (t *Tail) Take() []mvcc.Record {
	n, isGuarded := 0, false
	for i, w := range t.pending[:min(t.commit, t.last())-t.taken] {
		isGuarded = t.isGuard(w) || (isGuarded && !t.endsGuard(w))
		if (len(t.fences) == 0 && !isGuarded) || t.lifts(w) {
			t.resolveGuard(t.pending[n : i+1])
			withoutFenced(t.pending[n:i+1], t.fences)
			n = i + 1
		}
	}
	taken := slices.Clone(t.pending[:n])
	t.pending, t.taken = slices.Delete(t.pending, 0, n), t.taken+uint64(n)
	return taken
}

// endsGuard reports whether w raises the fence after its guard, or clears that guard.
func (t *Tail) endsGuard(w mvcc.Record) bool {
	a, _ := w.Request.(*pb.AlarmRequest)
	raises := a.GetAlarm() == pb.AlarmType_CORRUPT && a.Action == pb.AlarmRequest_ACTIVATE
	clears := a.GetAlarm() == pb.AlarmType_NOSPACE && a.Action == pb.AlarmRequest_DEACTIVATE
	return raises || (clears && a.MemberID == t.FenceID)
}

// isGuard reports whether w raises the guard.
func (t *Tail) isGuard(w mvcc.Record) bool {
	a, _ := w.Request.(*pb.AlarmRequest)
	return a.GetAlarm() == pb.AlarmType_NOSPACE && a.Action == pb.AlarmRequest_ACTIVATE &&
		a.MemberID == t.FenceID
}

// resolveGuard rewrites entries that are handed out together, so that they have etcd's result in a
// store that knows only the fence.
func (t *Tail) resolveGuard(entries []mvcc.Record) {
	isGuarded := false
	for i, w := range entries {
		isGuarded = isGuarded || t.isGuard(w)
		if t.isGuard(w) || (isGuarded && mvcc.GrowsDatabase(w.Request)) {
			entries[i] = mvcc.Record{}
		} else if t.lifts(w) && w.Request.(*pb.AlarmRequest).MemberID == t.FenceID {
			w.Request.(*pb.AlarmRequest).Alarm = pb.AlarmType_CORRUPT
		}
	}
}

// lifts reports whether w lifts a fence that is in force, or its guard.
func (t *Tail) lifts(w mvcc.Record) bool {
	a, _ := w.Request.(*pb.AlarmRequest)
	return a.GetAction() == pb.AlarmRequest_DEACTIVATE && t.fences[a.MemberID] &&
		(a.Alarm == pb.AlarmType_CORRUPT || a.MemberID == t.FenceID)
}

// MayBeFenced reports whether a fence is in force, or is in an entry that was not handed out.
func (t *Tail) MayBeFenced() bool {
	return len(t.fences) > 0 || slices.ContainsFunc(t.pending, func(w mvcc.Record) bool {
		a, _ := w.Request.(*pb.AlarmRequest)
		return a.GetAlarm() == pb.AlarmType_CORRUPT && a.Action == pb.AlarmRequest_ACTIVATE
	})
}

// FencedCheckpoint returns the last checkpoint behind the fence at which Take has stopped.
func (t *Tail) FencedCheckpoint() (last Checkpoint, found bool) {
	if t.checkFence() != nil {
		return last, false
	}
	for _, w := range t.pending {
		if c, ok := CheckpointOf(w); ok {
			last, found = c, true
		}
	}
	return last, found
}

// Skip discards the new entries.
func (t *Tail) Skip() error { return t.skipAndCheck(func() error { return nil }) }

func (t *Tail) skipAndCheck(check func() error) error {
	t.skipping.Lock()
	defer t.skipping.Unlock()
	if err := t.Read(); err != nil {
		return err
	}
	for _, w := range append(t.Take(), t.pending...) {
		if c, ok := CheckpointOf(w); ok {
			t.logged[c.ID] = true
		}
	}
	return check()
}

// CheckLogged discards the new entries, and returns an error unless the log has this checkpoint.
func (t *Tail) CheckLogged(id uint64) error {
	return t.skipAndCheck(func() error {
		if t.logged[id] {
			return nil
		}
		return fmt.Errorf("the log in %s has no new entries after the import: specify the "+
			"directory of a running voter, and import a snapshot of this cluster", t.wal)
	})
}

// CheckFence discards the new entries, and returns the error that Finish would have for the fence.
func (t *Tail) CheckFence() error { return t.skipAndCheck(t.checkFence) }

// checkFence returns an error unless Take has stopped at a fence behind which nothing can have had
// an effect. Entries that are not known to be committed count too, because other members may have
// applied them.
func (t *Tail) checkFence() error {
	switch {
	case len(t.fences) == 0 || slices.ContainsFunc(t.pending, t.lifts):
		return fmt.Errorf("%w: etcd's log ends without a committed fence in effect", ErrNotFenced)
	case passes(Position{}, withoutFenced(t.pending, maps.Clone(t.fences)), Position{}):
		return fmt.Errorf("%w: etcd has later writes to users or roles after the fence",
			ErrNotFenced)
	}
	return nil
}

// Finish is the last Read and Take, for the open directory of a stopped etcd. It fails unless the
// result ends at an intact fence.
//
// It also does the work of [Dir.ReadLog] for the members.
func (t *Tail) Finish(d *Dir) (rest []mvcc.Record, err error) {
	if err := t.read(false); err != nil {
		return nil, err
	}
	t.commit = max(t.commit, d.applied)
	rest = t.Take()
	if t.last() < t.commit {
		return nil, fmt.Errorf("etcd's log in %s ends at entry %d, but entry %d was committed",
			t.wal, t.last(), t.commit)
	}
	if err := t.checkFence(); err != nil {
		return nil, err
	}
	d.Self, d.ClusterID = t.Self, t.ClusterID
	if c, _ := t.FencedCheckpoint(); c.Members != nil && t.membersAt <= t.taken {
		d.Members = c.Members // the waiting members have checked this list
		return rest, nil
	}
	_, err = d.ReadLog() // it reads all files, which can take seconds
	return rest, err
}
