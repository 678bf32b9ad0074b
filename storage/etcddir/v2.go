package etcddir

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/snap/snappb"
	"go.etcd.io/raft/v3/raftpb"
)

// Up to version 3.5, etcd has a second store for the v2 API. It is not in the database, but in the
// files member/snap/*.snap and in the log. Its directory /0 describes the members.
const (
	v2KeysDir = "/1"
	v2AuthDir = "/2"
)

// v2Node is a key or a directory of the v2 store, in the JSON format of a snapshot.
type v2Node struct {
	Path     string
	Value    string
	Children map[string]*v2Node // nil for a key
}

// v2Store has the values of the keys by their paths.
type v2Store map[string]string

// V2Keys returns the sorted keys of the v2 API, including its users and roles. It does not evaluate
// conditions and expiry times, so it can return keys that no longer exist.
func (d *Dir) V2Keys() (keys []string, err error) {
	store := v2Store{}
	err = recoverPanic(func() error {
		index, err := store.loadSnapshot(filepath.Dir(d.Database))
		if err != nil {
			return err
		}
		log, err := d.readLog()
		for _, e := range log.entries {
			if e.Type == raftpb.EntryNormal && e.Index > index {
				store.apply(v2Request(e.Data), e.Index)
			}
		}
		return err
	})
	for key := range store {
		if name, ok := strings.CutPrefix(key, v2KeysDir+"/"); ok {
			keys = append(keys, "/"+name)
		} else if name, ok := strings.CutPrefix(key, v2AuthDir+"/"); ok && name != "enabled" {
			keys = append(keys, name)
		}
	}
	slices.Sort(keys)
	return keys, err
}

// loadSnapshot adds the keys of the newest snapshot in dir, if there is one, and returns its index.
func (s v2Store) loadSnapshot(dir string) (index uint64, err error) {
	names, _ := fs.Glob(os.DirFS(dir), "*.snap")
	if len(names) == 0 {
		return 0, nil
	}
	snapshot, err := s.load(filepath.Join(dir, slices.Max(names)))
	return snapshot.Index, err
}

// load adds the keys of a snapshot file.
func (s v2Store) load(name string) (none raftpb.SnapshotMetadata, _ error) {
	data, err := os.ReadFile(name)
	if err != nil {
		return none, err
	}
	var file snappb.Snapshot
	var snapshot raftpb.Snapshot
	var content struct{ Root *v2Node }
	if err = file.Unmarshal(data); err == nil {
		err = snapshot.Unmarshal(file.Data)
	}
	if err == nil && len(snapshot.Data) > 0 {
		err = json.Unmarshal(snapshot.Data, &content)
	}
	if err != nil {
		return none, fmt.Errorf("read %s: %w", name, err)
	}
	s.add(content.Root)
	return snapshot.Metadata, nil
}

func (s v2Store) add(n *v2Node) {
	if n == nil {
		return
	}
	if n.Children == nil {
		s[n.Path] = n.Value
	}
	for _, child := range n.Children {
		s.add(child)
	}
}

// v2Request returns the request of the v2 API in a log entry, or nil if there is none.
func v2Request(data []byte) *pb.Request {
	var wrapped pb.InternalRaftRequest
	if wrapped.Unmarshal(data) == nil {
		return wrapped.V2
	}
	var r pb.Request
	if r.Unmarshal(data) != nil {
		return nil
	}
	return &r
}

func (s v2Store) apply(r *pb.Request, index uint64) {
	if r == nil {
		return
	}
	key := path.Clean(r.Path)
	_, isKey := s[key]
	switch {
	case r.Method == "PUT" && !r.Dir:
		s[key] = r.Val
	case r.Method == "POST" && !r.Dir: // the index of the store, which is the name, is not logged
		s[key+"/"+strconv.FormatUint(index, 10)] = r.Val
	case r.Method != "DELETE" || r.PrevValue != "" || r.PrevIndex != 0:
	case r.Recursive && !isKey:
		maps.DeleteFunc(s, func(k, _ string) bool { return strings.HasPrefix(k, key+"/") })
	default:
		delete(s, key)
	}
}
