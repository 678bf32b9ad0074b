// Package repair begins a new history with the data of a stopped server: zebu recover. The server
// becomes the only member of a new ensemble, or keeps its membership if the operator accepts a
// loss. docs/recovery.md is the manual, and package newensemble makes the new state.
//
// All work happens inside version-2, under the lock of the server:
//
//  1. The old files are copied to tmp.recovering. The copy is read as at a start, and the new files
//     are written beside it. Nothing has changed so far.
//  2. The directory with the new files is renamed to "recovering". From now on no server starts,
//     and the next run continues here.
//  3. The old files are moved aside, and the new ones take their place.
//  4. The configuration is changed, unless the membership stays.
//  5. "recovering", which now has the old files, is renamed to before-recovery.EPOCH.
package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/monitor/journal"
	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/quorum"
	"zebu/quorum/recovery"
	"zebu/storage"
	"zebu/storage/datadir"
	"zebu/storage/filenames"
	"zebu/storage/inuse"
	"zebu/storage/voting"
)

// Asker returns the reports of the other members that are running, like [AskByElection].
type Asker func(ctx context.Context, cfg *conf.Config) ([]recovery.Report, error)

// Options are the arguments of [Recover].
type Options struct {
	DryRun     bool
	KeepLeases bool
	// KeepSessions keeps ZooKeeper's sessions, and implies KeepLeases.
	KeepSessions bool
	// AcceptLoss goes on with whatever can be read, and keeps the membership.
	AcceptLoss bool
	// AcceptAuthLoss also accepts etcd keys that may allow more than the lost ones did.
	AcceptAuthLoss bool
	Log            *zap.Logger // may be nil
	Ask            Asker       // if it is nil, the other members are not asked

	afterStep func() error // for tests: called after each change of the files
}

// Report says what a recovery does.
type Report struct {
	Unchanged bool `json:"-"` // there was nothing to do; the other fields are not set
	Resumed   bool `json:"-"` // an interrupted recovery was found

	Zxid, NewZxid         proto.Zxid
	Revision, NewRevision int64 // 0 without the etcd API
	// LastWrite is the time of the last transaction in the log, in milliseconds; 0 if it is
	// unknown.
	LastWrite                    proto.Millis
	Znodes, Ephemerals, Sessions int
	Keys                         int64
	Leases                       int
	KeptSessions                 bool // see [Options].KeepSessions
	// KeysDiffer says that the etcd keys were found to differ from those of another member.
	KeysDiffer bool
	// AcceptedLoss says that the membership stays. Damage and KeysDamage are what was accepted.
	AcceptedLoss       bool
	Damage, KeysDamage string
	LostKeys           []string // the keys that were deleted at most, because their values are lost
	// LackOfSpace is set by a dry run if the disk may be too full for the recovery.
	LackOfSpace string           `json:"-"`
	Removed     []proto.ServerID // the other members
	OldFiles    []string         // directories that keep the old files
}

// job is one call of Recover.
type job struct {
	Options
	cfg             *conf.Config
	store           *storage.Store // only read
	snapDir, logDir string
}

// Recover begins a new history on the stopped server of cfg. cfg must be loaded again afterwards. A
// second call changes nothing, or completes the first one.
func Recover(ctx context.Context, cfg *conf.Config, o Options) (_ *Report, err error) {
	if o.Log == nil {
		o.Log = zap.NewNop()
	}
	j := &job{Options: o, cfg: cfg}
	if err := j.open(); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, j.store.Close()) }()
	if err := errors.Join(giveLockAway(j.snapDir), giveLockAway(j.logDir)); err != nil {
		return nil, err
	}
	report, err := readReport(j.recovering())
	switch {
	case err == nil:
		report.Resumed = true
	case errors.Is(err, fs.ErrNotExist) && IsInterrupted(cfg):
		err = errors.New("wiping this server was interrupted: run 'zebu rejoin' again, or 'zebu " +
			"restore --replace' if that was the command")
	case errors.Is(err, fs.ErrNotExist):
		report, err = j.begin(ctx)
		if vfs.IsDiskFull(err) {
			err = fmt.Errorf("%w. Nothing was changed. %s", err, j.describeSpace())
		}
	}
	if err != nil || report.Unchanged || o.DryRun {
		return report, err
	}
	if err := j.finish(report); err != nil {
		return report, err
	}
	if err := j.recordEvent(report); err != nil {
		o.Log.Warn("cannot record the recovery as an event", zap.Error(err))
	}
	return report, nil
}

func (j *job) recordEvent(r *Report) error {
	what := "made this server the only member"
	if r.AcceptedLoss {
		what = "accepted data loss on this server"
	}
	fate := "expired"
	if r.KeptSessions {
		fate = "kept"
	}
	err := journal.AddToFile(j.cfg.DataDir, journal.Event{
		Kind: journal.Recovery,
		Text: fmt.Sprintf("a recovery %s in epoch %d, and %s %s; writes after zxid %v that "+
			"only other members had are lost",
			what, r.NewZxid.Epoch(), fate, journal.Count(r.Sessions, "session"), r.Zxid),
	})
	if err != nil {
		return err
	}
	return copyOwner(j.snapDir, filepath.Join(j.cfg.DataDir, journal.FileName))
}

// checkRole returns an error if the server of the configuration cannot be recovered in this way.
func (j *job) checkRole() error {
	q := &j.cfg.Quorum
	_, err := os.Stat(filepath.Join(filenames.Dir(j.cfg.DataDir), filenames.Recovering))
	switch isInterrupted := err == nil; {
	case !j.cfg.Distributed() && (j.AcceptLoss || isInterrupted):
		return nil
	case !j.cfg.Distributed():
		return errors.New("this is the configuration of a standalone server, which needs no " +
			"quorum. For a member, use the zoo.cfg with the server lines. If a standalone server " +
			"is corrupt, add --accept-loss")
	case q.Config.Member(q.ServerID) == nil:
		return fmt.Errorf("the configuration has no line server.%d: add this server's line",
			q.ServerID)
	}
	return nil
}

func (j *job) open() (err error) {
	if err := j.checkRole(); err != nil {
		return err
	}
	_, err = os.Stat(filenames.Dir(j.cfg.DataDir))
	if errors.Is(err, fs.ErrNotExist) {
		return recovery.ErrNoData
	}
	if logs := filenames.Dir(cmp.Or(j.cfg.DataLogDir, j.cfg.DataDir)); !isPresent(logs) {
		return fmt.Errorf("%s does not exist. Mount the volume of dataLogDir. If it is lost, "+
			"create that directory for the server's user", logs)
	}
	if err := inuse.Check(j.cfg.DataDir, j.cfg.DataLogDir); err != nil {
		return err
	}
	if err := j.checkConfigLinks(); err != nil {
		return err
	}
	opt := datadir.StorageOptions(j.cfg, j.Log)
	opt.FS, opt.AutoCreateDir, opt.Recovering = vfs.ReadOnly(vfs.Guarded), false, true
	j.store, err = storage.Open(opt)
	if err != nil {
		return err
	}
	j.snapDir, j.logDir = j.store.Dirs()
	return nil
}

// checkConfigLinks keeps root from giving the server's user the copy of a private file. A member of
// "zebu etcd" also writes its configuration to the data directory.
func (j *job) checkConfigLinks() error {
	if j.cfg.File == "" {
		return nil
	}
	err := vfs.CheckRead(j.cfg.File)
	if err == nil && j.cfg.Etcd.Member {
		return vfs.CheckDir(filepath.Dir(j.cfg.File))
	}
	return err
}

// isDone reports whether the server is alone, and has written its history alone.
func (j *job) isDone() (bool, error) {
	if j.AcceptLoss {
		return false, nil // see check
	}
	q := &j.cfg.Quorum
	v, err := voting.Load(j.store, q.ServerID, 0)
	reconfigured := v.LastVoters == "" && q.Config.Version > 0
	return j.cfg.IsAlone() && (v.LastVoters == quorum.FormatIDs(q.ServerID) || reconfigured), err
}

// begin does steps 1 and 2.
func (j *job) begin(ctx context.Context) (_ *Report, err error) {
	if done, err := j.isDone(); done || err != nil {
		return &Report{Unchanged: true}, err
	}
	work, err := j.makeWorkDir()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, vfs.RemoveAll(work)) }()
	old, err := j.readCopy(ctx, filepath.Join(work, "copy"))
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, old.close()) }()
	answers, err := j.askOthers(ctx)
	if err != nil {
		return nil, err
	}
	if err := j.check(old, answers); errors.Is(err, recovery.ErrAccepted) {
		return &Report{Unchanged: true}, nil
	} else if err != nil {
		return nil, err
	}
	state, report, err := j.newState(old, answers)
	if err == nil && j.DryRun {
		report.LackOfSpace = j.lackOfSpace()
	}
	if err != nil || j.DryRun {
		return report, err
	}
	if err := j.checkConfigWritable(); err != nil {
		return nil, err
	}
	ready := filepath.Join(work, "ready")
	if err := j.writeNew(ctx, ready, old.cfg, state, report); err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return report, j.rename(ready, j.recovering())
}

func (j *job) makeWorkDir() (string, error) {
	if j.DryRun {
		return vfs.MkdirTemp("zebu-recover-*")
	}
	work := filepath.Join(j.snapDir, workName)
	if err := vfs.RemoveAll(work); err != nil {
		return "", err
	}
	return work, vfs.MkdirAll(work, dirMode)
}

// readOnlyAdvice is for a configuration that cannot be changed.
const readOnlyAdvice = "make it writable, or leave only this server's line in zoo.cfg and add " +
	"standaloneEnabled=false and db.autocreate=false. Then run the command again"

// checkConfigWritable fails before anything has changed if step 4 would fail.
func (j *job) checkConfigWritable() error {
	// A static configuration stays as it is.
	if j.AcceptLoss || (j.cfg.IsAlone() && j.cfg.Quorum.Config.Version == 0) {
		return nil
	}
	f, err := os.CreateTemp(filepath.Dir(j.cfg.File), ".zebu-recover-*")
	if err != nil {
		return fmt.Errorf("cannot change %s: %w: %s", j.cfg.File, err, readOnlyAdvice)
	}
	return errors.Join(f.Close(), os.Remove(f.Name()))
}
