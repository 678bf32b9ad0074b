package storage

import (
	"cmp"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/storage/filenames"
)

const (
	versionDir     = filenames.Version
	logPrefix      = filenames.Log
	snapshotPrefix = filenames.Snapshot
)

// dataFile is a log or a snapshot in a directory.
type dataFile struct {
	path        string
	zxid        proto.Zxid
	compression string // a snapshot has "", "gz" or "snappy"
}

// logName returns the file name of the log that begins with z.
func logName(z proto.Zxid) string { return logPrefix + strconv.FormatUint(uint64(z), 16) }

// snapshotName returns the file name of the snapshot at z.
func snapshotName(z proto.Zxid, compression string) string {
	name := snapshotPrefix + strconv.FormatUint(uint64(z), 16)
	if compression != "" {
		name += "." + compression
	}
	return name
}

// parseZxid parses the zxid in a file name. It accepts no negative zxids, like ZooKeeper.
func parseZxid(s string) (proto.Zxid, bool) {
	n, err := strconv.ParseUint(s, 16, 63)
	return proto.Zxid(n), err == nil
}

// parseName parses the name of a log or a snapshot.
func parseName(path, prefix string) (dataFile, bool) {
	rest, ok := strings.CutPrefix(filepath.Base(path), prefix)
	if !ok {
		return dataFile{}, false
	}
	f := dataFile{path: path}
	if prefix == snapshotPrefix {
		var dotted bool
		rest, f.compression, dotted = strings.Cut(rest, ".")
		if dotted && f.compression != CompressGzip && f.compression != CompressSnappy {
			return dataFile{}, false
		}
	}
	f.zxid, ok = parseZxid(rest)
	return f, ok
}

// temporary returns the path of a log or a snapshot while it is written. Open removes such files.
func temporary(path string) string {
	dir, name := filepath.Split(path)
	return filepath.Join(dir, filenames.Aside(filenames.Temporary, name))
}

// list returns the logs or snapshots in dir, sorted by zxid.
func list(fsys vfs.FS, dir, prefix string) ([]dataFile, error) {
	names, err := fsys.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var found []dataFile
	for _, n := range names {
		if f, ok := parseName(filepath.Join(dir, n), prefix); ok {
			found = append(found, f)
		}
	}
	slices.SortFunc(found, func(a, b dataFile) int { return cmp.Compare(a.zxid, b.zxid) })
	return found, nil
}

// Follows reports whether next can come directly after prev in a history. It must be the next zxid
// of the same epoch, or the first one of a later epoch. The counter begins at 1. A standalone
// server continues with 0 after 0xffffffff.
func Follows(prev, next proto.Zxid) bool {
	if next.Epoch() == prev.Epoch() {
		return next == prev+1
	}
	return next > prev && next.Counter() <= 1
}

// SortByZxid returns the names of logs and snapshots sorted by their zxids. Other names come first.
func SortByZxid(names []string) []string {
	zxid := func(name string) proto.Zxid {
		for _, prefix := range []string{logPrefix, snapshotPrefix} {
			if df, ok := parseName(name, prefix); ok {
				return df.zxid
			}
		}
		return -1
	}
	sorted := slices.Clone(names)
	slices.SortStableFunc(sorted, func(a, b string) int { return cmp.Compare(zxid(a), zxid(b)) })
	return sorted
}
