package backup

import (
	"cmp"
	"fmt"
	"hash/crc32"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/storage"
)

// configPath is the znode with the members of the ensemble.
const configPath = "/zookeeper/config"

// Restored is the first state of a new ensemble. It is valid until its [State] is closed.
type Restored struct {
	storage.Image
	Revision int64 // of the etcd key space

	zxid       proto.Zxid
	noSessions bool
	keys       *keySpace
}

// Restore returns the state with a zxid and a revision that no client has seen. With endSessions,
// it has no sessions and leases; the first leader then deletes the ephemeral nodes. Only Close may
// be called on s afterwards.
func (s *State) Restore(seen Seen, endSessions bool) (*Restored, error) {
	if endSessions {
		if err := s.keys.revokeLeases(); err != nil {
			return nil, err
		}
	}
	r := &Restored{Image: s.rep.Image(), Revision: 1, noSessions: endSessions, keys: s.keys}
	// A client that has seen revision n continues its watch at n+1, which must be compacted too. A
	// key space that was never used stays empty, so that Apache ZooKeeper servers can join.
	if last := max(seen.Revision, s.keys.store.Revision()); last > 1 {
		r.Revision = last + 2
	}
	// Members with the same zxid are assumed to have the same state. So the counter depends on the
	// state, and a member that was restored with other arguments gets a snapshot from the leader.
	digest, _ := r.Digest()
	id := fmt.Appendln(nil, s.Backup.Series, s.Zxid(), digest, r.Revision, endSessions)
	r.zxid = proto.MakeZxid(seen.Epoch+1, 1+crc32.Checksum(id, castagnoli)>>4)
	return r, nil
}

func (k *keySpace) revokeLeases() error {
	for _, l := range k.store.Leases() {
		z := k.store.Applied() + 1
		record, err := mvcc.NewInternalRecord(&pb.LeaseRevokeRequest{ID: int64(l.ID)}, z.Epoch()).Encode()
		if err != nil {
			return err
		}
		result, err := k.store.Apply(z, record)
		if err := cmp.Or(err, result.Err); err != nil {
			return fmt.Errorf("revoke lease %x: %w", l.ID, err)
		}
		if err := k.commitIfFull(); err != nil {
			return err
		}
	}
	return k.commit()
}

// Zxid implements [storage.Image].
func (r *Restored) Zxid() proto.Zxid { return r.zxid }

// NumSessions implements [storage.Image].
func (r *Restored) NumSessions() int {
	if r.noSessions {
		return 0
	}
	return r.Image.NumSessions()
}

// Sessions implements [storage.Image].
func (r *Restored) Sessions(yield func(proto.SessionID, int32) bool) {
	if !r.noSessions {
		r.Image.Sessions(yield)
	}
}

// Nodes implements [storage.Image]. It omits the old members, because clients such as Curator would
// connect to them.
func (r *Restored) Nodes(yield func(string, []byte, int64, *proto.StatPersisted) bool) {
	r.Image.Nodes(func(path string, data []byte, acl int64, st *proto.StatPersisted) bool {
		if path == configPath {
			data = []byte{}
		}
		return yield(path, data, acl, st)
	})
}

// WriteEtcd fills an empty storage with the key space. All earlier revisions are compacted. The
// server deletes their records when it runs.
func (r *Restored) WriteEtcd(commit func(*mvcc.Batch) error) error {
	filler := mvcc.NewImporter(commit)
	if err := r.keys.contents(filler); err != nil {
		return err
	}
	meta := mvcc.Meta{Applied: r.zxid, Revision: r.Revision, Scheduled: -1, Finished: -1}
	if r.Revision > 1 {
		meta.Scheduled = r.Revision
	}
	return filler.Finish(meta)
}
