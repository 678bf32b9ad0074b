package backups

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"zebu/conf"
	"zebu/internal/sys/exit"
	"zebu/internal/text/ui"
	"zebu/storage/backup"
	"zebu/storage/datadir"
	"zebu/storage/etcddir"
	"zebu/storage/filenames"
	"zebu/storage/newensemble"
	"zebu/storage/repair"
)

// Restore creates the data directory of a new server from a backup.
type Restore struct {
	Config *conf.Config // describes the new server
	Target backup.Target

	// There are three ways to say what clients have seen: Old, Seen and NewClients. Only a dry run
	// and List need none of them.
	Old                           *backup.Client // asks the old ensemble
	Seen                          backup.Seen
	HasSeenEpoch, HasSeenRevision bool
	NewClients                    bool

	List        bool // only list the backups
	Verify      bool // restore into a temporary directory; needs no Config
	DryRun      bool
	Replace     bool // the server may have a history, whose files are kept
	EndSessions bool
	Limit       uint // how many names to print for each kind of difference; 0 prints all

	oldFiles []string // the directories that get the replaced files
	out      *Output
	result   ui.Object // for JSON
}

// Run restores from the backups of a source.
func (r *Restore) Run(ctx context.Context, source *Source, out *Output) (err error) {
	r.out, r.result = out, ui.Object{"dryRun": r.DryRun}
	source.strict = r.Verify
	dir, err := source.open(ctx, &r.Target, out)
	if err != nil {
		return err
	}
	for _, name := range dir.Incomplete {
		r.out.warnf("ignoring %s: it was interrupted, or is still being written", name)
	}
	for _, b := range dir.Backups[1:] {
		if b.Unverified {
			r.out.warnf("cannot verify that %s has the same history as earlier backups", b.Name())
		}
	}
	if r.List {
		listBackups(r.out, dir)
		return nil
	}
	if err := r.checkDataDir(); err != nil {
		return err
	}
	known, err := r.findSeen(ctx, dir)
	if err != nil {
		return err
	}
	state, err := source.load(ctx, dir, r.Target, out)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, state.Close()) }()
	if r.Verify {
		return r.verify(ctx, dir, state)
	}
	if state.UsesEtcd() && !r.Config.Etcd.Addr.IsSet() && (!r.DryRun || r.Config.File != "") {
		return exit.With(exit.Invalid,
			errors.New("the backup contains etcd data: set etcd.clientPort in zoo.cfg"))
	}
	if err := r.reportState(state); err != nil {
		return err
	}
	if err := r.reportDifferences(ctx, state); err != nil {
		return err
	}
	if !known {
		r.out.printf("\nThis state can be restored. Add --old to compare it with the live data.\n")
	} else if err := r.write(ctx, state); err != nil {
		return err
	}
	r.out.printJSON(r.result)
	return nil
}

// NewEtcdDir returns the configuration for a restore into a new --data-dir of 'zebu etcd'. The
// first start there takes the members from its flags. The file that keeps etcd out may stay.
func NewEtcdDir(dataDir string) (*conf.Config, error) {
	const inUse = "%s has the data of a member: stop it, and move %s away"
	dir, member := filenames.MemberDir(dataDir), filepath.Join(dataDir, "member")
	for _, used := range []string{
		filepath.Join(dir, datadir.EtcdClusterFile),
		datadir.VersionDir(dir),
	} {
		if _, err := os.Lstat(used); err == nil {
			return nil, fmt.Errorf(inUse, dataDir, dir)
		}
	}
	if etcddir.HasSnapDir(member) {
		return nil, fmt.Errorf(inUse+". An empty file %[2]s/snap keeps etcd from starting",
			dataDir, member)
	}
	return conf.LoadEtcdMember(conf.EtcdMemberOptions{DataDir: dir})
}

// checkDataDir returns an error if the server's files are in the way. It sets r.oldFiles.
func (r *Restore) checkDataDir() (err error) {
	if r.Verify {
		return nil
	}
	const advice = "stop that server and add --replace, which keeps its old files"
	switch inUse := datadir.CheckUnused(r.Config); {
	case inUse == nil:
	case r.Replace:
		r.oldFiles, err = repair.Replace(r.Config, repair.ReplaceOptions{DryRun: true})
	case !r.DryRun:
		err = fmt.Errorf("%w: %s", inUse, advice)
	case r.Config.File != "":
		r.out.warnf("%v: for the restore, %s", inUse, advice)
	}
	return err
}

// findSeen sets r.Seen. It returns false for a dry run without flags for that.
func (r *Restore) findSeen(ctx context.Context, dir *backup.Dir) (known bool, err error) {
	switch {
	case r.NewClients:
		r.Seen = dir.Seen()
	case r.Old != nil:
		if r.Seen, err = r.Old.Seen(ctx, dir); err != nil {
			return false, fmt.Errorf("--old: %w", err)
		}
	case !r.HasSeenEpoch:
		return false, nil
	case !r.HasSeenRevision && dir.Seen().Revision > 0:
		return false, exit.With(exit.Invalid,
			errors.New("the old ensemble used the etcd API: also specify --seen-revision"))
	}
	if err := r.Seen.Check(dir); err != nil {
		return false, exit.With(exit.Invalid, err)
	}
	return true, nil
}

func (r *Restore) write(ctx context.Context, state *backup.State) error {
	flags := fmt.Sprintf("--zxid %v --seen-epoch %d", state.Zxid(), r.Seen.Epoch)
	if r.Seen.Revision > 0 {
		flags += fmt.Sprintf(" --seen-revision %d", r.Seen.Revision)
	}
	flags += " --end-sessions" // always, because its default depends on flags that are not repeated
	if !r.EndSessions {
		flags += "=false"
	}
	isMember := r.Config.Distributed() || r.Config.Etcd.Member
	restored, err := state.Restore(r.Seen, r.EndSessions, !isMember)
	if err != nil {
		return err
	}
	r.result["newZxid"], r.result["newRevision"] = restored.Zxid().String(), restored.Revision
	r.result["flags"], r.result["dataDir"] = strings.Fields(flags), ui.AbsPath(r.Config.DataDir)
	r.out.printf("\nThe new ensemble starts at zxid %v", restored.Zxid())
	if restored.Revision > 1 {
		r.out.printf(" and etcd revision %d", restored.Revision)
	}
	r.out.printf(".\n")
	if r.DryRun {
		r.reportOldFiles("would be")
		r.out.printf("Nothing was written. To restore this state, use these flags on every "+
			"member:\n  %s\n", flags)
		return nil
	}
	r.out.printf("Writing %s.\n", ui.AbsPath(r.Config.DataDir))
	if err := r.writeFiles(ctx, restored); err != nil {
		return err
	}
	r.reportOldFiles("are")
	r.out.printf("Done. The user that zebu runs as must own the directory.\n")
	if isMember {
		r.out.printf("Before you start any member, restore all of them with these flags:\n  %s\n",
			flags)
	}
	return nil
}

func (r *Restore) writeFiles(ctx context.Context, restored *newensemble.State) (err error) {
	if len(r.oldFiles) == 0 {
		return datadir.WriteRestored(ctx, r.Config, restored)
	}
	r.oldFiles, err = repair.Replace(r.Config, repair.ReplaceOptions{
		Write: func(dir string) error { return datadir.WriteRestoredTo(ctx, r.Config, restored, dir) },
	})
	return err
}

func (r *Restore) reportOldFiles(verb string) {
	if r.Replace {
		r.result["oldFiles"] = append([]string{}, r.oldFiles...)
	}
	if len(r.oldFiles) > 0 {
		r.out.printf("The old files %s in %s.\n", verb, strings.Join(r.oldFiles, " and "))
	}
}
