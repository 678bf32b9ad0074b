package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/spf13/cobra"

	"zebu/internal/sys/vfs"
	"zebu/storage"
)

func newPurgeCommand() *cobra.Command {
	var config configFlags
	keep := storage.MinRetain
	cmd := &cobra.Command{
		Use:   "purge [LOGDIR [DIR]]",
		Short: "Remove old snapshots and transaction logs",
		Long: `Keep the newest valid snapshots and the transaction logs that they need, and remove
all older ones. ZooKeeper's PurgeTxnLog and zkCleanup.sh do the same. The server may
be running. With autopurge.purgeInterval a server does this itself.

The directories come from the configuration or the arguments: LOGDIR is the
dataLogDir and DIR the dataDir, both without version-2. A single argument stands for
both. If there are fewer valid snapshots than -n, nothing is removed.

Exit codes: 0 success, 1 error, 2 invalid command line or configuration.`,
		Example: `  zebu datadir purge --config /etc/zookeeper/zoo.cfg -n 5
  zebu datadir purge /var/lib/zookeeper`,
		Args: maxArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if keep < storage.MinRetain {
				return &exitError{exitInvalid, usageError{cmd, fmt.Errorf("-n %d: expected at "+
					"least %d", keep, storage.MinRetain)}}
			}
			var opt storage.Options
			if len(args) > 0 {
				opt = storage.DefaultOptions(args[len(args)-1])
				opt.LogDir = args[0]
			} else {
				cfg, err := config.inspect(cmd)
				if err != nil {
					return err
				}
				opt = storage.DefaultOptions(cfg.DataDir)
				opt.LogDir = cmp.Or(cfg.DataLogDir, cfg.DataDir)
			}
			return purge(cmd.OutOrStdout(), opt, keep)
		},
	}
	config.add(cmd)
	cmd.Flags().IntVarP(&keep, "count", "n", keep, "number of snapshots to keep")
	return cmd
}

// purge removes files and prints their names.
func purge(w io.Writer, opt storage.Options, keep int) error {
	r := &verboseFS{FS: vfs.OS, w: w}
	opt.FS = r
	if err := storage.PurgeFiles(opt, keep); err != nil {
		return err
	}
	if r.n == 0 {
		_, err := fmt.Fprintln(w, "Nothing to remove.")
		return err
	}
	return nil
}

// verboseFS is a file system that prints the names of removed files.
type verboseFS struct {
	vfs.FS
	w io.Writer
	n int
}

// Remove removes a file. It returns nil if the file is already gone, because a running server may
// purge at the same time.
func (r *verboseFS) Remove(name string) error {
	if err := r.FS.Remove(name); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	}
	r.n++
	_, err := fmt.Fprintln(r.w, "Removed", name)
	return err
}
