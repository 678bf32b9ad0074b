package backup

import (
	"cmp"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

// IsOneBackup reports whether the path of d names a backup, and not a directory of them.
func (d *Dir) IsOneBackup() bool { return len(d.Backups) == 1 && d.Backups[0].Path == d.Path }

// Siblings returns the backups of b's series in its parent directory. If b is a symbolic link, it
// also searches beside the target. The error says why one may be missing.
func (b *Backup) Siblings() (siblings []*Backup, unread error) {
	parents := []string{filepath.Join(b.Path, "..")}
	target, unread := filepath.EvalSymlinks(b.Path)
	if unread == nil {
		parents = slices.Compact(append(parents, filepath.Join(target, "..")))
	}
	for _, parent := range parents {
		entries, err := os.ReadDir(parent)
		unread = cmp.Or(unread, err)
		for _, e := range entries {
			if !backupName.MatchString(e.Name()) {
				continue
			}
			path := filepath.Join(parent, e.Name())
			if other, err := readManifest(path); err == nil && other.Series == b.Series {
				siblings = append(siblings, other)
			} else if !isGone(path) {
				unread = cmp.Or(unread, err)
			}
		}
	}
	return siblings, unread
}

// Among returns b and the other backups of its series, the oldest first. Of several copies of one
// backup, it returns the longest.
func (b *Backup) Among(series []*Backup) *Dir {
	byName := map[string]*Backup{b.Name(): b}
	for _, other := range series {
		if same := byName[other.Name()]; same == nil || other.Last.Zxid > same.Last.Zxid {
			byName[other.Name()] = other
		}
	}
	return &Dir{Backups: slices.SortedFunc(maps.Values(byName), func(a, b *Backup) int {
		return cmp.Or(cmp.Compare(a.Number, b.Number), a.First.Time.Compare(b.First.Time))
	})}
}
