package repair

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/sys/secondcopy"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/quorum"
	"zebu/quorum/recovery"
	"zebu/replica"
	"zebu/storage"
	"zebu/storage/backend"
	"zebu/storage/datadir"
	"zebu/storage/filenames"
	"zebu/storage/newensemble"
	"zebu/storage/replicastore"
	"zebu/storage/voting"
)

// oldState is the state with which the survivor would start.
type oldState struct {
	*replicastore.Recovered
	cfg   *conf.Config // has the directories of the copy
	store *storage.Store
	// originalPaths turns the paths of the copy into those that the operator knows.
	originalPaths *strings.Replacer

	remains *replicastore.Remains // nil unless a loss is accepted
}

// readCopy copies the files to dir and reads them there, because a start repairs and removes files.
func (j *job) readCopy(ctx context.Context, dir string) (*oldState, error) {
	cfg := *j.cfg
	cfg.DataDir, cfg.DataLogDir = filepath.Join(dir, "data"), filepath.Join(dir, "log")
	if j.logDir == j.snapDir {
		cfg.DataLogDir = cfg.DataDir
	}
	_, err := replicastore.BadgerKeys(j.cfg.DataDir, mvcc.Options{}, j.Log).CurrentDir()
	if !errors.Is(err, replicastore.ErrNoKeys) && !cfg.Etcd.Addr.IsSet() {
		cfg.Etcd.Addr = conf.Address("", 0) // the keys must survive although the API is off now
	}
	copies := map[string]string{
		j.snapDir: filenames.Dir(cfg.DataDir),
		j.logDir:  filenames.Dir(cfg.DataLogDir),
	}
	var paths []string
	for from, to := range copies {
		if err := copyHistory(ctx, from, to); err != nil {
			return nil, fmt.Errorf("copy %s: %w", from, err)
		}
		paths = append(paths, to, from)
	}
	old := &oldState{cfg: &cfg, originalPaths: strings.NewReplacer(paths...)}
	err = j.read(old)
	if err == nil {
		last := max(old.Replica.Applied(), old.Replica.EtcdApplied())
		old.Disk.VotingRecord, err = voting.Load(old.store, cfg.Quorum.ServerID, last)
		if err == nil || old.Damage != "" { // the file voters may be corrupt too
			return old, nil
		}
	}
	if !errors.Is(err, recovery.ErrNoData) {
		err = errors.New(old.originalPaths.Replace(err.Error()))
	}
	return nil, errors.Join(err, old.close())
}

func (j *job) read(s *oldState) (err error) {
	log := zap.NewNop()
	if s.store, err = storage.Open(datadir.CommandOptions(s.cfg, log)); err != nil {
		return err
	}
	h, err := datadir.HistoryWithKeys(s.cfg, s.store, log)
	if err != nil {
		return err
	}
	if j.AcceptLoss {
		return s.readRemains(h)
	}
	damaged := func(problem any) error {
		return fmt.Errorf("this server's data is corrupt: %v. Recover another server, or first "+
			"accept data loss on this one: %s", problem, datadir.AcceptLossCommand(j.cfg))
	}
	s.Recovered, err = h.Recover(replica.Clock{})
	switch {
	case errors.As(err, new(*replicastore.DamageError)),
		errors.As(err, new(*replicastore.KeysError)),
		errors.As(err, new(*replicastore.EpochError)):
		return damaged(err)
	case err != nil:
		return err
	case s.Damage != "":
		return damaged(s.Damage)
	case s.BadKeys != nil:
		return damaged(s.BadKeys)
	case s.Replica.Applied() == 0 && s.Disk.CurrentEpoch == 0:
		return recovery.ErrNoData
	}
	return nil
}

func (s *oldState) close() (err error) {
	if s.Recovered != nil && s.Keys != nil {
		err = s.Keys.Close()
	}
	if s.store != nil {
		err = errors.Join(err, s.store.Close())
	}
	return err
}

// newState returns the first state of the new ensemble.
func (j *job) newState(old *oldState, answers []recovery.Report) (*newensemble.State, *Report, error) {
	rep, q := old.Replica, &j.cfg.Quorum
	r := &Report{
		Zxid:         rep.Applied(),
		LastWrite:    datadir.WriteTime(old.store, rep.Applied()),
		Znodes:       rep.Tree().NodeCount(),
		Ephemerals:   rep.Tree().EphemeralCount(),
		Sessions:     rep.Sessions().Len(),
		KeysDiffer:   old.Disk.KeysDiffer,
		KeptSessions: j.KeepSessions,
	}
	for _, m := range q.Config.Members {
		if m.ID != q.ServerID {
			r.Removed = append(r.Removed, m.ID)
		}
	}
	var keys newensemble.Keys
	if space := old.Keys; space != nil {
		keys = newensemble.Keys{
			Store:  space.Store,
			Commit: space.Commit,
			View:   space.Storage.(*backend.Shared).View,
		}
		if err := r.countKeys(rep, keys); err != nil {
			return nil, nil, err
		}
	}
	o := newensemble.Options{
		Epoch:        j.unusedEpoch(old, answers),
		EndLeases:    !j.KeepLeases && !j.KeepSessions,
		KeepSessions: j.KeepSessions,
		Seed:         rand.Text(),
	}
	if j.AcceptLoss {
		j.acceptOptions(old, &o, r)
	}
	state, err := newensemble.FromSurvivor(rep, keys, o)
	if err != nil {
		return nil, nil, err
	}
	r.NewZxid = state.Zxid()
	if keys.Store != nil {
		r.NewRevision = state.Revision
	}
	r.OldFiles = []string{keptDir(j.snapDir, r)}
	if j.logDir != j.snapDir {
		r.OldFiles = append(r.OldFiles, keptDir(j.logDir, r))
	}
	return state, r, nil
}

// unusedEpoch returns an epoch that is at least as high as all that the members report. The
// directories for the old files are named after it, and must not exist yet.
func (j *job) unusedEpoch(old *oldState, answers []recovery.Report) proto.Epoch {
	e := max(old.Disk.AcceptedEpoch, j.cfg.Quorum.Config.Version.Epoch(),
		old.Replica.Applied().Epoch(), old.Replica.EtcdApplied().Epoch())
	for _, a := range answers {
		e = max(e, a.Accepted)
	}
	for ; ; e++ {
		next := &Report{NewZxid: proto.MakeZxid(e+newensemble.EpochMargin+1, 0)}
		if !isPresent(keptDir(j.snapDir, next)) && !isPresent(keptDir(j.logDir, next)) {
			return e
		}
	}
}

func (r *Report) countKeys(rep *replica.Replica, keys newensemble.Keys) error {
	if err := newensemble.ApplyLogged(rep, keys); err != nil {
		return err
	}
	all, err := keys.Store.Range(&pb.RangeRequest{
		Key:       []byte{0},
		RangeEnd:  []byte{0},
		CountOnly: true,
	})
	r.Revision, r.Keys, r.Leases = keys.Store.Revision(), all.GetCount(), keys.Store.NumLeases()
	return err
}

// writeNew creates dir with the new files, the report and a copy of the configuration file.
func (j *job) writeNew(
	ctx context.Context, dir string, like *conf.Config, state *newensemble.State, r *Report,
) error {
	cfg := *like
	cfg.DataDir = filepath.Join(dir, newName)
	cfg.DataLogDir = cfg.DataDir
	if err := datadir.WriteRestored(ctx, &cfg, state); err != nil {
		return err
	}
	if err := j.writeMembership(&cfg); err != nil {
		return err
	}
	report, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	contents := map[string][]byte{reportName: report}
	if cfg.File != "" {
		if contents[filepath.Base(cfg.File)], err = secondcopy.Read(cfg.File); err != nil {
			return err
		}
	}
	for name, content := range contents {
		err := vfs.Replace(vfs.Guarded, vfs.Replacement{
			Path:  filepath.Join(dir, name),
			Perm:  0o600, // zoo.cfg may contain passwords
			Write: vfs.Content(content),
		})
		if err != nil {
			return err
		}
	}
	return copyOwner(j.snapDir, dir)
}

// writeMembership records the voters of the new history in the directory of cfg.
func (j *job) writeMembership(cfg *conf.Config) error {
	if !cfg.Distributed() {
		return nil
	}
	voters := []proto.ServerID{cfg.Quorum.ServerID}
	if j.AcceptLoss {
		voters = cfg.Quorum.Config.Voters().IDs()
		if err := j.keepConfigFiles(filenames.Dir(cfg.DataDir)); err != nil {
			return err
		}
	}
	store, err := storage.Open(datadir.CommandOptions(cfg, j.Log))
	if err != nil {
		return err
	}
	err = voting.Save(store, replica.VotingRecord{LastVoters: quorum.FormatIDs(voters...)})
	return errors.Join(err, store.Close())
}

// readReport reads the report in a directory that writeNew has made.
func readReport(dir string) (*Report, error) {
	path := filepath.Join(dir, reportName)
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	r := &Report{}
	if err := json.Unmarshal(data, r); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return r, nil
}
