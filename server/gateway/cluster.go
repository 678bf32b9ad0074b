package gateway

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/pkg/v3/types"
	"google.golang.org/grpc/status"

	"zebu/internal/sys/sock"
	"zebu/proto"
	"zebu/quorum"
)

// clusterServer is etcd's Cluster service. It uses ZooKeeper's reconfiguration: members are the
// servers of the dynamic configuration, and learners are its observers.
//
// A peer URL contains the address for followers. Its query contains the other parts of a server
// line:
//
//	http://10.0.0.4:2888?election=3888&client=10.0.0.4:2181
//
// The default for "election" is the port for followers plus 1000. The default for "client" is port
// 2181 on all addresses.
type clusterServer struct{ *Server }

// The ports that are usual in ZooKeeper's documentation.
const (
	electionPortOffset = 1000
	defaultClientPort  = 2181
)

// standalonePeerURL is the peer URL of a standalone server, which has no port for other servers. It
// is etcd's default. Some programs expect that each member has a peer URL.
const standalonePeerURL = "http://localhost:2380"

// MemberList implements pb.ClusterServer.
func (s *clusterServer) MemberList(
	ctx context.Context, r *pb.MemberListRequest,
) (*pb.MemberListResponse, error) {
	if r.Linearizable {
		if err := s.readIndex(ctx); err != nil {
			return nil, err
		}
		s.locate(ctx)
	}
	if err := s.permit(ctx, r); err != nil {
		return nil, err
	}
	return &pb.MemberListResponse{
		Header:  s.headerWithoutRevision(),
		Members: s.members(s.Node.Status().Config),
	}, nil
}

// MemberAdd implements pb.ClusterServer.
func (s *clusterServer) MemberAdd(
	ctx context.Context, r *pb.MemberAddRequest,
) (*pb.MemberAddResponse, error) {
	return afterPendingChange(ctx, s, s.add, r)
}

func (s *clusterServer) add(
	ctx context.Context, r *pb.MemberAddRequest,
) (*pb.MemberAddResponse, error) {
	if _, err := types.NewURLs(r.PeerURLs); err != nil {
		return nil, rpctypes.ErrGRPCMemberBadURLs
	}
	if err := s.permit(ctx, r); err != nil {
		return nil, err
	}
	if err := s.readIndex(ctx); err != nil { // an old configuration could lead to an id in use
		return nil, err
	}
	s.locate(ctx)
	config := s.Node.Status().Config
	added := quorum.Member{ID: s.Membership.NewID(config), Observer: r.IsLearner}
	if err := s.Membership.SetPeerURLs(&added, r.PeerURLs); err != nil {
		return nil, badURLs(err)
	}
	if taken(config, &added) {
		return nil, rpctypes.ErrGRPCPeerURLExist
	}
	if limit := s.Restrictions.MaxLearners; r.IsLearner && limit != nil &&
		config.Observers().Len() >= *limit {
		return nil, rpctypes.ErrGRPCTooManyLearners
	}
	if !r.IsLearner && s.hasOneVoter() {
		added.DeferVote()
	}
	members, err := s.reconfigure(ctx, serverLine(&added), "")
	if err != nil {
		return nil, err
	}
	resp := &pb.MemberAddResponse{Header: s.headerWithoutRevision(), Members: members}
	// The new member has no name, as in etcd until it starts. etcdctl prints its instructions only
	// then.
	resp.Member = s.Membership.Describe(&added)
	resp.Member.Name, resp.Member.ClientURLs, resp.Member.IsLearner = "", nil, r.IsLearner
	return resp, nil
}

// MemberRemove implements pb.ClusterServer.
func (s *clusterServer) MemberRemove(
	ctx context.Context, r *pb.MemberRemoveRequest,
) (*pb.MemberRemoveResponse, error) {
	return afterPendingChange(ctx, s, s.remove, r)
}

func (s *clusterServer) remove(
	ctx context.Context, r *pb.MemberRemoveRequest,
) (*pb.MemberRemoveResponse, error) {
	if err := s.permit(ctx, r); err != nil {
		return nil, err
	}
	m, err := s.find(r.ID)
	if err != nil {
		return nil, err
	}
	if !m.Observer && s.hasOneVoter() {
		return nil, rpctypes.ErrGRPCMemberNotEnoughStarted
	}
	members, err := s.reconfigure(ctx, "", strconv.FormatInt(int64(m.ID), 10))
	if err != nil {
		return nil, err
	}
	return &pb.MemberRemoveResponse{Header: s.headerWithoutRevision(), Members: members}, nil
}

// MemberUpdate implements pb.ClusterServer.
func (s *clusterServer) MemberUpdate(
	ctx context.Context, r *pb.MemberUpdateRequest,
) (*pb.MemberUpdateResponse, error) {
	return afterPendingChange(ctx, s, s.update, r)
}

func (s *clusterServer) update(
	ctx context.Context, r *pb.MemberUpdateRequest,
) (*pb.MemberUpdateResponse, error) {
	if _, err := types.NewURLs(r.PeerURLs); err != nil {
		return nil, rpctypes.ErrGRPCMemberBadURLs
	}
	if err := s.permit(ctx, r); err != nil {
		return nil, err
	}
	m, err := s.find(r.ID)
	if err != nil {
		return nil, err
	}
	if err := s.Membership.SetPeerURLs(&m, r.PeerURLs); err != nil {
		return nil, badURLs(err)
	}
	if taken(s.Node.Status().Config, &m) {
		return nil, rpctypes.ErrGRPCPeerURLExist
	}
	members, err := s.reconfigure(ctx, serverLine(&m), "")
	if err != nil {
		return nil, err
	}
	return &pb.MemberUpdateResponse{Header: s.headerWithoutRevision(), Members: members}, nil
}

// MemberPromote implements pb.ClusterServer: the observer becomes a voter.
func (s *clusterServer) MemberPromote(
	ctx context.Context, r *pb.MemberPromoteRequest,
) (*pb.MemberPromoteResponse, error) {
	return afterPendingChange(ctx, s, s.promote, r)
}

func (s *clusterServer) promote(
	ctx context.Context, r *pb.MemberPromoteRequest,
) (*pb.MemberPromoteResponse, error) {
	if err := s.permit(ctx, r); err != nil {
		return nil, err
	}
	m, err := s.find(r.ID)
	if err != nil {
		return nil, err
	}
	if !m.Observer {
		return nil, rpctypes.ErrGRPCMemberNotLearner
	}
	s.locate(ctx)
	if s.Membership.Describe(&m).Name == "" {
		return nil, rpctypes.ErrGRPCLearnerNotReady
	}
	m.Observer = false
	members, err := s.reconfigure(ctx, serverLine(&m), "")
	if errors.Is(err, rpctypes.ErrGRPCUnhealthy) && s.hasOneVoter() {
		return nil, rpctypes.ErrGRPCLearnerNotReady // it does not follow the leader yet
	}
	if err != nil {
		return nil, err
	}
	return &pb.MemberPromoteResponse{Header: s.headerWithoutRevision(), Members: members}, nil
}

// badURLs returns the error of [Membership.SetPeerURLs] if it is meant for clients, and otherwise
// etcd's.
func badURLs(err error) error {
	if _, ok := status.FromError(err); ok {
		return err
	}
	return rpctypes.ErrGRPCMemberBadURLs
}

// find returns the member with an id of the etcd API.
func (s *clusterServer) find(id uint64) (quorum.Member, error) {
	if config := s.Node.Status().Config; config != nil {
		if m := config.Member(serverID(id)); m != nil {
			return *m, nil
		}
	}
	return quorum.Member{}, rpctypes.ErrGRPCMemberNotFound
}

func (s *clusterServer) reconfigure(
	ctx context.Context, joining, leaving string,
) ([]*pb.Member, error) {
	var text string
	err := s.callBounded(ctx, func(bounded context.Context) (err error) {
		if s.PermitReconfig != nil {
			from, _ := netip.ParseAddr(callerOf(ctx).IP) // a Unix socket has none
			if err := s.PermitReconfig(bounded, from, s.certificatesOf(ctx)); err != nil {
				return err
			}
		}
		text, err = s.Node.Reconfigure(bounded, joining, leaving)
		return err
	})
	if err != nil {
		return nil, err
	}
	config, err := quorum.ParseConfig(text)
	if err != nil {
		return nil, fmt.Errorf("configuration of the ensemble: %w", err)
	}
	return s.members(config), nil
}

// headerWithoutRevision returns a header without a revision. Membership is not part of the key
// space.
func (s *clusterServer) headerWithoutRevision() *pb.ResponseHeader {
	h := &pb.ResponseHeader{}
	s.fill(h)
	return h
}

// members lists the servers of a configuration. Without a configuration it lists only this server.
func (s *clusterServer) members(config *quorum.Config) []*pb.Member {
	if config == nil {
		return []*pb.Member{{
			ID:         s.member,
			Name:       name(serverID(s.member)),
			PeerURLs:   []string{standalonePeerURL},
			ClientURLs: s.clientURLs(nil),
		}}
	}
	list := make([]*pb.Member, 0, len(config.Members))
	for i := range config.Members {
		list = append(list, s.Membership.Describe(&config.Members[i]))
	}
	return list
}

func name(id proto.ServerID) string { return "server." + strconv.FormatInt(int64(id), 10) }

// locate updates the client URLs of the members. If that fails, it keeps the previous ones.
func (s *clusterServer) locate(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, s.RequestTimeout)
	defer cancel()
	if urls, err := s.ClientURLs(ctx); err == nil {
		s.mu.Lock()
		s.urls = urls
		s.mu.Unlock()
	}
}

// clientURLs returns the client URLs of a member. For nil it returns those of this server.
func (s *clusterServer) clientURLs(m *quorum.Member) []string {
	self := m == nil || MemberID(m.ID) == s.member
	s.mu.Lock()
	defer s.mu.Unlock()
	if m != nil && s.urls[m.ID] != "" {
		return []string{s.urls[m.ID]}
	}
	var list []string
	for _, p := range s.ports {
		host, port, err := net.SplitHostPort(p.Addr().String())
		if err != nil {
			continue // not TCP
		}
		ip := net.ParseIP(host)
		isWildcard := ip != nil && ip.IsUnspecified()
		if !self || (isWildcard && m != nil) {
			host = sock.ShortHost(m.Addrs[0].Host)
		}
		list = append(list, p.scheme()+"://"+net.JoinHostPort(host, port))
	}
	return list
}

func peerURLs(m *quorum.Member) []string {
	list := make([]string, 0, len(m.Addrs))
	for _, a := range m.Addrs {
		host := sock.ShortHost(a.Host)
		u := url.URL{Scheme: "http", Host: net.JoinHostPort(host, strconv.Itoa(a.Quorum))}
		if a.Election != a.Quorum+electionPortOffset {
			u.RawQuery = "election=" + strconv.Itoa(a.Election)
		}
		list = append(list, u.String())
	}
	slices.Sort(list)
	return list
}

// serverLine returns a member in the format of ZooKeeper's reconfig.
func serverLine(m *quorum.Member) string {
	return name(m.ID) + "=" + m.String()
}

// setPeerURLs sets a member's addresses from peer URLs. The URLs must be valid for etcd, but some
// that etcd accepts are not valid here.
func setPeerURLs(m *quorum.Member, urls []string) error {
	m.Addrs = nil
	for _, text := range urls {
		u, err := url.Parse(strings.TrimSpace(text))
		if err != nil {
			return rpctypes.ErrGRPCMemberBadURLs
		}
		port, err := strconv.ParseUint(u.Port(), 10, 16)
		if err != nil || u.Hostname() == "" {
			return rpctypes.ErrGRPCMemberBadURLs
		}
		a := quorum.PeerAddr{
			Host:     u.Hostname(),
			Quorum:   int(port),
			Election: int(port) + electionPortOffset,
		}
		if e := u.Query().Get("election"); e != "" {
			if a.Election, err = strconv.Atoi(e); err != nil {
				return rpctypes.ErrGRPCMemberBadURLs
			}
		}
		if c := u.Query().Get("client"); c != "" {
			if m.Client, err = proto.ParseHostPort(c); err != nil {
				return rpctypes.ErrGRPCMemberBadURLs
			}
		}
		m.Addrs = append(m.Addrs, a)
	}
	if m.Client == (proto.HostPort{}) {
		m.Client = proto.HostPort{Host: "0.0.0.0", Port: defaultClientPort}
	}
	// Parse the result to check that ZooKeeper accepts it.
	if _, err := quorum.ParseMember(m.ID, m.String()); err != nil {
		return rpctypes.ErrGRPCMemberBadURLs
	}
	return nil
}

// taken reports whether another member has one of the addresses of m.
func taken(config *quorum.Config, m *quorum.Member) bool {
	if config == nil {
		return false
	}
	for _, other := range config.Members {
		for _, a := range other.Addrs {
			isSame := func(b quorum.PeerAddr) bool {
				return sock.ShortHost(a.Host) == sock.ShortHost(b.Host) && a.Quorum == b.Quorum
			}
			if other.ID != m.ID && slices.ContainsFunc(m.Addrs, isSame) {
				return true
			}
		}
	}
	return false
}
