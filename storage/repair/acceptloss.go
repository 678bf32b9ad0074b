package repair

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"zebu/internal/sys/secondcopy"
	"zebu/internal/sys/vfs"
	"zebu/quorum/recovery"
	"zebu/storage/datadir"
	"zebu/storage/filenames"
	"zebu/storage/newensemble"
	"zebu/storage/replicastore"
)

// This file has what is particular to 'zebu recover --accept-loss'.

// readRemains reads as much of the copy as can be read.
func (s *oldState) readRemains(h *replicastore.History) (err error) {
	remains, err := h.ReadRemains()
	if err != nil {
		return err
	}
	s.Recovered, s.remains = remains.Recovered, remains
	return nil
}

func (s *oldState) isIntact() bool { return s.Damage == "" && s.BadKeys == nil }

// checkAccess returns an error if the operator has not been asked about etcd's authentication.
func (j *job) checkAccess(old *oldState, answers []recovery.Report) error {
	othersHaveAuth := slices.ContainsFunc(answers, func(a recovery.Report) bool { return a.HasAuth })
	opens := old.remains.OpensAccess || (othersHaveAuth && !old.remains.HasAuth)
	if !opens || j.AcceptAuthLoss {
		return nil
	}
	return fmt.Errorf("etcd authentication was in use, and recovery may disable it or change "+
		"users and roles. Nothing was changed. To accept that too, block client access to the "+
		"etcd port until you have reconfigured authentication, and run: %s "+
		"--accept-auth-loss", datadir.AcceptLossCommand(j.cfg))
}

// acceptOptions sets what is particular to the new history, and reports what was accepted.
func (j *job) acceptOptions(old *oldState, o *newensemble.Options, r *Report) {
	o.Standalone = !j.cfg.Distributed()
	o.Basis = &old.remains.Basis
	o.Basis.Origin = old.report().Has.Origin
	r.AcceptedLoss, r.Removed = true, nil
	r.Damage = old.originalPaths.Replace(old.Damage)
	if bad := old.BadKeys; bad != nil {
		r.KeysDamage = old.originalPaths.Replace(bad.Problem) + ". So " + bad.Outcome()
		r.LostKeys = bad.LostKeys
	}
	// The keys may be lost, or from before an earlier recovery. Each has added both margins.
	if old.remains.Basis.LostKeys || recovery.Precedes(old.Replica.EtcdApplied().Epoch(), o.Epoch) {
		o.Revision = int64(o.Epoch) / newensemble.EpochMargin * newensemble.RevisionMargin
	}
}

// keepConfigFiles copies the files in which a member keeps its configuration, if the directory of
// zoo.cfg is read-only, to the new version-2.
func (j *job) keepConfigFiles(to string) error {
	for _, name := range []string{filenames.LastSeenConfig, filenames.CommittedConfig} {
		for _, name := range []string{name, filenames.Copy + name} {
			path := filepath.Join(j.snapDir, name)
			if err := vfs.CheckRead(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
			// The new file has another modification time, so its copy would no longer repair it.
			content, err := secondcopy.ReadOptional(path)
			if errors.Is(err, fs.ErrNotExist) {
				continue
			}
			// An unreadable file without a valid copy becomes an empty one.
			if err != nil && !vfs.IsUnreadable(err) {
				return err
			}
			if err := vfs.ReplaceFile(vfs.Guarded, filepath.Join(to, name), content); err != nil {
				return err
			}
		}
	}
	return nil
}
