package repair

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"zebu/internal/sys/vfs"
	"zebu/storage"
	"zebu/storage/datadir"
	"zebu/storage/filenames"
	"zebu/storage/replicastore"
)

const damagedPrefix = filenames.Damaged

// keptPrefixes begin the names in version-2 that no start reads.
var keptPrefixes = []string{keptPrefix, filenames.Diverged, damagedPrefix, filenames.Replaced}

// KeptFiles returns the files and directories that zebu has kept only for the operator. The server
// may be running. It fails while the history is being replaced or the keys in use are unknown,
// because the kept files may then be the best ones.
func KeptFiles(dataDir, logDir string) (paths []string, err error) {
	snapDir := datadir.VersionDir(dataDir)
	for _, dir := range slices.Compact([]string{snapDir, datadir.VersionDir(logDir)}) {
		found, err := withPrefix(dir, keptPrefixes...)
		if err != nil {
			return nil, err
		}
		paths = append(paths, found...)
	}
	keys, err := keptKeys(dataDir)
	// The check comes last, so that it covers a repair that has begun to rename files meanwhile.
	if path := filepath.Join(snapDir, filenames.Recovering); isPresent(path) {
		return nil, fmt.Errorf("%s: %w", path, storage.ErrRecovering)
	}
	if isPresent(filepath.Join(snapDir, filenames.Incomplete)) {
		return nil, errors.New("this server's history is incomplete, so it may still need the " +
			"retained files. Retry once it is serving")
	}
	return append(paths, keys...), err
}

// keptKeys returns the directories of damaged and of replaced etcd keys.
func keptKeys(dataDir string) ([]string, error) {
	keys := keysIn(filepath.Dir(datadir.VersionDir(dataDir)))
	replaced, errReplaced := keys.ReplacedDirs()
	current, err := keys.CurrentDir() // a running server may have changed it meanwhile
	switch err = errors.Join(errReplaced, err); {
	case errors.Is(err, replicastore.ErrNoKeys):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("it is unknown which etcd keys are in use. Retry once the server "+
			"is serving: %w", err)
	}
	damaged, err := withPrefix(keys.Root(), damagedPrefix)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	isInUse := func(dir string) bool { return dir == current }
	return slices.DeleteFunc(append(damaged, replaced...), isInUse), nil
}

// withPrefix returns the paths in dir whose names have one of the prefixes.
func withPrefix(dir string, prefixes ...string) (paths []string, err error) {
	names, err := vfs.OS.ReadDir(dir)
	slices.Sort(names)
	for _, name := range names {
		if slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(name, p) }) {
			paths = append(paths, filepath.Join(dir, name))
		}
	}
	return paths, err
}
