package console

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"zebu/internal/client"
	"zebu/proto"
	"zebu/replica"
	"zebu/znode"
)

// change is a change of a znode or of an etcd key.
type change struct {
	Kind string `json:"kind"`
	Name []byte `json:"name"`           // path or key
	At   string `json:"at"`             // zxid or revision
	Time int64  `json:"time,omitempty"` // 0 if it is not known
}

// Kinds of changes.
const (
	created = "created"
	changed = "changed"
	deleted = "deleted"
)

var eventKinds = map[proto.EventType]string{
	proto.EventNodeCreated:     created,
	proto.EventNodeDataChanged: changed,
	proto.EventNodeDeleted:     deleted,
}

// watchZnodes reports the znodes that were written last, and then the events of a recursive watch.
func (c *console) watchZnodes(r *request, prefix []byte, q *changeQueue) error {
	path := cmp.Or(strings.TrimSuffix(string(prefix), "/"), "/")
	if !znode.ValidatePath(path) {
		return errPath
	}
	return c.withSession(r, func(s *client.Client) error {
		if err := s.AddWatch(r.ctx, path, proto.AddWatchRecursive); err != nil {
			return err
		}
		sub, err := c.subtree(r, path)
		if err != nil {
			return err
		}
		past, last := lastWritten(sub, path)
		readable := readableParents(sub, path)
		q.add(past...)
		for {
			select {
			case <-r.ctx.Done():
				return r.ctx.Err()
			case e, open := <-s.Events():
				if !open || (e.Path == "" && e.State != client.Connected) {
					return errNotServing
				}
				kind := eventKinds[e.Type]
				switch kind {
				case deleted:
					delete(readable, e.Path)
				case created:
					readable[e.Path] = true
				}
				if kind != "" && e.Zxid > last && c.isListed(r, path, e.Path, readable) {
					q.add(change{kind, []byte(e.Path), e.Zxid.String(), time.Now().UnixMilli()})
				}
			}
		}
	})
}

// readableParents returns the paths of the znodes whose children the visitor can list.
func readableParents(sub *znode.Subtree, top string) map[string]bool {
	paths := map[string]bool{top: true}
	for path, n := range sub.Descendants {
		if sub.Readable(n) && sub.Stat(n).NumChildren > 0 {
			paths[strings.Clone(path)] = true
		}
	}
	return paths
}

// isListed reports whether the visitor could find name by listing children, starting at top. A
// watch checks only the ACL of the znode itself. The ancestors may have been deleted since the
// event, so readable remembers those that the visitor could read when they were last seen.
func (c *console) isListed(r *request, top, name string, readable map[string]bool) bool {
	listed := true
	c.Server.ReadState(func(state *replica.Replica) {
		tree := state.Tree()
		for listed && len(name) > len(top) {
			name = cmp.Or(name[:strings.LastIndexByte(name, '/')], "/")
			switch n := tree.Lookup(name); {
			case n == nil:
			case tree.Permits(tree.ACL(n), proto.PermRead, r.ids):
				readable[name] = true
			default:
				delete(readable, name)
			}
			listed = readable[name]
		}
	})
	return listed
}

// lastWritten returns the last changes of existing znodes, oldest first, and the highest zxid.
func lastWritten(sub *znode.Subtree, top string) (changes []change, last proto.Zxid) {
	type written struct {
		path []byte
		*znode.Node
	}
	newest := pageBuilder[written]{compare: func(a, b written) int {
		return cmp.Compare(b.Mzxid(), a.Mzxid())
	}}
	newest.size = func(w written) int { return len(w.path) }
	add := func(path string, n *znode.Node) bool {
		if n.Mzxid() > 0 && sub.Readable(n) && newest.wants(written{Node: n}) {
			newest.add(written{[]byte(path), n})
		}
		return true
	}
	add(top, sub.Top())
	sub.Descendants(add)
	for _, w := range slices.Backward(newest.page().Items) {
		kind := changed
		last = w.Mzxid()
		if last == w.Czxid() {
			kind = created
		}
		changes = append(changes, change{kind, w.path, last.String(),
			int64(sub.Stat(w.Node).Mtime)})
	}
	return changes, last
}

// openWatch starts a watch for the keys with a prefix.
func (c *console) openWatch(
	ctx context.Context, prefix []byte, q *pb.WatchCreateRequest,
) (pb.Watch_WatchClient, error) {
	q.Key, q.RangeEnd = prefixRange(prefix)
	q.Fragment = true
	// A watch reports missing permissions only as text. Range returns errors that can be compared.
	_, err := pb.NewKVClient(c.Etcd).Range(ctx,
		&pb.RangeRequest{Key: q.Key, RangeEnd: q.RangeEnd, CountOnly: true, Serializable: true})
	if err != nil {
		return nil, err
	}
	watch, err := pb.NewWatchClient(c.Etcd).Watch(ctx)
	if err != nil {
		return nil, err
	}
	create := &pb.WatchRequest_CreateRequest{CreateRequest: q}
	return watch, watch.Send(&pb.WatchRequest{RequestUnion: create})
}

func watchClosed(resp *pb.WatchResponse) error {
	return fail(http.StatusServiceUnavailable, "The watch was closed. "+resp.CancelReason)
}

// watchKeys reports the events of a watch that begins pageSize revisions ago.
func (c *console) watchKeys(r *request, prefix []byte, q *changeQueue) error {
	now := c.Server.Etcd()
	start := max(1, now.Revision-pageSize+1, now.Compact+1)
	watch, err := c.openWatch(r.ctx, prefix, &pb.WatchCreateRequest{StartRevision: start})
	if err != nil {
		return err
	}
	for {
		resp, err := watch.Recv()
		if err != nil {
			return err
		}
		if resp.Canceled {
			return watchClosed(resp)
		}
		for _, e := range resp.Events {
			ch := change{Kind: changed, Name: e.Kv.Key, At: strconv.FormatInt(e.Kv.ModRevision, 10)}
			if e.Type == mvccpb.DELETE {
				ch.Kind = deleted
			} else if e.Kv.Version == 1 {
				ch.Kind = created
			}
			if e.Kv.ModRevision > now.Revision {
				ch.Time = time.Now().UnixMilli()
			}
			q.add(ch)
		}
	}
}
