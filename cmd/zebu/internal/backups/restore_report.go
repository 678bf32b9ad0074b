package backups

import (
	"context"
	"errors"
	"maps"
	"path/filepath"
	"time"

	"zebu/internal/text/ui"
	"zebu/storage/backup"
)

func listBackups(out *Output, dir *backup.Dir) {
	table := ui.NewTable("BACKUP", "FROM", "TO", "FIRST ZXID", "LAST ZXID", "REVISION", "SIZE")
	for _, b := range dir.Backups {
		from, to := backup.FormatTime(b.First.Time), backup.FormatTime(b.Last.Time)
		table.Add(filepath.Base(b.Path), from, to, b.First.Zxid, b.Last.Zxid, b.Last.Revision,
			ui.Bytes(b.Size()))
		out.printJSON(describeBackup(b))
	}
	out.printf("%v", table)
}

func (r *Restore) reportState(s *backup.State) error {
	n, err := s.Counts()
	if err != nil {
		return err
	}
	maps.Copy(r.result, ui.Object{
		"backup":     s.Backup.Path,
		"zxid":       s.Zxid().String(),
		"time":       s.Time.UTC(),
		"znodes":     n.Znodes,
		"ephemerals": n.Ephemerals,
		"sessions":   n.Sessions,
		"keys":       n.Keys,
		"leases":     n.Leases,
		"revision":   n.Revision,
	})
	r.out.printf("Backup:     %s\nState:      zxid %v, %s\n"+
		"ZooKeeper:  znodes %d, ephemeral %d, sessions %d\n",
		s.Backup.Path, s.Zxid(), backup.FormatTime(s.Time), n.Znodes, n.Ephemerals, n.Sessions)
	if s.UsesEtcd() {
		r.out.printf("etcd:       keys %d, leases %d, revision %d\n", n.Keys, n.Leases, n.Revision)
	}
	if t := r.Target.Time; t != nil && t.After(s.Time) {
		r.out.warnf("no backup covers %s; this state is %v older", backup.FormatTime(*t),
			t.Sub(s.Time).Round(time.Millisecond))
	}
	if s.ClockWarning != "" {
		r.out.warnf("%s", s.ClockWarning)
	}
	if wrong := s.DigestMismatches(); wrong > 0 {
		r.out.warnf("after %d transactions the znode digest does not match the leader's: the "+
			"members of the old ensemble had different data", wrong)
	}
	if s.Backup.Last.ExtendedTypes && !r.Config.Tree.ExtendedTypes && !r.DryRun {
		r.out.warnf("the old ensemble had extendedTypesEnabled=true; without it TTL nodes " +
			"do not expire")
	}
	if n.Sessions+n.Leases > 0 && !r.EndSessions && !r.NewClients {
		r.out.warnf("with --end-sessions=false, running clients do not notice that their locks " +
			"were rolled back: restart them")
	}
	return nil
}

// reportDifferences compares a state with that of the old ensemble, if there is one.
func (r *Restore) reportDifferences(ctx context.Context, s *backup.State) (err error) {
	if r.Old == nil {
		return nil
	}
	now, err := r.Old.Current(ctx, r.out.progress)
	if err != nil { // an ensemble that has failed must not prevent its restore
		r.out.warnf("cannot compare with the old ensemble: %v", err)
		return ctx.Err()
	}
	defer func() { err = errors.Join(err, now.Close()) }()
	list, err := backup.Compare(now, s)
	if err != nil {
		return err
	}
	differences := ui.Object{}
	for _, d := range list {
		differences[d.Kind] = map[string][]string{
			"added":   append([]string{}, d.Added...),
			"changed": append([]string{}, d.Changed...),
			"removed": append([]string{}, d.Removed...),
		}
	}
	r.result["differences"] = differences
	if len(list) == 0 {
		r.out.printf("\nThe old ensemble has the same data now, at zxid %v.\n", now.Zxid())
		return nil
	}
	r.out.printf("\nDifferences from now (zxid %v):\n", now.Zxid())
	for _, d := range list {
		r.out.printf("  %s: %d added, %d changed, %d removed\n",
			d.Kind, len(d.Added), len(d.Changed), len(d.Removed))
		r.printNames("+", d.Added)
		r.printNames("~", d.Changed)
		r.printNames("-", d.Removed)
	}
	return nil
}

func (r *Restore) printNames(sign string, names []string) {
	for i, name := range names {
		if r.Limit > 0 && uint(i) == r.Limit {
			r.out.printf("    %s and %d more (see --limit)\n", sign, len(names)-i)
			return
		}
		r.out.printf("    %s %q\n", sign, name)
	}
}
