package backup

import (
	"cmp"
	"fmt"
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

// FirstFork finds the first backup that contradicts the one before it, or the earlier one with the
// highest zxid. It returns the index of that earlier one, and an error that names both. If there is
// no fork, it returns the length of the list.
func FirstFork(list []*Backup) (int, error) {
	highest := 0
	for i := 1; i < len(list); i++ {
		for _, earlier := range []int{highest, i - 1} {
			a, b := list[earlier], list[i]
			if Diverged(a, b) || b.Last.contradicts(&a.Last) || a.Last.contradicts(&b.Last) {
				return earlier, fmt.Errorf("%w: %s and %s", ErrTwoHistories, a.Name(), b.Name())
			}
		}
		if list[i].Last.Zxid >= list[highest].Last.Zxid {
			highest = i
		}
	}
	return len(list), nil
}
