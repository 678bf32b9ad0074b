package repair

import (
	"context"
	"time"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/conf/linksecurity"
	"zebu/internal/security/certs"
	"zebu/internal/sys/sleep"
	"zebu/internal/sys/sock"
	"zebu/proto"
	"zebu/quorum"
	"zebu/transport"
)

// askMembers returns the notifications of the other members that answer before ctx ends. It uses
// the election port of cfg, whose server must be stopped, and casts no vote.
func askMembers(
	ctx context.Context, cfg *conf.Config, log *zap.Logger,
) (map[proto.ServerID]proto.Notification, error) {
	q := &cfg.Quorum
	security, err := linksecurity.Load(cfg, log, &certs.Links{})
	if err != nil {
		return nil, err
	}
	defer security.Close()
	security.Members.Set(&q.Config, q.LastSeen)
	var addrs []proto.HostPort
	for _, a := range q.Config.Member(q.ServerID).Addrs {
		addrs = append(addrs, proto.HostPort{Host: a.Host, Port: a.Election})
	}
	peers := transport.ElectionPeers(&q.Config, q.LastSeen)
	const timeout = 5 * time.Second
	mesh, err := transport.StartMesh(ctx, transport.MeshOptions{
		Net:              transport.Net{TLS: security.TLS, Auth: security.Auth, Log: log},
		ID:               q.ServerID,
		Addrs:            addrs,
		MultiAddress:     q.MultiAddress,
		ListenAllIPs:     q.ListenOnAllIPs,
		BindTries:        1,
		HandshakeTimeout: timeout,
		ConnectTimeout:   timeout,
		Peers:            peers,
	})
	if err != nil {
		return nil, sock.ListenError(err, "the line of this server")
	}
	defer mesh.Close()
	config := q.Config
	config.Version = 0 // no server adopts it
	question := proto.Notification{
		Leader: q.ServerID,
		Zxid:   -1,
		Config: config.String(),
	}
	var others quorum.Set
	for _, p := range peers {
		others.Add(p.ID)
	}
	others.Remove(q.ServerID)
	return collectAnswers(ctx, mesh, others, &question), nil
}

// collectAnswers returns the last notification of each server. The first one may be out of date,
// because a mesh repeats its last message on a new connection. So collectAnswers asks again for a
// while after each server has answered or refuses connections.
func collectAnswers(
	ctx context.Context, mesh *transport.Mesh, servers quorum.Set, question *proto.Notification,
) map[proto.ServerID]proto.Notification {
	const interval, extraRounds = 200 * time.Millisecond, 5
	answers, silent := map[proto.ServerID]proto.Notification{}, servers.Clone()
	for rounds := 0; rounds < extraRounds && ctx.Err() == nil; {
		for _, id := range servers.IDs() {
			mesh.Send(id, question)
		}
		sleep.For(ctx, interval)
		for _, ev := range mesh.Events() {
			switch ev := ev.(type) {
			case transport.Received:
				answers[ev.From] = ev.Notification
				silent.Remove(ev.From)
			case transport.PeerDown:
				silent.Remove(ev.ID)
			}
		}
		switch {
		case silent.Len() > 0:
		case len(answers) == 0:
			return nil
		default:
			rounds++
		}
	}
	return answers
}
