package treecopy

// A restored source soon passes its old zxid or revision again, because its clients write. So
// Follow remembers recent changes as landmarks, and checks that the source still has them.

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/internal/client"
	"zebu/proto"
)

// ErrWentBack reports that a cluster lacks changes that it had before, as after a restore.
var ErrWentBack = errors.New("the cluster has gone back in time; the destination may have newer " +
	"data, so compare with --verify before copying again")

// maxLandmarks limits the requests of a check.
const maxLandmarks = 4

// landmarks are the result of the last check, the first changes after it, and the latest change.
// So changes from another history cannot displace the older ones before a check.
type landmarks[T any] struct {
	mu       sync.Mutex
	marks    []*T
	position int64 // the zxid or revision of the latest change
}

func (l *landmarks[T]) record(position int64, mark *T) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if position >= l.position { // a new child, which is read later, shows more than its parent
		l.position = position
		l.marks = append(l.marks[:min(len(l.marks), maxLandmarks-1)], mark)
	}
}

// check calls verify for each landmark. The result for the latest one replaces them all.
func (l *landmarks[T]) check(verify func(*T) (*T, error)) (err error) {
	l.mu.Lock()
	checked := slices.Clone(l.marks)
	l.mu.Unlock()
	var next *T
	for _, mark := range checked {
		if next, err = verify(mark); err != nil {
			return err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if next != nil {
		l.marks = slices.DeleteFunc(l.marks, func(m *T) bool { return slices.Contains(checked, m) })
		l.marks = slices.Insert(l.marks, 0, next)
	}
	return nil
}

// nodeMark is the metadata of a node.
type nodeMark struct {
	path  string // absolute
	stat  proto.Stat
	above *proto.Stat // of the parent, read just before; nil if it is unknown
}

func lastChange(s *proto.Stat) proto.Zxid { return max(s.Mzxid, s.Pzxid) }

func deletionsOf(s *proto.Stat) int32 { return counterOf(s) - s.NumChildren }

// leadsTo reports whether the node can have come to the state now. If it is gone, that is the state
// of its nearest ancestor.
func (m *nodeMark) leadsTo(now *nodeMark) bool {
	a, b := &m.stat, &now.stat
	switch {
	case lastChange(b) < lastChange(a):
		return false
	case now.path == m.path && b.Czxid == a.Czxid:
		return b.Version-a.Version >= 0 && counterOf(b) >= counterOf(a) // a version can wrap
	case now.path == m.path:
		return b.Czxid > a.Czxid
	case now.path != parent(m.path) || b.Czxid > a.Czxid:
		return true
	case m.above != nil && m.above.Czxid == b.Czxid:
		return deletionsOf(b) > deletionsOf(m.above)
	}
	return deletionsOf(b) > 0 || now.path == "/" // the root does not count /zookeeper as created
}

// checkHistory returns [ErrWentBack] if the ensemble lacks a landmark.
func (z *zkStore) checkHistory(ctx context.Context, c *client.Client) error {
	// The sync must follow the choice of landmarks, which another session may have read.
	synced := sync.OnceValue(func() error { return c.Sync(ctx, "/") })
	err := z.landmarks.check(func(m *nodeMark) (*nodeMark, error) {
		err := synced()
		for now := (nodeMark{path: m.path}); err == nil; now = (nodeMark{path: parent(now.path)}) {
			if above, err := c.Exists(ctx, parent(now.path), false); err == nil {
				now.above = &above
			}
			now.stat, err = c.Exists(ctx, now.path, false)
			switch {
			case errors.Is(err, proto.ErrNoNode) && now.path != "/":
				err = nil
			case errors.Is(err, proto.ErrNoAuth):
				return m, nil
			case err == nil && m.leadsTo(&now):
				return &now, nil
			default:
				err = cmp.Or(err, ErrWentBack)
			}
		}
		return nil, err
	})
	return cmp.Or(err, synced())
}

// check returns [ErrWentBack] if the cluster lacks a landmark. It cannot tell that for a key that
// is gone, once its revision has been compacted.
func (e *etcdStore) check(ctx context.Context) error {
	if _, err := e.revision(ctx); err != nil {
		return err
	}
	return e.landmarks.check(func(kv *mvccpb.KeyValue) (*mvccpb.KeyValue, error) {
		key := string(kv.Key)
		r, err := e.get(ctx, key, clientv3.WithKeysOnly(), clientv3.WithRev(kv.ModRevision))
		if errors.Is(err, rpctypes.ErrCompacted) {
			if r, err = e.get(ctx, key, clientv3.WithKeysOnly()); err == nil && r.Count == 0 {
				return kv, nil
			}
		}
		if err == nil && (r.Count == 0 || r.Kvs[0].ModRevision < kv.ModRevision) {
			err = ErrWentBack
		}
		return kv, err
	})
}
