package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"zebu/storage/newensemble"
)

// queryPositions is [Client.queryPositions] for a job, which must not replace the backups of one
// ensemble with those of another.
func (j *Job) queryPositions(ctx context.Context, b *Backup, follow bool) (*positions, error) {
	p, err := j.Client.queryPositions(ctx, b, follow)
	if p == nil || b == nil || b.Last.Ensemble == "" {
		return p, err
	}
	return p, cmp.Or(j.checkID(p.answers, b), err)
}

// checkID returns an error if the job could save the state of an ensemble with another id than b.
// The log overrules the id, which is lost if an older leader sets the ACL of /zookeeper/config.
func (j *Job) checkID(answers []serverPosition, b *Backup) (err error) {
	sources := slices.DeleteFunc(slices.Clone(answers), func(a serverPosition) bool {
		return !a.Serving
	})
	survivor := slices.IndexFunc(answers, func(a serverPosition) bool { return a.WholeLog })
	if len(sources) == 0 && survivor >= 0 && !j.Follow {
		sources = append(sources, answers[survivor])
	}
	// Restoring a state from before the ensemble had its id gives it another one.
	hasOlderState := slices.ContainsFunc(j.dir.Backups, func(old *Backup) bool {
		return old.First.Ensemble != b.Last.Ensemble
	})
	for _, a := range sources {
		isRestored := hasOlderState && a.Epoch >= b.Last.Epoch+newensemble.EpochMargin
		if a.Match == Same {
			return nil
		}
		if a.Ensemble != "" && a.Ensemble != b.Last.Ensemble && !isRestored {
			err = fmt.Errorf("%s: %w: %s has another ensemble id, as after a wipe or some "+
				"restores; restore this backup, or use a new directory", b.Path, ErrOtherEnsemble, a.url)
		}
	}
	return err
}
