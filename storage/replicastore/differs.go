package replicastore

import (
	"path/filepath"

	"zebu/internal/sys/vfs"
	"zebu/storage/filenames"
)

// differsName marks a key space that was found to differ from that of another member. It may have
// writes that no other server has, so its directory is kept when it is replaced.
const differsName = filenames.KeysDiffer

// SetDiffers records whether s is known to differ; see [replica.ComparisonResult.Differs].
func (k *Keys) SetDiffers(s *OpenKeys, differs bool) error {
	path := filepath.Join(s.Dir, differsName)
	if differs {
		return vfs.ReplaceFile(k.FS, path, nil)
	}
	return k.remove(path)
}

func (k *Keys) differs(dir string) (bool, error) {
	return k.exists(filepath.Join(dir, differsName))
}

// removeDir removes the directory of a key space that is not in use, unless it differed.
func (k *Keys) removeDir(dir string) error {
	if keep, err := k.differs(dir); keep || err != nil {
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
		differs, err := k.differs(k.path(name))
		if err != nil {
			return nil, err
		}
		if differs && name != current.name {
			kept = append(kept, k.path(name))
		}
	}
	return kept, nil
}
