// Package newensemble makes the first state of a new ensemble from a state of an old one. It uses
// no files, so zebu recover, zebu restore and the simulator share it.
//
// Clients hang if zxids or revisions go back. So the new state has a zxid and a revision that no
// client has seen, and all earlier revisions are compacted.
//
// That zxid is the origin of the new history, by which its members recognise servers with older
// data. Package repair reads a copy of a stopped member, and exchanges the files so that it can
// be killed at any step.
package newensemble

import (
	"cmp"
	"fmt"
	"hash/crc32"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/quorum/recovery"
	"zebu/replica"
	"zebu/storage"
)

// The old ensemble may have gone on after the last state that is known. These margins cover its
// further elections and writes.
const (
	EpochMargin    = recovery.Margin
	RevisionMargin = 1_000_000_000
)

// These limits leave half of the numbers to the new ensemble.
const (
	MaxEpoch    = 1 << 30
	MaxRevision = 1 << 62
)

// Keys is the key space that is attached to the old state. The zero value means that there is none.
type Keys struct {
	Store  *mvcc.Store
	Commit func() error     // writes the batches that Store has collected
	View   func() mvcc.View // shows what Commit has written
}

// Options say how the new ensemble begins.
type Options struct {
	// Clients have seen no epoch and no revision above these.
	Epoch    proto.Epoch
	Revision int64

	EndSessions bool // the first leader then deletes the ephemeral nodes
	EndLeases   bool
	// KeepSessions stops [FromSurvivor] from setting EndSessions.
	KeepSessions bool
	// Seed distinguishes this ensemble from others that begin with the same data.
	Seed string
	// Standalone leaves the origin as it is. Only an ensemble needs a new one, to refuse its old
	// members.
	Standalone bool
	// Basis lets old members give up their history for this one; see [znode.Tree.Basis]. It may be
	// nil.
	Basis *proto.Position
}

// State is the first state of a new ensemble. It is valid while its [Keys] are open.
type State struct {
	storage.Image
	Revision int64 // the etcd revision; 1 if the key space is unused

	zxid       proto.Zxid
	noSessions bool
	keys       Keys
}

// FromSurvivor returns the state with which a server goes on after a loss. rep has replayed the
// server's whole log, and is changed. o.Epoch is the highest one that the server knows of. All
// sessions end by default, and the epoch and the revision jump by their margins.
func FromSurvivor(rep *replica.Replica, keys Keys, o Options) (*State, error) {
	o.Epoch, o.EndSessions = max(o.Epoch, rep.Applied().Epoch()), !o.KeepSessions
	if keys.Store != nil {
		if err := ApplyLogged(rep, keys); err != nil {
			return nil, err
		}
		o.Epoch = max(o.Epoch, keys.Store.Applied().Epoch())
		o.Revision = max(o.Revision, keys.Store.Revision()) + RevisionMargin
	}
	o.Epoch += EpochMargin
	if o.Epoch > MaxEpoch || o.Revision > MaxRevision {
		return nil, fmt.Errorf("epoch %d or revision %d is too high", o.Epoch, o.Revision)
	}
	return New(rep, keys, o)
}

// ApplyLogged applies the etcd transactions that are not known to be committed. Each of them may
// have been acknowledged.
func ApplyLogged(rep *replica.Replica, keys Keys) error {
	const chunk = 1000
	for rep.EtcdWaiting() > 0 {
		if err := rep.ConfirmEtcd(chunk); err != nil {
			return err
		}
		if err := keys.Commit(); err != nil {
			return err
		}
	}
	return nil
}

// New returns the state that follows that of rep and keys. It changes both.
func New(rep *replica.Replica, keys Keys, o Options) (*State, error) {
	s := &State{
		Revision:   1,
		noSessions: o.EndSessions,
		keys:       keys,
	}
	if keys.Store != nil {
		if err := keys.finish(o.EndLeases); err != nil {
			return nil, err
		}
		// A client that has seen revision n continues its watch at n+1, which must be compacted
		// too. A key space that was never used stays empty, so that Apache ZooKeeper servers can
		// join.
		if last := max(o.Revision, keys.Store.Revision()); last > 1 {
			s.Revision = last + 2
		}
	}
	// Members with the same zxid are assumed to have the same state. So the counter depends on the
	// state.
	digest, _ := rep.Tree().Digest()
	id := fmt.Appendln(nil, o.Seed, rep.Applied(), digest, s.Revision, o.EndSessions)
	s.zxid = proto.MakeZxid(o.Epoch+1, 1+crc32.Checksum(id, crc32.MakeTable(crc32.Castagnoli))>>4)
	if !o.Standalone {
		rep.Tree().SetOrigin(s.zxid)
		if o.Basis != nil {
			rep.Tree().SetBasis(*o.Basis)
		}
	}
	s.Image = rep.Image()
	return s, nil
}

// finish writes all changes, after it has revoked the leases if endLeases is set.
func (k Keys) finish(endLeases bool) error {
	if !endLeases {
		return k.Commit()
	}
	const chunk = 1000
	for i, l := range k.Store.Leases() {
		z := k.Store.Applied() + 1
		revoke := &pb.LeaseRevokeRequest{ID: int64(l.ID)}
		record, err := mvcc.NewInternalRecord(revoke, z.Epoch()).Encode()
		if err != nil {
			return err
		}
		result, err := k.Store.Replay(z, record)
		if err := cmp.Or(err, result.Err); err != nil {
			return fmt.Errorf("revoke lease %x: %w", l.ID, err)
		}
		if i%chunk == 0 {
			if err := k.Commit(); err != nil {
				return err
			}
		}
	}
	return k.Commit()
}

// Zxid implements [storage.Image].
func (s *State) Zxid() proto.Zxid { return s.zxid }

// NumSessions implements [storage.Image].
func (s *State) NumSessions() int {
	if s.noSessions {
		return 0
	}
	return s.Image.NumSessions()
}

// Sessions implements [storage.Image].
func (s *State) Sessions(yield func(proto.SessionID, int32) bool) {
	if !s.noSessions {
		s.Image.Sessions(yield)
	}
}

// Nodes implements [storage.Image]. It omits the old members, because clients such as Curator would
// connect to them.
func (s *State) Nodes(yield func(string, []byte, int64, *proto.StatPersisted) bool) {
	s.Image.Nodes(func(path string, data []byte, acl int64, st *proto.StatPersisted) bool {
		if path == proto.ConfigPath {
			data = []byte{}
		}
		return yield(path, data, acl, st)
	})
}

// WriteEtcd fills an empty storage with the key space. All earlier revisions are compacted. The
// server deletes their records when it runs.
func (s *State) WriteEtcd(commit func(*mvcc.Batch) error) error {
	filler := mvcc.NewImporter(commit)
	view := s.keys.View()
	defer view.Close()
	if _, err := mvcc.ReadContents(view, filler); err != nil {
		return err
	}
	meta := mvcc.Meta{
		Applied:   s.zxid,
		Revision:  s.Revision,
		Scheduled: -1,
		Finished:  -1,
	}
	if s.Revision > 1 {
		meta.Scheduled = s.Revision
	}
	return filler.Finish(meta)
}
