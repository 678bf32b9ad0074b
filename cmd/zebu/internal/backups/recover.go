package backups

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"zebu/conf"
	"zebu/internal/monitor/memberinfo"
	"zebu/internal/sys/exit"
	"zebu/internal/sys/secondcopy"
	"zebu/internal/text/terminal"
	"zebu/internal/text/ui"
	"zebu/proto"
	"zebu/quorum"
	"zebu/quorum/recovery"
	"zebu/server/configcheck"
	"zebu/server/etcdmember"
	"zebu/storage/backup"
	"zebu/storage/filenames"
	"zebu/storage/newensemble"
	"zebu/storage/repair"
)

// Recover begins a new history on a stopped server.
func Recover(ctx context.Context, cfg *conf.Config, o repair.Options, out *Output) error {
	r, err := repair.Recover(ctx, cfg, o)
	if err == nil {
		printRecovery(out, cfg, r, o)
		out.printJSON(describeRecovery(cfg, r, o.DryRun))
	}
	return err
}

// describeRecovery returns a recovery as JSON.
func describeRecovery(cfg *conf.Config, r *repair.Report, dryRun bool) ui.Object {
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
		"keptSessions":   r.KeptSessions,
		"keysDiffer":     r.KeysDiffer,
		"acceptedLoss":   r.AcceptedLoss,
		"damage":         r.Damage,
		"keysDamage":     r.KeysDamage,
		"lostKeys":       append([]string{}, r.LostKeys...),
		"removedServers": append([]proto.ServerID{}, r.Removed...),
		"oldFiles":       append([]string{}, r.OldFiles...),
	})
	return result
}

// LoadEtcdDir reads the configuration in the --data-dir of 'zebu etcd'.
func LoadEtcdDir(dataDir string) (*conf.Config, error) {
	dir := filenames.MemberDir(dataDir)
	members := filepath.Join(dir, "members.cfg")
	if _, err := secondcopy.Read(members); err != nil {
		return nil,
			exit.With(exit.Invalid, fmt.Errorf("%s is not the --data-dir of 'zebu etcd': %w",
				dataDir, err))
	}
	cfg, err := conf.LoadEtcdMember(conf.EtcdMemberOptions{DataDir: dir, MembersFile: members})
	if err != nil {
		return nil, configcheck.Invalid(err)
	}
	return cfg, nil
}

// AskEtcdMembers asks the other members of 'zebu etcd' for their reports. A recovery that does not
// need their quorum could split the cluster, so it also counts those that only accept a connection.
func AskEtcdMembers(needsQuorum bool) repair.Asker {
	return func(ctx context.Context, cfg *conf.Config) (reports []recovery.Report, _ error) {
		clusters, err := etcdmember.AskOthers(ctx, filepath.Dir(cfg.DataDir))
		if !needsQuorum {
			reports, err = repair.AskByConnecting(ctx, cfg)
		}
		for id, c := range clusters {
			seen := memberinfo.Seen{ID: id, Serves: c.HasLeader, Remains: c.Remains}
			reports = slices.DeleteFunc(reports, func(r recovery.Report) bool { return r.ID == id })
			reports = append(reports, seen.Report())
		}
		return reports, err
	}
}

func printRecovery(out *Output, cfg *conf.Config, r *repair.Report, o repair.Options) {
	id, hasPeers := cfg.Quorum.ServerID, cfg.Distributed() && !cfg.IsAlone()
	switch {
	case r.Unchanged && !o.AcceptLoss:
		out.printf("Server %d is already the only member of its ensemble. Nothing was changed.\n",
			id)
		return
	case r.Unchanged && hasPeers:
		out.printf("Data loss was already accepted on this server. Nothing was changed.\n" +
			"Start it first, and then the other members one by one.\n")
		return
	case r.Unchanged:
		out.printf("This server is not corrupt. Nothing was changed.\n")
		return
	case r.Resumed:
		out.printf("An earlier run was interrupted.\n")
	}
	printState(out, r)
	printLoss(out, r, hasPeers || !r.AcceptedLoss)
	if r.LackOfSpace != "" {
		out.printf("Warning: %s\n\n", r.LackOfSpace)
	}
	oldFiles := strings.Join(r.OldFiles, " and ")
	switch {
	case o.DryRun:
		out.printf("Nothing was changed. To recover, run the command without --dry-run.\n")
	case !r.AcceptedLoss:
		out.printf("Done: server %d is the only member. The old files are in %s.\n"+
			"Start it, and then run 'zebu rejoin' on the other servers; see docs/recovery.md.\n",
			id, oldFiles)
	case hasPeers:
		out.printf("Done. The old files are in %s.\n"+
			"Start this server first, and then the other members one by one.\n"+
			"It becomes leader once a quorum is running.\n", oldFiles)
	default:
		out.printf("Done. The old files are in %s.\nStart the server.\n", oldFiles)
	}
}

// printState prints what the server has, and what is damaged.
func printState(out *Output, r *repair.Report) {
	lastWrite := ""
	if r.LastWrite != 0 {
		lastWrite = ", written " + backup.FormatTime(time.UnixMilli(int64(r.LastWrite)))
	}
	out.printf("State:      zxid %v%s\nZooKeeper:  znodes %d, ephemeral %d, sessions %d\n", r.Zxid,
		lastWrite, r.Znodes, r.Ephemerals, r.Sessions)
	if r.Revision > 0 {
		out.printf("etcd:       keys %d, leases %d, revision %d\n", r.Keys, r.Leases, r.Revision)
	}
	for _, damage := range []string{r.Damage, r.KeysDamage} {
		if damage != "" {
			out.printf("Damage:     %s\n", terminal.Line(damage))
		}
	}
	for _, key := range r.LostKeys {
		out.printf("Lost key:   %q\n", key)
	}
}

// printLoss prints what the recovery costs.
func printLoss(out *Output, r *repair.Report, hasPeers bool) {
	switch {
	case r.Damage != "":
		out.printf("\nWrites after zxid %v are lost, even if they were acknowledged.\n", r.Zxid)
	case hasPeers:
		out.printf("\nWrites after zxid %v that exist only on other members are lost, even if "+
			"they were\nacknowledged. This server cannot know whether there are any.\n", r.Zxid)
	default:
		out.printf("\n")
	}
	if r.KeysDiffer {
		out.printf("Its etcd keys differ from those of another member, whose version is lost.\n")
	}
	if r.KeptSessions {
		out.printf("Sessions and leases are kept. If writes are lost, a lock can have two " +
			"holders:\nrestart all clients in that case.\n")
	} else {
		out.printf("All sessions are closed, and their ephemeral nodes are deleted.\n")
	}
	out.printf("The epoch jumps by a margin of %d, to %d. Each election adds one, including "+
		"the first.\n",
		newensemble.EpochMargin, r.NewZxid.Epoch())
	if r.Revision > 0 && !r.KeptSessions {
		out.printf("All leases are revoked, and their keys are deleted.\n")
	}
	if r.Revision > 0 {
		out.printf("The revision jumps by a margin of %d, to %d. Older revisions count "+
			"as compacted.\n",
			newensemble.RevisionMargin, r.NewRevision)
	}
	if len(r.Removed) > 0 {
		out.printf("These servers are removed from the configuration: %s.\n",
			quorum.FormatIDs(r.Removed...))
	}
	switch {
	case !r.AcceptedLoss:
		out.printf("The other members must stay stopped until they are wiped.\n")
	case hasPeers:
		out.printf("Empty, corrupt and outdated members resync from this server, and retain " +
			"their old files.\nA member with later writes refuses to join.\n")
	}
	out.printf("\n")
}
