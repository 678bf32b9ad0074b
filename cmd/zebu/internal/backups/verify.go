package backups

import (
	"context"
	"errors"
	"fmt"
	"os"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/sys/vfs"
	"zebu/storage/backup"
	"zebu/storage/datadir"
)

// verify restores a state into a temporary directory, and reads that as a starting server does.
func (r *Restore) verify(ctx context.Context, d *backup.Dir, state *backup.State) (err error) {
	scratch, err := vfs.MkdirTemp("zebu-verify-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()
	if r.Config, err = conf.LoadEtcdMember(conf.EtcdMemberOptions{DataDir: scratch}); err != nil {
		return err
	}
	r.Config.Tree.ExtendedTypes = state.Backup.Last.ExtendedTypes
	if err := r.reportState(state); err != nil {
		return err
	}
	want, err := state.Counts()
	if err != nil {
		return err
	}
	restored, err := state.Restore(d.Seen(), false, true)
	if err != nil {
		return err
	}
	if err := datadir.WriteRestored(ctx, r.Config, restored); err != nil {
		return err
	}
	got, err := datadir.OpenOffline(r.Config, zap.NewNop())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, got.Close()) }()
	if got.Znodes() != want.Znodes || got.Etcd.Keys != want.Keys {
		return fmt.Errorf("the restored directory has %d znodes and %d keys instead of %d and %d",
			got.Znodes(), got.Etcd.Keys, want.Znodes, want.Keys)
	}
	r.result["verified"] = true
	r.out.printf("\nThis state was restored into a temporary directory, and read from there.\n")
	r.out.printJSON(r.result)
	return nil
}
