package persist

import (
	"path/filepath"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
)

// differsName marks a key space that was found to differ from that of another member. It may have
// writes that no other server has, so its directory is kept when it is replaced.
const differsName = "DIFFERS"

// newerName marks a key space that had committed revisions beyond those of a leader's snapshot. It
// is kept for the same reason. But the member may still use it, if a crash interrupts Install.
const newerName = "NEWER"

// SetDiffers records whether s is known to differ; see [replica.KeyState.Differs].
func (k *Keys) SetDiffers(s *KeySpace, differs bool) error {
	path := filepath.Join(s.Dir, differsName)
	if differs {
		return vfs.ReplaceFile(k.FS, path, nil)
	}
	return k.remove(path)
}

func (k *Keys) differs(dir string) (bool, error) {
	return k.exists(filepath.Join(dir, differsName))
}

// keepIfNewer marks the key space in use if received would take committed revisions back. That
// happens if an operator has accepted a loss on the leader although this member had good keys.
func (k *Keys) keepIfNewer(received *KeySpace) error {
	if k.inUse == nil {
		return nil
	}
	view := k.inUse.Storage.View()
	defer view.Close()
	own, err := mvcc.ReadMeta(view)
	if err != nil {
		return err
	}
	// Keys that have not changed since they came with a snapshot may be uncommitted.
	began, _ := parseDirName(filepath.Base(k.inUse.Dir))
	if own.Applied <= began || own.Revision <= received.Store.Revision() {
		return nil
	}
	return vfs.ReplaceFile(k.FS, filepath.Join(k.inUse.Dir, newerName), nil)
}

// mustKeep reports whether a key space may have writes that no other server has.
func (k *Keys) mustKeep(dir string) (bool, error) {
	if differs, err := k.differs(dir); differs || err != nil {
		return differs, err
	}
	return k.exists(filepath.Join(dir, newerName))
}

// removeDir removes the directory of a key space that is not in use, unless it must be kept.
func (k *Keys) removeDir(dir string) error {
	if keep, err := k.mustKeep(dir); keep || err != nil {
		return err
	}
	return k.Engine.Remove(dir)
}

// ReplacedDirs returns the directories of the key spaces that differed and have been replaced.
func (k *Keys) ReplacedDirs() (kept []string, err error) {
	current, err := k.current()
	if err != nil {
		return nil, err
	}
	names, err := k.dirs()
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		keep, err := k.mustKeep(k.path(name))
		if err != nil {
			return nil, err
		}
		if keep && name != current.name {
			kept = append(kept, k.path(name))
		}
	}
	return kept, nil
}
