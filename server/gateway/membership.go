package gateway

import (
	"math"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/proto"
	"zebu/quorum"
)

// Membership translates between etcd's members and the servers of an ensemble.
type Membership interface {
	// ClusterID returns the id for the headers of responses.
	ClusterID() uint64
	// Describe returns a server as a member. The name is empty if the server has not joined yet.
	Describe(*quorum.Member) *pb.Member
	// SetPeerURLs sets the addresses of a server.
	SetPeerURLs(m *quorum.Member, urls []string) error
	// NewID returns the id for a server that joins a configuration.
	NewID(*quorum.Config) proto.ServerID
}

// serverLines is the Membership of servers that are configured with zoo.cfg.
type serverLines struct{ cluster *clusterServer }

func (serverLines) ClusterID() uint64 { return ClusterID }

func (s serverLines) Describe(m *quorum.Member) *pb.Member {
	return &pb.Member{
		ID:         MemberID(m.ID),
		Name:       name(m.ID),
		IsLearner:  m.Observer,
		PeerURLs:   peerURLs(m),
		ClientURLs: s.cluster.clientURLs(m),
	}
}

func (serverLines) SetPeerURLs(m *quorum.Member, urls []string) error {
	return setPeerURLs(m, urls)
}

// NewID returns the next free id. The myid file of the new server must contain it.
func (s serverLines) NewID(c *quorum.Config) proto.ServerID {
	ids := []proto.ServerID{serverID(s.cluster.member)}
	if c != nil {
		for _, m := range c.Members {
			ids = append(ids, m.ID)
		}
	}
	return nextServerID(ids)
}

// maxTTLServerID is the largest number that myid may have on a server with TTL nodes.
const maxTTLServerID = 254

// nextServerID returns the first id after the largest one in use whose lowest byte is free, because
// that byte is a part of session ids. If all ids allow TTL nodes, so does the result.
func nextServerID(inUse []proto.ServerID) proto.ServerID {
	last := slices.Max(inUse)
	id := last
	for range 256 {
		if id == math.MaxInt64 || (id == maxTTLServerID && last <= maxTTLServerID) {
			id = 0
		}
		id++
		collides := func(other proto.ServerID) bool { return uint8(other) == uint8(id) }
		if !slices.ContainsFunc(inUse, collides) {
			return id
		}
	}
	return last + 1
}
