package etcdmember

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"syscall"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/storage/datadir"
	"zebu/storage/etcddir"
)

// etcd would serve an outdated DIR/member, and would start empty without one. It exits if
// DIR/member/snap is a regular file. Such a directory is the tombstone, and so is a regular file
// DIR/member. zebu writes the former, because start scripts take a member for a new one unless
// DIR/member, or DIR/member/wal, is a directory.

// keptName is the name of etcd's directory once the tombstone has taken its place.
const keptName = "member.before-zebu"

const tombstoneText = `This file keeps etcd from starting here. The data is in DATA-DIR/zebu,
and has writes that etcd lacks. Start 'zebu etcd' instead.

To back up, run 'etcdctl snapshot save'. To return to etcd with all writes, restore
such a snapshot into a new directory: see "Rolling back" in zebu's replace-etcd.md.

To start zebu 0.10.0, stop zebu, and run in DATA-DIR:

  test -f member/snap && mv member/snap snap && rm -r member && mv snap member

`

const stepBackText = `To start zebu 0.9.0 or older, or etcd WITHOUT the writes made to zebu, stop zebu,
keep etcd from restarting, and run in DATA-DIR:

  test -f %[1]s/snap/db && test ! -d member/snap && rm -r member && mv %[1]s member

The command changes nothing if that database is gone. If etcd had a --wal-dir
elsewhere, it must still be there.
`

const noStepBackText = `zebu knows of no directory with etcd's old data.
`

const removalText = `
Without the old data, do not start etcd here: it could start EMPTY. To start
zebu 0.9.0 or older without that data, remove DATA-DIR/member, and move any
--wal-dir away.
`

func (m *Member) memberPath() string { return filepath.Join(m.flags.DataDir, "member") }

func (m *Member) keptPath() string { return filepath.Join(m.flags.DataDir, keptName) }

func summarize(keys datadir.OfflineEtcd) *etcddir.Summary {
	position := etcddir.Position{
		Revision:     keys.Revision,
		AuthRevision: max(keys.AuthRevision, 1), // that of a new cluster
		AuthEnabled:  keys.AuthEnabled,
	}
	return &etcddir.Summary{Position: position, Leases: keys.Leases}
}

// keepEtcdOut makes sure that etcd cannot start on outdated data, or without data. old may be nil.
func (m *Member) keepEtcdOut(old *etcddir.Dir) {
	hasMigrated := m.state.Etcd != "" || exists(m.keptPath())
	switch {
	case old != nil:
		m.Retirement = &Retirement{m: m, etcd: old.Summary}
		if m.state.Imported != nil { // it includes the writes that are only in etcd's WAL
			m.Retirement.etcd = *m.state.Imported
		}
	case !etcddir.IsTombstone(m.memberPath()): // it is missing, or has no data
		// A new member waits for its data, because it does not vote while empty beside a tombstone.
		if r := (&Retirement{m: m}); !r.retireIf(hasMigrated) {
			m.Retirement = r
			_ = markUsed(m.memberPath()) // the retirement repeats that, and warns
		}
	}
}

func database(dir string) string { return filepath.Join(dir, "snap", "db") }

// findKept returns the name of the kept directory that has the imported data, or "".
func (m *Member) findKept() string {
	numbered, _ := fs.Glob(os.DirFS(m.flags.DataDir), keptName+".[0-9]*")
	for _, name := range append(numbered, keptName) {
		path := database(filepath.Join(m.flags.DataDir, name))
		if isSame, _ := etcddir.HasData(path, m.state.Etcd); isSame {
			return name
		}
	}
	return ""
}

var keptInTombstone = regexp.MustCompile(`test -f (\S+)/snap/db`)

// changedKeptPath returns the directory that the tombstone names if it has other data than zebu has
// imported, as after a restore while zebu ran. Otherwise it returns "".
func (m *Member) changedKeptPath() string {
	text, _ := os.ReadFile(etcddir.TombstoneFile(m.memberPath()))
	match := keptInTombstone.FindSubmatch(text)
	if match == nil || m.state.Etcd == "" {
		return ""
	}
	kept := filepath.Join(m.flags.DataDir, string(match[1]))
	if isSame, err := etcddir.HasData(database(kept), m.state.Etcd); isSame || err != nil {
		return "" // zebu does not need that directory
	}
	return kept
}

// markUsed creates the directories by which start scripts recognise an existing member.
func markUsed(member string) error {
	if _, err := os.Stat(filepath.Dir(member)); err != nil {
		return err // a data directory that was moved away must not reappear
	}
	return vfs.MkdirAllDurably(vfs.OS, filepath.Join(member, "wal"), 0o755)
}

// writeTombstone makes dir a tombstone. kept is the name of the directory with etcd's data, or "".
func writeTombstone(dir, kept string) error {
	if err := markUsed(dir); err != nil {
		return err
	}
	wayBack := noStepBackText
	if kept != "" {
		wayBack = fmt.Sprintf(stepBackText, kept)
	}
	text := tombstoneText + wayBack + removalText
	return vfs.ReplaceFile(vfs.OS, filepath.Join(dir, "snap"), []byte(text))
}

// removeTombstone removes a tombstone, even an incomplete one, but no files of etcd.
func removeTombstone(path string) {
	for _, name := range []string{"snap", "wal", ""} {
		_ = os.Remove(filepath.Join(path, name))
	}
}

// Retirement exchanges etcd's directory for the tombstone once this member has a write that etcd
// lacks. Until then etcd can simply be started again. The methods report whether that is over.
type Retirement struct {
	m    *Member
	etcd etcddir.Summary

	mu                   sync.Mutex
	isFenced, isDisarmed bool // the keys have a fence; the log may have lifted it
	hasFailed, isDone    bool
}

// BeforeLog must get each record before it is logged. So a quorum has the tombstone before a write
// is acknowledged.
func (r *Retirement) BeforeLog(record mvcc.Record) (isDone bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	isWrite := true
	switch request := record.Request.(type) {
	case *pb.AlarmRequest:
		r.isDisarmed = r.isDisarmed || request.Action == pb.AlarmRequest_DEACTIVATE
		isWrite = false
	case *pb.InternalAuthenticateRequest, *pb.LeaseCheckpointRequest, *pb.CompactionRequest:
		isWrite = false
	case *pb.PutRequest, *pb.DeleteRangeRequest, *pb.TxnRequest,
		*pb.LeaseGrantRequest, *pb.LeaseRevokeRequest:
		isWrite = !r.isFenced || r.isDisarmed
	}
	return r.retireIf(isWrite || r.hasFailed)
}

// Observe must get the keys at startup and after each change. It finds the writes that have come
// with a leader's snapshot, or were made under an earlier release.
func (r *Retirement) Observe(keys *mvcc.Store) (isDone bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.hasFailed {
		return true // only BeforeLog retries, because this also runs without writes
	}
	r.isFenced = len(keys.Alarms(pb.AlarmType_CORRUPT)) > 0
	isSynced := !keys.Empty()
	return r.retireIf(isSynced && etcddir.Summarize(keys) != r.etcd)
}

func (r *Retirement) retireIf(isOutdated bool) (isDone bool) {
	if !isOutdated || r.isDone {
		return r.isDone
	}
	err := r.exchange()
	if err != nil && !r.hasFailed {
		r.hasFailed = true
		r.m.warnOfLoss("cannot keep etcd out of "+r.m.memberPath()+", so etcd could start "+
			"there without the writes made to zebu. Do not start etcd, and do not back up its files",
			zap.Error(err))
	}
	r.isDone = err == nil || isPermanent(err)
	return r.isDone
}

// isPermanent reports whether an error is due to a mount point, the file system or permissions.
func isPermanent(err error) bool {
	causes := []error{
		syscall.EBUSY, syscall.EXDEV, syscall.EINVAL, syscall.EROFS,
		errors.ErrUnsupported, fs.ErrPermission,
	}
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

func (r *Retirement) exchange() error {
	if !etcddir.IsTombstone(r.m.memberPath()) { // an earlier attempt may have failed only at the sync
		if err := r.m.placeTombstone(); err != nil {
			return err
		}
	}
	return errors.Join(vfs.OS.SyncDir(r.m.memberPath()), vfs.OS.SyncDir(r.m.flags.DataDir))
}

func (m *Member) placeTombstone() error {
	member := m.memberPath()
	if !etcddir.HasSnapDir(member) {
		return writeTombstone(member, m.findKept())
	}
	kept := m.keptPath()
	for n := 2; etcddir.HasSnapDir(kept); n++ { // it is from an earlier migration
		kept = fmt.Sprint(m.keptPath(), ".", n)
	}
	removeTombstone(kept) // that of an interrupted attempt
	withData := filepath.Base(kept)
	if !exists(database(member)) {
		withData = m.findKept()
	}
	if err := writeTombstone(kept, withData); err != nil {
		return err
	}
	if err := vfs.Exchange(member, kept); err != nil {
		removeTombstone(kept) // it would only mislead
		return err
	}
	m.log.Info("this member has a write that etcd lacks, so a directory on which etcd cannot "+
		"start has replaced "+member, zap.String("oldFiles", kept))
	return nil
}
