// Package backups runs 'zebu backup', 'zebu restore' and 'zebu recover', and tells the user what
// they do. Packages backup and survivor read and write the data.
package backups

import (
	"context"
	"fmt"

	"zebu/internal/data/backup"
	"zebu/internal/tool/ui"
)

// Save runs a backup job.
func Save(ctx context.Context, job *backup.Job, out *Output) error {
	following := ""
	job.Progress = out.progress
	job.Warn = func(err error) {
		following = ""
		out.warnf("%v", err)
	}
	job.Saved = func(b *backup.Backup) {
		out.printf("Saved the state at zxid %v in %s (%s).\n",
			b.First.Zxid, b.Path, ui.Bytes(b.Size()))
	}
	job.LogSynced = func(b *backup.Backup, server string) {
		if server != following {
			following = server
			out.printf("Following the log of %s at zxid %v.\n", server, b.Last.Zxid)
		}
		out.line.Show(func() string {
			return fmt.Sprintf("Saved %d transactions up to zxid %v (%s)", b.Txns, b.Last.Zxid,
				ui.Bytes(b.Log.Size))
		})
	}
	b, err := job.Run(ctx)
	if err == nil && job.Follow {
		out.printf("The backup ends at zxid %v, %s.\n", b.Last.Zxid, backup.FormatTime(b.Last.Time))
	}
	return err
}
