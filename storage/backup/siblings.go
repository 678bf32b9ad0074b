package backup

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

// IsOneBackup reports whether the path of d names a backup, and not a directory of them.
func (d *Dir) IsOneBackup() bool { return len(d.Backups) == 1 && d.Backups[0].Path == d.Path }

// Siblings returns the backups of b's series in its parent directory. If b is a symbolic link, it
// also searches beside the target. The error says why one that is not older may be missing.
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
			other, err := readManifest(filepath.Join(parent, e.Name()))
			var number int
			_, _ = fmt.Sscanf(e.Name(), "%d", &number)
			if err == nil && other.Series == b.Series {
				siblings = append(siblings, other)
			} else if number >= b.Number {
				unread = cmp.Or(unread, err)
			}
		}
	}
	return siblings, unread
}

// AndLater returns b, and those backups of its series that can have transactions after it. They are
// in the order of their numbers, and b precedes any other history with its number. Of several
// copies of one backup, it returns the longest.
func (b *Backup) AndLater(series []*Backup) *Dir {
	list, index := []*Backup{b}, map[string]int{b.Name(): 0}
	for _, other := range series {
		i, isCopy := index[other.Name()]
		if isCopy && other.Last.Zxid > list[i].Last.Zxid {
			list[i] = other
		} else if !isCopy && (other.Number >= b.Number || other.Last.Zxid > b.Last.Zxid) {
			index[other.Name()] = len(list)
			list = append(list, other)
		}
	}
	slices.SortStableFunc(list, func(a, b *Backup) int { return cmp.Compare(a.Number, b.Number) })
	return &Dir{Backups: list}
}
