package etcdmember

import (
	"context"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.uber.org/zap"

	"zebu/internal/data/survivor"
	"zebu/proto"
	"zebu/quorum"
)

// applyForce carries out --force-new-cluster. The flag acts once: if it is left in place, a later
// start must not split the cluster that has grown again.
func (m *Member) applyForce(ctx context.Context) (err error) {
	force, relocated := m.flags.ForceNewCluster, m.isRelocated()
	if relocated && !force && m.originalRuns(ctx) {
		return fmt.Errorf("%s is a copy of the member that runs at %s. To run it as a cluster of "+
			"its own, start it with --force-new-cluster", m.path(""), m.peerURL(m.self().Addrs[0]))
	}
	switch {
	case force && relocated:
		err = m.detachCopy(ctx)
	case force == m.state.Forced:
		if force && len(m.Config.Quorum.Config.Members) > 1 {
			m.log.Warn("--force-new-cluster has no effect, because it acts only once on a data " +
				"directory. Remove it. To remove the other members again, start once without it")
		}
		return nil
	case force && m.othersServe(ctx):
		err = fmt.Errorf("the other members still run the cluster. If this is their member, start "+
			"without the flag, or stop them first if you want only the data in %s. If it is a "+
			"copy, keep the flag, and give it a name and peer URLs of its own", m.path(""))
	case force:
		err = m.removeOthers(ctx)
	}
	if err != nil {
		return fmt.Errorf("--force-new-cluster: %w", err)
	}
	m.state.Forced = force
	return m.save()
}

func (m *Member) self() *quorum.Member {
	q := &m.Config.Quorum
	return q.Config.Member(q.ServerID)
}

// isRelocated reports whether the directory has been copied or moved: no flag has a peer URL of its
// member, and its name or client URLs have changed. The first alone would prove nothing, because
// the flags --initial-* need not follow a 'member update'.
func (m *Member) isRelocated() bool {
	f, self := m.flags, m.self()
	urls := f.ListenPeer.StringSlice()
	if f.HasPeerURLs {
		urls = append(urls, f.AdvertisePeer.StringSlice()...)
	}
	isOwn := func(a quorum.PeerAddr) bool { return slices.Contains(self.Addrs, a) }
	last, now := m.state.Members[self.ID], m.ownAttributes()
	isUnchanged := last.Name == now.Name && slices.Equal(last.ClientURLs, now.ClientURLs)
	return !isUnchanged && !slices.ContainsFunc(m.usableAddrs(urls), isOwn)
}

// originalTimeout is how long a relocated member waits for an answer from its old address.
const originalTimeout = time.Second

// originalRuns reports whether another process runs as this member of a larger cluster. The two
// would take each other's connections.
func (m *Member) originalRuns(ctx context.Context) bool {
	if m.Config.IsAlone() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, originalTimeout)
	defer cancel()
	self := m.self()
	answers, _ := m.ask(ctx, self.Addrs[:1])
	c, _ := newestCluster(answers)
	if c == nil || c.id != m.state.ClusterID {
		return false
	}
	listed := c.config.Member(self.ID) // another member may have taken over the address
	return listed != nil && slices.Contains(listed.Addrs, self.Addrs[0])
}

// detachCopy makes a relocated directory a cluster of its own. It connects to no other member. It
// takes the peer URLs of the flags and a new cluster id, so that its later members cannot reach the
// original cluster either.
func (m *Member) detachCopy(ctx context.Context) error {
	c, err := m.newCluster(types.URLsMap{m.flags.Name: m.flags.AdvertisePeer})
	if err != nil {
		return err
	}
	self, wasAlone := m.self(), m.Config.IsAlone()
	c.config.Members[0].ID = self.ID
	*self = c.config.Members[0] // a recovery stores this line
	if wasAlone {               // a recovery may then change nothing
		if err := m.Config.SaveAlone(m.Config.Quorum.Config.Version); err != nil {
			return err
		}
	}
	if err := m.removeOthers(ctx); err != nil {
		return err
	}
	m.state.ClusterID = c.id
	m.state.Members = map[proto.ServerID]attributes{self.ID: m.ownAttributes()}
	m.log.Warn("the directory comes from a member with other peer URLs, so this cluster has a new "+
		"id and the peer URLs of the flags", zap.Stringer("peerURLs", m.flags.AdvertisePeer))
	return nil
}

func (m *Member) removeOthers(ctx context.Context) error {
	report, err := survivor.Recover(ctx, m.Config, survivor.Options{KeepLeases: true, Log: m.log})
	if err != nil || report.Unchanged {
		return err
	}
	m.log.Warn(forcedMessage, zap.Stringer("lastZxid", report.Zxid),
		zap.Int64("lastRevision", report.Revision), zap.Int64("newRevision", report.NewRevision),
		zap.Strings("oldFiles", report.OldFiles))
	return m.loadConfig()
}

// othersServe reports whether other members of this cluster have a leader. Earlier versions do not
// say that, so a quorum of them counts as having one.
func (m *Member) othersServe(ctx context.Context) bool {
	q := &m.Config.Quorum
	var addrs []quorum.PeerAddr
	ids := map[quorum.PeerAddr]proto.ServerID{}
	for _, other := range q.Config.Members {
		if other.ID != q.ServerID {
			addrs, ids[other.Addrs[0]] = append(addrs, other.Addrs[0]), other.ID
		}
	}
	answers, _ := m.ask(ctx, addrs)
	var unknown quorum.Set
	for addr, answer := range answers {
		switch {
		case answer.ID != m.state.ClusterID:
		case answer.HasLeader == nil:
			unknown.Add(ids[addr])
		case *answer.HasLeader:
			return true
		}
	}
	return q.Config.Verifier().HasQuorum(unknown)
}
