package etcdmember

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.uber.org/zap"

	"zebu/proto"
	"zebu/quorum"
	"zebu/storage/repair"
	"zebu/transport/peerport"
)

// applyForce carries out --force-new-cluster. The flag acts once: if it is left in place, a later
// start must not split the cluster that has grown again.
//
// Only a running original proves that the directory is a copy. The flags do not, because a member
// may be behind a proxy, and --initial-* need not follow a 'member update'. So they count only at
// the start at which the flag is new, and against a leader only together with a new name.
//
// By the flags, a directory has moved if --initial-* give it only new peer URLs, and no listener
// matches a stored one. On the stored port, a wildcard or a host name counts as a match.
func (m *Member) applyForce(ctx context.Context) (err error) {
	force := m.flags.ForceNewCluster
	isNew := force && !m.state.Forced
	listensElsewhere, hasOtherURLs := !m.mayListenAt(m.self().Addrs), m.hasOtherPeerURLs()
	moved := listensElsewhere && hasOtherURLs
	lastName := m.state.Members[m.self().ID].Name
	renamed := lastName != "" && lastName != m.flags.Name
	mayBeCopy := isNew || listensElsewhere || hasOtherURLs // other starts do not wait for an answer
	isCopy := mayBeCopy && m.originalRuns(ctx)
	switch {
	case isCopy && force, isNew && moved && renamed:
		err = m.detachCopy(ctx, nil)
	case isCopy && !m.Config.IsAlone(): // the two would take each other's connections
		return fmt.Errorf("%s is a copy of the member that runs at %s. To run it as a cluster of "+
			"its own, start it with --force-new-cluster", m.path(""), m.peerURL(m.self().Addrs[0]))
	case force == m.state.Forced:
		if force && len(m.Config.Quorum.Config.Members) > 1 {
			m.log.Warn("--force-new-cluster has no effect, because it acts only once on a data " +
				"directory. Remove it. To remove the other members again, start once without it")
		}
		return nil
	case force:
		err = m.leaveCluster(ctx, moved)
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

// hasOtherPeerURLs reports whether the flags give peer URLs, and none of them is a stored one.
func (m *Member) hasOtherPeerURLs() bool {
	isStored := func(a quorum.PeerAddr) bool { return slices.Contains(m.self().Addrs, a) }
	given := m.usableAddrs(m.flags.AdvertisePeer.StringSlice())
	return m.flags.HasPeerURLs && !slices.ContainsFunc(given, isStored)
}

// mayListenAt reports whether a listener can be at one of the addresses.
func (m *Member) mayListenAt(addrs []quorum.PeerAddr) bool {
	for _, u := range m.flags.ListenPeer {
		for _, a := range addrs {
			if u.Port() == strconv.Itoa(a.Quorum) && mayBeSameHost(u.Hostname(), a.Host) {
				return true
			}
		}
	}
	return false
}

// mayBeSameHost is false only for two different IP addresses. A name or a wildcard may be any.
func mayBeSameHost(a, b string) bool {
	x, y := net.ParseIP(a), net.ParseIP(b)
	return x == nil || y == nil || x.IsUnspecified() || y.IsUnspecified() || x.Equal(y)
}

// originalTimeout is how long a member waits for an answer from its stored peer URL.
const originalTimeout = time.Second

// originalRuns reports whether another process runs as this member at the stored peer URL. It is
// not an earlier process of this server, because the directory and the ports have been found free.
func (m *Member) originalRuns(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, originalTimeout)
	defer cancel()
	self := m.self()
	answer, err := peerport.AskCluster(ctx, m.tls, self.Addrs[0])
	// Another member answers if it has taken over the address, or shares a load balancer.
	if err != nil || answer.ID != m.state.ClusterID || answer.Self != self.ID {
		return false
	}
	config, err := quorum.ParseConfig(answer.Config)
	if err != nil {
		return false
	}
	listed := config.Member(self.ID) // after a 'member update', the other process is the stale one
	return listed != nil && slices.Contains(listed.Addrs, self.Addrs[0])
}

// detachCopy makes the directory a cluster of its own. It connects to no other member. It takes a
// new cluster id, and the peer URLs of the flags if they give any, so that its later members cannot
// reach the original cluster either.
func (m *Member) detachCopy(ctx context.Context, running runningMembers) error {
	c, err := m.newCluster(types.URLsMap{m.flags.Name: m.flags.AdvertisePeer})
	if err != nil {
		return err
	}
	if c.id == m.state.ClusterID { // the flags are those with which the original was founded
		c.id++
	}
	self := m.self()
	message := "this cluster has a new id, but still the peer URLs of the original. Change them " +
		"with 'etcdctl member update' before you add members"
	if m.hasOtherPeerURLs() {
		message = "the directory comes from a member with other peer URLs, so this cluster has a " +
			"new id and the peer URLs of the flags"
		wasAlone := m.Config.IsAlone()
		c.config.Members[0].ID = self.ID
		*self = c.config.Members[0] // a recovery stores this line
		if wasAlone {               // a recovery may then change nothing
			if err := m.Config.SaveAlone(m.Config.Quorum.Config.Version); err != nil {
				return err
			}
		}
	}
	if err := m.removeOthers(ctx, running); err != nil {
		return err
	}
	m.state.ClusterID = c.id
	m.state.Members = map[proto.ServerID]attributes{self.ID: m.ownAttributes()}
	m.log.Warn(message, zap.String("peerURLs", strings.Join(m.peerURLs(m.self()), ",")))
	return nil
}

func (m *Member) removeOthers(ctx context.Context, running runningMembers) error {
	report, err := repair.Recover(ctx, m.Config, repair.Options{KeepLeases: true, Log: m.log})
	if err != nil || report.Unchanged {
		return err
	}
	m.log.Warn(forcedMessage, zap.Stringer("lastZxid", report.Zxid),
		zap.Int64("lastRevision", report.Revision), zap.Int64("newRevision", report.NewRevision),
		zap.Strings("oldFiles", report.OldFiles))
	for id, a := range running {
		if a.Remains != nil && a.Remains.Zxid > report.Zxid {
			m.log.Warn("a running member has a higher zxid, and may have writes that this cluster "+
				"is missing. To keep them, stop both and use --force-new-cluster on that member",
				zap.String("name", m.state.Members[id].Name), zap.Stringer("zxid", a.Remains.Zxid))
		}
	}
	return m.loadConfig()
}

type runningMembers = map[proto.ServerID]peerport.Cluster

// leaveCluster refuses if other members have a leader. Unlike 'zebu recover', it does not refuse
// for a member with more data: etcd's runbooks rely on the flag to start whichever member the
// operator has chosen.
func (m *Member) leaveCluster(ctx context.Context, moved bool) error {
	running, _ := m.askMembers(ctx, &m.Config.Quorum.Config)
	for _, a := range running {
		if a.HasLeader {
			return fmt.Errorf("the other members still run the cluster. If this member belongs to "+
				"it, start without the flag, or stop them first to keep only the data in %s. If it "+
				"is a copy, start its original first, or give the copy a new --name and another "+
				"port in --listen-peer-urls and --initial-advertise-peer-urls", m.path(""))
		}
	}
	if moved {
		return m.detachCopy(ctx, running)
	}
	return m.removeOthers(ctx, running)
}
