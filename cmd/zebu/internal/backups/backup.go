// Package backups runs 'zebu backup', 'zebu restore' and 'zebu recover', and tells the user what
// they do. Packages backup and repair read and write the data.
package backups

import (
	"context"
	"fmt"

	"zebu/internal/text/ui"
	"zebu/storage/backup"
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
		out.printJSON(backupEvent("saved", b))
	}
	job.LogSynced = func(b *backup.Backup, server string) {
		if server != following {
			following = server
			out.printf("Following the log of %s at zxid %v.\n", server, b.Last.Zxid)
			event := backupEvent("following", b)
			event["server"] = server
			out.printJSON(event)
		}
		out.line.Show(func() string {
			return fmt.Sprintf("Saved %d transactions up to zxid %v (%s)", b.Txns, b.Last.Zxid,
				ui.Bytes(b.Log.Size))
		})
	}
	b, err := job.Run(ctx)
	if err == nil && job.Follow {
		out.printf("The backup ends at zxid %v, %s.\n", b.Last.Zxid, backup.FormatTime(b.Last.Time))
		out.printJSON(backupEvent("ended", b))
	}
	return err
}

// Plan prints what a backup job would do.
func Plan(ctx context.Context, job *backup.Job, out *Output) error {
	server, remove, err := job.Plan(ctx)
	if err != nil {
		return err
	}
	out.printf("Would save the state of %s in %s.\n", server, job.Path)
	for _, path := range remove {
		out.printf("Would remove %s.\n", path)
	}
	out.printJSON(ui.Object{"event": "planned", "server": server, "remove": remove})
	return nil
}

// describeBackup returns a backup as JSON.
func describeBackup(b *backup.Backup) ui.Object {
	return ui.Object{
		"path":      b.Path,
		"from":      b.First.Time.UTC(),
		"to":        b.Last.Time.UTC(),
		"firstZxid": b.First.Zxid.String(),
		"lastZxid":  b.Last.Zxid.String(),
		"revision":  b.Last.Revision,
		"bytes":     b.Size(),
	}
}

func backupEvent(event string, b *backup.Backup) ui.Object {
	result := describeBackup(b)
	result["event"] = event
	return result
}
