package etcdmember

import (
	"net/url"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.uber.org/zap"

	"zebu/internal/peerport"
	"zebu/proto"
	"zebu/quorum"
)

// attributes are the properties of an etcd member that a server line lacks.
type attributes struct {
	Name       string   `json:"name"`
	ClientURLs []string `json:"clientURLs,omitempty"`
}

// EncodeAttributes returns the attributes of this member as a URL query string. The server sends it
// to each leader.
func (m *Member) EncodeAttributes() string {
	return url.Values{"name": {m.flags.Name}, "url": m.flags.AdvertiseClient.StringSlice()}.Encode()
}

// Remember stores the announcements of members, so that they can be listed while they are down.
func (m *Member) Remember(announcements map[proto.ServerID]string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	changed := false
	for id, text := range announcements {
		values, err := url.ParseQuery(text)
		now, before := attributes{values.Get("name"), values["url"]}, m.state.Members[id]
		if err == nil && (now.Name != before.Name || !slices.Equal(now.ClientURLs, before.ClientURLs)) {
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
	m.mu.Lock()
	a := m.state.Members[server.ID]
	m.mu.Unlock()
	if server.ID == m.Config.Quorum.ServerID {
		a = attributes{m.flags.Name, m.flags.AdvertiseClient.StringSlice()}
	}
	d := &pb.Member{ID: uint64(server.ID), Name: a.Name, ClientURLs: a.ClientURLs, IsLearner: server.Observer}
	if server.Observer && len(a.ClientURLs) == 0 {
		d.Name = "" // it is only known from --initial-cluster
	}
	for _, addr := range server.Addrs {
		host := proto.HostPort{Host: addr.Host, Port: addr.Quorum}
		d.PeerURLs = append(d.PeerURLs, m.tls.Scheme()+"://"+host.String())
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
	server.SecureClient = proto.HostPort{Host: "127.0.0.1"}
	server.Addrs, err = peerport.Addrs(parsed, m.tls.Scheme())
	return err
}

// NewID implements gateway.Membership. The id contains the version of the configuration, so a
// removed member cannot be mistaken for a new one. Its lowest byte must be unique too, because that
// is a part of session ids.
func (m *Member) NewID(c *quorum.Config) proto.ServerID {
	low := uint8(1)
	inUse := func(other quorum.Member) bool { return uint8(other.ID) == low }
	for low < 255 && slices.ContainsFunc(c.Members, inUse) {
		low++
	}
	return proto.ServerID(c.Version)<<8 | proto.ServerID(low)
}
