package repair

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"zebu/internal/sys/vfs"
	"zebu/internal/text/ui"
	"zebu/storage"
	"zebu/storage/datadir"
	"zebu/storage/filenames"
)

// spaceNeeded returns about how many bytes a recovery writes at most: a copy of the last two logs
// and of the etcd keys, and then a snapshot and the keys once more.
func (j *job) spaceNeeded() int64 {
	newest := func(dir, prefix string, n int) (sum int64) {
		names, _ := vfs.OS.ReadDir(dir)
		names = slices.DeleteFunc(names, func(name string) bool {
			return !strings.HasPrefix(name, prefix)
		})
		for _, name := range storage.SortByZxid(names)[max(0, len(names)-n):] {
			sum += vfs.DiskUsage(filepath.Join(dir, name))
		}
		return sum
	}
	logs := newest(j.logDir, filenames.Log, 2) // their writes also enlarge the snapshot
	keys := vfs.DiskUsage(filepath.Join(j.snapDir, filenames.Keys))
	return 2*logs + 2*keys + newest(j.snapDir, filenames.Snapshot, 1)
}

func (j *job) describeSpace() string {
	return fmt.Sprintf("The recovery needs up to %s in addition to the old files, and the disk "+
		"of %s has %s free. Enlarge the disk, or free some space, for example with: %s",
		ui.Bytes(j.spaceNeeded()), j.snapDir, ui.Bytes(max(0, vfs.FreeBytes(j.snapDir))),
		datadir.PurgeKeptCommand(j.cfg))
}

// lackOfSpace returns "" if the disk has ample space, or if that is unknown.
func (j *job) lackOfSpace() string {
	if free := vfs.FreeBytes(j.snapDir); free < 0 || free >= j.spaceNeeded() {
		return ""
	}
	return j.describeSpace()
}
