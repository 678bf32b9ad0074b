package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"text/tabwriter"
	"time"

	"zebu/internal/data/backup"
)

func listBackups(w io.Writer, dir *backup.Dir) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "BACKUP\tFROM\tTO\tFIRST ZXID\tLAST ZXID\tREVISION\tSIZE")
	for _, b := range dir.Backups {
		fmt.Fprintf(table, "%s\t%s\t%s\t%v\t%v\t%d\t%s\n", filepath.Base(b.Path),
			backup.FormatTime(b.First.Time), backup.FormatTime(b.Last.Time), b.First.Zxid, b.Last.Zxid,
			b.Last.Revision, bytesText(b.Size()))
	}
	return table.Flush()
}

func (r *restoreRun) reportState(s *backup.State) error {
	n, err := s.Counts()
	if err != nil {
		return err
	}
	r.out.printf("Backup:     %s\nState:      zxid %v, %s\nZooKeeper:  znodes %d, ephemeral %d, sessions %d\n",
		s.Backup.Path, s.Zxid(), backup.FormatTime(s.Time), n.Znodes, n.Ephemerals, n.Sessions)
	if s.UsesEtcd() {
		r.out.printf("etcd:       keys %d, leases %d, revision %d\n", n.Keys, n.Leases, n.Revision)
	}
	if t := r.target.Time; t != nil && t.After(s.Time) {
		r.out.warnf("no backup covers %s; this state is %v older", backup.FormatTime(*t),
			t.Sub(s.Time).Round(time.Millisecond))
	}
	if wrong := s.DigestMismatches(); wrong > 0 {
		r.out.warnf("after %d transactions the digest of the znodes is not the leader's: the members "+
			"of the old ensemble had different data", wrong)
	}
	if s.Backup.Last.ExtendedTypes && !r.cfg.Tree.ExtendedTypes && !r.dryRun {
		r.out.warnf("the old ensemble had extendedTypesEnabled=true; without it TTL nodes do not expire")
	}
	if n.Ephemerals+n.Leases > 0 && !r.endSessions && (r.client != nil || r.given("seen-epoch")) {
		r.out.warnf("clients that still run keep their sessions and leases, with the locks of this " +
			"state: restart them, or use --end-sessions")
	}
	return nil
}

// reportDifferences compares a state with that of the old ensemble, if there is one.
func (r *restoreRun) reportDifferences(ctx context.Context, s *backup.State) (err error) {
	if r.client == nil {
		return nil
	}
	now, err := r.client.Current(ctx, r.out.progress)
	if err != nil { // an ensemble that has failed must not prevent its restore
		r.out.warnf("cannot compare with the old ensemble: %v", err)
		return ctx.Err()
	}
	defer func() { err = errors.Join(err, now.Close()) }()
	list, err := backup.Compare(now, s)
	if err != nil {
		return err
	}
	if len(list) == 0 {
		r.out.printf("\nThe old ensemble has the same data now, at zxid %v.\n", now.Zxid())
		return nil
	}
	r.out.printf("\nDifferences from now (zxid %v):\n", now.Zxid())
	for _, d := range list {
		r.out.printf("  %s: %d added, %d changed, %d removed\n", d.Kind, len(d.Added), len(d.Changed),
			len(d.Removed))
		r.printNames("+", d.Added)
		r.printNames("~", d.Changed)
		r.printNames("-", d.Removed)
	}
	return nil
}

func (r *restoreRun) printNames(sign string, names []string) {
	for i, name := range names {
		if r.limit > 0 && uint(i) == r.limit {
			r.out.printf("    %s and %d more (see --limit)\n", sign, len(names)-i)
			return
		}
		r.out.printf("    %s %q\n", sign, name)
	}
}
