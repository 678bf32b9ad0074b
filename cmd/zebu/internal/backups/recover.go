package backups

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"time"

	"zebu/conf"
	"zebu/internal/data/backup"
	"zebu/internal/data/newensemble"
	"zebu/internal/data/survivor"
	"zebu/internal/etcd/etcdmember"
	"zebu/internal/preflight"
	"zebu/internal/sys/exit"
	"zebu/internal/sys/secondcopy"
	"zebu/internal/sys/ui"
	"zebu/proto"
	"zebu/replica"
)

// Recover makes a stopped server the only member of a new ensemble.
func Recover(ctx context.Context, cfg *conf.Config, o survivor.Options, out *Output) error {
	r, err := survivor.Recover(ctx, cfg, o)
	if err == nil {
		printRecovery(out, cfg, r, o.DryRun)
		out.printJSON(describeRecovery(cfg, r, o.DryRun))
	}
	return err
}

// describeRecovery returns a recovery as JSON.
func describeRecovery(cfg *conf.Config, r *survivor.Report, dryRun bool) ui.Object {
	result := ui.Object{"server": cfg.Quorum.ServerID, "dryRun": dryRun, "unchanged": r.Unchanged}
	if r.Unchanged {
		return result
	}
	maps.Copy(result, ui.Object{
		"zxid":           r.Zxid.String(),
		"newZxid":        r.NewZxid.String(),
		"revision":       r.Revision,
		"newRevision":    r.NewRevision,
		"znodes":         r.Znodes,
		"ephemerals":     r.Ephemerals,
		"sessions":       r.Sessions,
		"keys":           r.Keys,
		"leases":         r.Leases,
		"keysDiffer":     r.KeysDiffer,
		"removedServers": append([]proto.ServerID{}, r.Removed...),
		"oldFiles":       append([]string{}, r.OldFiles...),
	})
	return result
}

// LoadEtcdDir reads the configuration in the --data-dir of 'zebu etcd'.
func LoadEtcdDir(dataDir string) (*conf.Config, error) {
	dir := etcdmember.Dir(dataDir)
	members := filepath.Join(dir, "members.cfg")
	if _, err := secondcopy.Read(members); err != nil {
		return nil,
			exit.With(exit.Invalid, fmt.Errorf("%s is not the --data-dir of 'zebu etcd': %w",
				dataDir, err))
	}
	cfg, err := conf.LoadEtcdMember(conf.EtcdMemberOptions{DataDir: dir, MembersFile: members})
	if err != nil {
		return nil, preflight.Invalid(err)
	}
	return cfg, nil
}

func printRecovery(out *Output, cfg *conf.Config, r *survivor.Report, dryRun bool) {
	id := cfg.Quorum.ServerID
	if r.Unchanged {
		out.printf("Server %d is already the only member of its ensemble. Nothing was changed.\n",
			id)
		return
	}
	if r.Resumed {
		out.printf("An earlier run was interrupted.\n")
	}
	lastWrite := ""
	if r.LastWrite != 0 {
		lastWrite = ", written " + backup.FormatTime(time.UnixMilli(int64(r.LastWrite)))
	}
	out.printf("State:      zxid %v%s\nZooKeeper:  znodes %d, ephemeral %d, sessions %d\n", r.Zxid,
		lastWrite, r.Znodes, r.Ephemerals, r.Sessions)
	if r.Revision > 0 {
		out.printf("etcd:       keys %d, leases %d, revision %d\n", r.Keys, r.Leases, r.Revision)
	}
	out.printf("\nWrites after zxid %v that only other members have are lost, even if they were\n"+
		"acknowledged. This server cannot know whether there are any.\n", r.Zxid)
	if r.KeysDiffer {
		out.printf("Its etcd keys differ from those of another member, whose version is lost.\n")
	}
	out.printf("All sessions end, and their ephemeral nodes are deleted.\n")
	out.printf("The epoch jumps by a margin of %d: the new ensemble starts in epoch %d.\n",
		newensemble.EpochMargin, r.NewZxid.Epoch())
	if r.Revision > 0 {
		out.printf("All leases end, and their keys are deleted.\n"+
			"The revision jumps by a margin of %d, to %d. Older revisions count as compacted.\n",
			newensemble.RevisionMargin, r.NewRevision)
	}
	if len(r.Removed) > 0 {
		out.printf("These servers are removed from the configuration: %s.\n",
			replica.FormatIDs(r.Removed...))
	}
	out.printf("The other members must stay off until they are emptied.\n\n")
	if dryRun {
		out.printf("Nothing was changed. To recover, run the command without --dry-run.\n")
		return
	}
	out.printf("Done: server %d is the only member. The old files are in %s.\n"+
		"Start it, and then add empty servers; see docs/recovery.md.\n", id,
		strings.Join(r.OldFiles, " and "))
}
