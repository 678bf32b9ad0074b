package timetravel

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/storage"
	"zebu/storage/filenames"
)

// file is a log or a snapshot, with the zxid in its name.
type file struct {
	path string
	zxid proto.Zxid
}

var fileName = regexp.MustCompile(`^(log|snapshot)\.([0-9a-fA-F]+)(\.gz|\.snappy)?$`)

// listFiles returns the logs and the snapshots in a directory, sorted by zxid.
func listFiles(dir string) (logs, snapshots []file, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		match := fileName.FindStringSubmatch(e.Name())
		if match == nil {
			continue
		}
		z, err := strconv.ParseUint(match[2], 16, 63)
		f := file{filepath.Join(dir, e.Name()), proto.Zxid(z)}
		switch {
		case err != nil:
		case match[1] == "snapshot":
			snapshots = append(snapshots, f)
		case match[3] == "":
			logs = append(logs, f)
		}
	}
	byZxid := func(a, b file) int { return cmp.Compare(a.zxid, b.zxid) }
	slices.SortFunc(logs, byZxid)
	slices.SortFunc(snapshots, byZxid)
	return logs, snapshots, err
}

// findVersionDir returns dir if it has logs or snapshots, and otherwise the version-2 below it. In
// the directory of 'zebu etcd', that is not directly below it.
func findVersionDir(dir string) (string, error) {
	logs, snapshots, err := listFiles(dir)
	if err != nil || len(logs)+len(snapshots) > 0 {
		return dir, err
	}
	for _, parents := range []string{"", "*/", "*/*/"} {
		pattern := parents + filenames.Version
		found, _ := fs.Glob(os.DirFS(dir), pattern) // it fails only for a wrong pattern
		switch {
		case len(found) == 1:
			return filepath.Join(dir, found[0]), nil
		case len(found) > 1:
			return "", fmt.Errorf("%s contains several data directories (%s): name one of them",
				dir, strings.Join(found, ", "))
		}
	}
	return "", fmt.Errorf("%s is neither a data directory nor a backup directory", dir)
}

// newestZxid is a builder that finds the highest zxid in the nodes that it passes on.
type newestZxid struct {
	storage.Builder
	zxid proto.Zxid
}

// AddNode implements [storage.Builder].
func (n *newestZxid) AddNode(path string, data []byte, acl int64, st *proto.StatPersisted) error {
	n.zxid = max(n.zxid, st.Czxid, st.Mzxid, st.Pzxid)
	return n.Builder.AddNode(path, data, acl, st)
}

// readSnapshot passes a snapshot to b. It returns the last transaction of which the snapshot has an
// effect. That can be later than its name says, because ZooKeeper continues to write meanwhile. If
// its name is the beginning of an epoch, only the contents show the last transaction.
func (f file) readSnapshot(b storage.Builder) (last proto.Zxid, err error) {
	r, err := storage.OpenSnapshot(vfs.OS, f.path)
	if err != nil {
		return 0, err
	}
	defer r.Close()
	newest := newestZxid{Builder: b}
	tail, err := storage.ReadSnapshotStream(r, &newest)
	if err != nil {
		return 0, fmt.Errorf("%s: %w", f.path, err)
	}
	for _, z := range []proto.Zxid{f.zxid, newest.zxid, tail.DigestZxid} {
		if z.Counter() != 0 {
			last = max(last, z)
		}
	}
	return last, nil
}
