// Package inuse finds out whether a server is running on a data directory. It changes no file.
//
// zebu locks its directories, but Apache ZooKeeper does not. Linux shows its open log and its
// command line, as far as permissions and namespaces allow. Other systems show neither.
//
// A server is detected in these ways:
//
//   - zebu, and etcd for 'zebu etcd', by its lock.
//   - ZooKeeper or etcd by a log that is open for writing. Root and the log's owner also see that
//     across containers, on a local file system.
//   - ZooKeeper before its first write by the zoo.cfg on its command line. Only root and its own
//     user see that, and not from another container.
package inuse

import (
	"fmt"
	"path/filepath"
	"slices"

	"zebu/internal/sys/vfs"
	"zebu/storage/filenames"
)

const versionDir = filenames.Version

// Check returns an error if a server is known to run on one of the directories. Each is a dataDir
// or a dataLogDir, and need not exist.
func Check(dirs ...string) error {
	if err := CheckLocks(dirs...); err != nil {
		return err
	}
	for _, dir := range slices.Compact(slices.Clone(dirs)) {
		if evidence := findServer(dir); evidence != "" {
			return fmt.Errorf("a server is running on %s (%s): stop the server first", dir, evidence)
		}
	}
	return nil
}

// CheckLocks is the part of [Check] that finds zebu. Its error wraps [vfs.ErrLocked].
func CheckLocks(dirs ...string) error {
	for _, dir := range dirs {
		if err := CheckLock(filepath.Join(dir, versionDir, filenames.Lock)); err != nil {
			return err
		}
	}
	return nil
}

// CheckLock is [CheckLocks] for one lock file, which need not exist.
func CheckLock(path string) error {
	if err := vfs.CheckUnlocked(path); err != nil {
		return fmt.Errorf("data directory %s: %w: stop the server first", filepath.Dir(path), err)
	}
	return nil
}

// ZooKeeper is a running server of Apache ZooKeeper.
type ZooKeeper struct {
	PID  int
	Java []string // the options of Java, in the order in which it applies them
	Args []string // the path of zoo.cfg, or a port, a directory and optional numbers
	// Define has its system properties as "name=value", whichever script or unit has set them. The
	// last value of a name counts.
	Define []string
}

// ZooKeepers returns the servers of this machine. Only root sees those of other users.
func ZooKeepers() []ZooKeeper { return zooKeepers() }

// FindZooKeeper returns the server that runs with a zoo.cfg, or nil. Only root and the server's
// user find it.
func FindZooKeeper(file string) *ZooKeeper { return findZooKeeper(file) }
