package links

import (
	"context"
	"slices"

	"go.uber.org/zap"

	"zebu/election"
	"zebu/internal/sys/sock"
	"zebu/proto"
	"zebu/quorum"
	"zebu/server/internal/env"
	"zebu/transport"
)

// OpenElectionPort starts the mesh.
func (s *Set) OpenElectionPort(ctx context.Context) error {
	s.startTimeline()
	mesh, err := transport.StartMesh(ctx, s.meshOptions())
	if err != nil {
		return sock.ListenError(err, s.serverLine())
	}
	s.mesh = mesh
	return nil
}

func (s *Set) meshOptions() transport.MeshOptions {
	q := &s.env.Config.Quorum
	handshake := q.HandshakeTimeout
	if handshake < 0 {
		handshake = s.ticks(q.SyncLimit)
	}
	return transport.MeshOptions{
		Net:              s.electionNet(),
		ID:               q.ServerID,
		Addrs:            electionAddrs(s.self),
		MultiAddress:     q.MultiAddress,
		ListenAllIPs:     q.ListenOnAllIPs,
		BindTries:        q.BindRetries,
		HandshakeTimeout: handshake,
		ConnectTimeout:   q.ConnTimeout,
		RepeatFor:        env.Duration(s.stallLimit),
		Peers:            transport.ElectionPeers(s.member.Config(), s.member.LastSeen()),
	}
}

func electionAddrs(m *quorum.Member) (addrs []proto.HostPort) {
	for _, a := range m.Addrs {
		addrs = append(addrs, proto.HostPort{Host: a.Host, Port: a.Election})
	}
	return addrs
}

// SendNotifications sends the member's votes and heartbeats.
func (s *Set) SendNotifications(notifications []election.Message) {
	s.mesh.SetLooking(s.member.State() == proto.Looking)
	for i := range notifications {
		n := &notifications[i]
		if n.Heartbeat != nil {
			h := *n.Heartbeat
			h.Ports = s.env.Ports.Own()
			s.beats.send(s.mesh, n.To, &h)
		} else {
			s.mesh.Send(n.To, &n.Notification)
		}
	}
}

// ElectionWoken returns a channel that receives when ReceiveNotifications has something to do. It
// is another channel after SetConfig.
func (s *Set) ElectionWoken() <-chan struct{} { return s.mesh.Wake() }

// ReceiveNotifications passes the events of the mesh to the member.
func (s *Set) ReceiveNotifications() {
	for _, ev := range s.mesh.Events() {
		switch ev := ev.(type) {
		case transport.Received:
			s.env.Ports.HearVote(ev.From, &ev.Notification)
			if err := s.member.HandleNotification(ev.From, &ev.Notification); err != nil {
				s.env.Log.Warn("ignoring an invalid notification",
					zap.Int64("from", int64(ev.From)), zap.Error(err))
			}
		case transport.Heartbeat:
			s.env.Ports.Hear(s.member.Config(), ev.From, ev.Heartbeat.Ports)
			s.recordHeartbeat(ev.From, ev.Heartbeat.Report)
			s.member.HandleHeartbeat(ev.From, &ev.Heartbeat)
		case transport.PeerUp:
			s.recordPort(ev.ID, true)
			s.member.PeerUp(ev.ID)
		case transport.PeerDown:
			s.env.Ports.Lose(ev.ID)
			s.recordPort(ev.ID, false)
			s.member.PeerDown(ev.ID)
		}
	}
	s.watchLinks()
}

// SetConfig updates the peers of the election for a committed configuration. It opens another port
// if the addresses of this server have changed, and fails only if it cannot.
func (s *Set) SetConfig(c *quorum.Config) error {
	s.updateMembers()
	old := s.self
	if m := c.Member(old.ID); m != nil {
		s.self = m
	}
	if slices.Equal(electionAddrs(s.self), electionAddrs(old)) {
		s.mesh.SetPeers(transport.ElectionPeers(c, s.member.LastSeen()))
		return nil
	}
	s.mesh.Close()
	if err := s.OpenElectionPort(context.Background()); err != nil {
		return err
	}
	s.inbox.wake() // the loop may be waiting for the old mesh; see Inbox
	return nil
}
