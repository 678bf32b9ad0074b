package links

import (
	"bufio"
	"io"
	"slices"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/replica"
	"zebu/server/internal/keyspace"
	"zebu/storage/replicastore"
	"zebu/transport"
	"zebu/zab"
)

// snapshot is the state that follows a SNAP packet.
type snapshot struct {
	to    proto.ServerID
	image *replica.Image
	keys  *keyspace.Transfer // nil if the learner does not share the key space
}

// WriteTo writes the snapshot in the format of a quorum link.
func (s snapshot) WriteTo(w io.Writer) (int64, error) {
	c := countingWriter{w: bufio.NewWriterSize(w, 256<<10)}
	if err := replicastore.SendTree(&c, s.image); err != nil {
		return c.n, err
	}
	if s.keys != nil {
		if err := s.keys.Send(&c); err != nil {
			return c.n, err
		}
	}
	return c.n, c.w.Flush()
}

// PrepareSnapshots takes the images that the last call of [replica.Member.Deliver] has made for
// learners. The caller holds the state lock.
func (s *Set) PrepareSnapshots() {
	for _, v := range s.member.TakeSnapshots() {
		next := snapshot{to: v.To, image: v.Image}
		if v.Etcd {
			next.keys = s.keys.NewTransfer(v.Batches, v.Tail)
			s.transfers = slices.DeleteFunc(s.transfers, (*keyspace.Transfer).IsDone)
			s.transfers = append(s.transfers, next.keys)
		}
		s.snapshots = append(s.snapshots, next)
	}
}

// newestSnapshot returns the snapshot for a learner. There is one for each SNAP. If the learner has
// connected again, there may also be an older one for its previous link.
func newestSnapshot(snapshots []snapshot, to proto.ServerID) snapshot {
	for _, snap := range slices.Backward(snapshots) {
		if snap.to == to {
			return snap
		}
	}
	return snapshot{}
}

// closeUnsent closes the snapshots for which there is no SNAP message.
func (s *Set) closeUnsent(snapshots []snapshot, messages []zab.Message) {
	for _, snap := range snapshots {
		sent := slices.ContainsFunc(messages, func(m zab.Message) bool {
			return m.To == snap.to && m.Packet.Type == proto.PacketSnap && s.links[m.To] != nil
		})
		if snap.keys != nil && !sent {
			s.closing.Go(snap.keys.Close)
		}
	}
}

// closeTransfers closes all transfers of a role that has ended.
func (s *Set) closeTransfers() {
	for _, t := range s.transfers {
		s.closing.Go(t.Close)
	}
	s.transfers = nil
}

// receivedSnapshot is a snapshot that was received over a link.
type receivedSnapshot struct {
	link   *transport.Link
	zxid   proto.Zxid
	loader *replica.Loader
	keys   *replicastore.OpenKeys // nil if no key space came with it
	err    error
}

// receiveSnapshot reads the snapshot that follows a SNAP packet. It does not change the current
// state.
func (s *Set) receiveSnapshot(link *transport.Link, r *bufio.Reader, packet *proto.QuorumPacket) {
	size := snapshotSizeOf(packet)
	snap := &receivedSnapshot{link: link, zxid: packet.Zxid, loader: s.member.NewLoader()}
	withEtcd := s.member.SharesEtcd(s.member.Leader())
	p := s.progressOf(link)
	indexed := func() { p.indexed.Add(1) }
	// Keys that have cost the vote may have writes that the log has lost, so they stay.
	mayDropKeys := withEtcd && s.lacksKeys() && !s.member.Lost()
	neededBefore := s.space.needed
	s.closing.Go(func() {
		if mayDropKeys {
			s.makeSpaceForKeys(size, neededBefore)
		}
		free := vfs.FreeBytes(s.env.Config.DataDir)
		snap.err = asSpaceError(s.readSnapshot(snap, r, size, withEtcd, indexed), free)
		s.env.DataDisk.NoteFailure(snap.err, size.tree+size.etcd)
		if vfs.IsDiskFull(snap.err) {
			s.purgeReplaced() // the size was unknown or too low, or there is a quota
		}
		s.results <- Result{
			Handle:  func() { s.stage(snap) },
			release: func() { s.discard(snap.keys) },
		}
	})
}

// readSnapshot fills snap from r, if the disk has space for it. It does not run in the loop.
func (s *Set) readSnapshot(
	snap *receivedSnapshot, r *bufio.Reader, size snapshotSize, withEtcd bool, indexed func(),
) error {
	if err := s.checkSpace(size); err != nil {
		return err
	}
	keys, err := s.history.Receive(r, snap.loader, snap.zxid, withEtcd, indexed)
	if keys != nil {
		s.keys.Receive(keys)
		snap.keys = keys
	} else if err != nil {
		return err
	}
	return s.checkSpace(snapshotSize{tree: treeSize(snap.loader.Tree())})
}

// stage passes a received snapshot to the member, which will have it installed.
func (s *Set) stage(snap *receivedSnapshot) {
	id, ok := s.peers[snap.link]
	if !ok {
		s.discard(snap.keys) // the link has been closed
		return
	}
	err := snap.err
	if err == nil {
		err = s.member.SnapshotLoaded(snap.loader, snap.zxid)
	}
	if err != nil {
		s.discard(snap.keys)
		s.failSnapshot(id, err)
		return
	}
	if snap.keys != nil {
		s.discard(s.staged)
		s.staged = snap.keys
	}
	snap.link.Resume()
}

// TakeStaged returns the key space that came with the leader's snapshot, or nil. The caller
// installs it.
func (s *Set) TakeStaged() *replicastore.OpenKeys {
	staged := s.staged
	s.staged = nil
	return staged
}

// discard removes a received key space. It may be nil.
func (s *Set) discard(received *replicastore.OpenKeys) {
	if received != nil {
		s.keys.Discard(received)
	}
}
