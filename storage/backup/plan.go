package backup

import (
	"context"
	"errors"
	"io/fs"
	"slices"
)

// Plan returns the AdminServer from which the job would take its next snapshot, and the paths that
// it would remove. It changes nothing.
func (j *Job) Plan(ctx context.Context) (server string, remove []string, err error) {
	j.dir, err = readDir(j.Path)
	if errors.Is(err, fs.ErrNotExist) && !errors.Is(err, ErrCorrupt) {
		j.dir, err = &Dir{Path: j.Path}, nil
	}
	if err != nil {
		return "", nil, err
	}
	p, err := j.queryPositions(ctx, j.dir.newest(), false)
	if err != nil {
		return "", nil, err
	}
	remove = append([]string{}, j.dir.Incomplete...)
	servers, err := p.serving(j.dir.newest())
	if err != nil {
		i := slices.IndexFunc(p.answers, func(a serverPosition) bool { return a.WholeLog })
		if i < 0 || j.Follow || (!p.answers[i].MajorityDown && !j.Survivor) {
			return "", nil, err
		}
		return p.answers[i].url, remove, nil // the backup of a survivor removes no older one
	}
	for i := 0; j.Keep > 0 && i <= len(j.dir.Backups)-j.Keep; i++ {
		remove = append(remove, j.dir.Backups[i].Path)
	}
	return servers[0].url, remove, nil
}
