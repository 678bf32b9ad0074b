package survivor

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

	"zebu/backend"
	"zebu/conf"
	"zebu/internal/data/datadir"
	"zebu/internal/data/newensemble"
	"zebu/internal/data/persist"
	"zebu/internal/data/voting"
	"zebu/internal/sys/secondcopy"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/storage"
)

// oldState is the state with which the survivor would start.
type oldState struct {
	*persist.Recovered
	cfg   *conf.Config // has the directories of the copy
	store *storage.Store
}

// readCopy copies the files to dir and reads them there, because a start repairs and removes files.
func (j *job) readCopy(ctx context.Context, dir string) (*oldState, error) {
	cfg := *j.cfg
	cfg.DataDir, cfg.DataLogDir = filepath.Join(dir, "data"), filepath.Join(dir, "log")
	if j.logDir == j.snapDir {
		cfg.DataLogDir = cfg.DataDir
	}
	_, err := persist.BadgerKeys(j.cfg.DataDir, mvcc.Options{}, j.Log).CurrentDir()
	if !errors.Is(err, persist.ErrNoKeys) && !cfg.Etcd.Addr.IsSet() {
		cfg.Etcd.Addr = conf.Address("", 0) // the keys must survive although the API is off now
	}
	copies := map[string]string{
		j.snapDir: filepath.Join(cfg.DataDir, "version-2"),
		j.logDir:  filepath.Join(cfg.DataLogDir, "version-2"),
	}
	var paths []string
	for from, to := range copies {
		if err := copyHistory(ctx, from, to); err != nil {
			return nil, fmt.Errorf("copy %s: %w", from, err)
		}
		paths = append(paths, to, from)
	}
	old := &oldState{cfg: &cfg}
	err = old.read()
	if err == nil {
		return old, nil
	}
	if !errors.Is(err, ErrNoData) { // the operator must repair the originals
		err = errors.New(strings.NewReplacer(paths...).Replace(err.Error()))
	}
	return nil, errors.Join(err, old.close())
}

func (s *oldState) read() (err error) {
	log := zap.NewNop()
	if s.store, err = storage.Open(datadir.CommandOptions(s.cfg, log)); err != nil {
		return err
	}
	h, err := datadir.HistoryWithKeys(s.cfg, s.store, log)
	if err != nil {
		return err
	}
	if s.Recovered, err = h.Recover(replica.Clock{}); err != nil {
		return err
	}
	switch {
	case s.Damage != "":
		return fmt.Errorf("the history of this server is damaged: %s. Recover another server, or "+
			"see docs/recovery.md first: if only historyEnd is damaged, it has a step that keeps "+
			"this server's writes", s.Damage)
	case s.BadKeys != nil:
		return s.BadKeys
	case s.Replica.Applied() == 0 && s.Disk.CurrentEpoch == 0:
		return ErrNoData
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

// lastWrite returns the time of the last transaction, or 0 if it is in no log.
func (s *oldState) lastWrite() (at proto.Millis) {
	last := s.Replica.Applied()
	_, _ = s.store.Scan(last-1, last, func(hdr *proto.TxnHeader, _ []byte) error {
		at = hdr.Time
		return nil
	})
	return at
}

// newState returns the first state of the new ensemble.
func (j *job) newState(old *oldState) (*newensemble.State, *Report, error) {
	rep, q := old.Replica, &j.cfg.Quorum
	r := &Report{
		Zxid:       rep.Applied(),
		LastWrite:  old.lastWrite(),
		Znodes:     rep.Tree().NodeCount(),
		Ephemerals: rep.Tree().EphemeralCount(),
		Sessions:   rep.Sessions().Len(),
		KeysDiffer: old.Disk.KeysDiffer,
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
	epoch := max(old.Disk.AcceptedEpoch, q.Config.Version.Epoch())
	state, err := newensemble.FromSurvivor(rep, keys, epoch, rand.Text(), j.KeepLeases)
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
	opt := datadir.CommandOptions(&cfg, j.Log)
	store, err := storage.Open(opt)
	if err != nil {
		return err
	}
	alone := replica.Voting{LastVoters: replica.FormatIDs(cfg.Quorum.ServerID)}
	if err := errors.Join(voting.Save(store, alone), store.Close()); err != nil {
		return err
	}
	config, err := secondcopy.Read(cfg.File)
	if err != nil {
		return err
	}
	report, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	files := map[string][]byte{filepath.Base(cfg.File): config, reportName: report}
	for name, content := range files {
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
