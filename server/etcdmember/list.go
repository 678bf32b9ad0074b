package etcdmember

import (
	"errors"
	"math"
	"net/url"
	"reflect"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"zebu/proto"
	"zebu/quorum"
	"zebu/transport/peerport"
)

// attributes are the properties of an etcd member that a server line lacks.
type attributes struct {
	Name       string   `json:"name"`
	ClientURLs []string `json:"clientURLs,omitempty"`
}

// EncodeAttributes returns the attributes of this member as a URL query string. The server sends it
// to each leader. Without "follows", 0.9.0 would promote this member by removing and adding it.
func (m *Member) EncodeAttributes() string {
	own := m.ownAttributes()
	return url.Values{"name": {own.Name}, "url": own.ClientURLs, "follows": {"1"}}.Encode()
}

func (m *Member) ownAttributes() attributes {
	return attributes{m.flags.Name, m.flags.AdvertiseClient.StringSlice()}
}

func (m *Member) attributesOf(id proto.ServerID) attributes {
	if id == m.Config.Quorum.ServerID {
		return m.ownAttributes()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.Members[id]
}

// KnowsAll reports whether all members have announced their client URLs.
func (m *Member) KnowsAll(c *quorum.Config) bool {
	unknown := func(s quorum.Member) bool { return len(m.attributesOf(s.ID).ClientURLs) == 0 }
	return !slices.ContainsFunc(c.Members, unknown)
}

// Remember stores the announcements of members, so that they can be listed while they are down.
func (m *Member) Remember(announcements map[proto.ServerID]string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	changed := false
	for id, text := range announcements {
		values, err := url.ParseQuery(text)
		now := attributes{values.Get("name"), values["url"]}
		if err == nil && !reflect.DeepEqual(now, m.state.Members[id]) {
			m.state.Members[id], changed = now, true
		}
	}
	if !changed {
		return
	}
	if err := m.save(); err != nil {
		m.log.Warn("cannot store the names and client URLs of the members", zap.Error(err))
	}
}

// Describe implements gateway.Membership.
func (m *Member) Describe(server *quorum.Member) *pb.Member {
	a := m.attributesOf(server.ID)
	d := &pb.Member{
		ID:         uint64(server.ID),
		Name:       a.Name,
		PeerURLs:   m.peerURLs(server),
		ClientURLs: a.ClientURLs,
		IsLearner:  server.Observer,
	}
	if server.Observer && len(a.ClientURLs) == 0 {
		d.Name = "" // it is only known from --initial-cluster
	}
	return d
}

// SetPeerURLs implements gateway.Membership.
func (m *Member) SetPeerURLs(server *quorum.Member, urls []string) error {
	parsed, err := types.NewURLs(urls)
	if err != nil {
		return err
	}
	// A reconfiguration requires a client address in the server line. Members do not open it.
	server.SecureClient.Host = "127.0.0.1"
	if !server.AwaitsPromotion() {
		server.SecureClient.Port = 0
	}
	server.Addrs, err = peerport.Addrs(parsed, m.tls.Scheme())
	if errors.Is(err, peerport.ErrScheme) || errors.Is(err, peerport.ErrUnixSocket) {
		return status.Errorf(codes.InvalidArgument, "%s: %v",
			rpctypes.ErrorDesc(rpctypes.ErrGRPCMemberBadURLs), err)
	}
	if err != nil {
		return err
	}
	m.keepSpelling(server, parsed)
	return nil
}

// NewID implements gateway.Membership. The id contains the version of the configuration, so a
// removed member cannot be mistaken for a new one. Its lowest byte must be unique too, because that
// is a part of session ids. The lowest free one is taken, because TTL nodes rule out high ones.
func (m *Member) NewID(c *quorum.Config) proto.ServerID {
	low := uint8(1)
	inUse := func(other quorum.Member) bool { return uint8(other.ID) == low }
	for low < 255 && slices.ContainsFunc(c.Members, inUse) {
		low++
	}
	return (proto.ServerID(c.Version)<<8 | proto.ServerID(low)) & math.MaxInt64
}
