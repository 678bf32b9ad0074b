package server

import (
	"context"
	"time"

	"go.uber.org/zap"

	"zebu/auth"
	"zebu/conf"
	"zebu/internal/data/history"
	"zebu/internal/security/certs"
	"zebu/internal/sys/sleep"
	"zebu/internal/sys/sock"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/quorum"
	"zebu/storage"
	"zebu/transport"
)

// StorageOptions returns the options with which a server opens the directories of cfg.
func StorageOptions(cfg *conf.Config, log *zap.Logger) storage.Options {
	return storageOptions(cfg, log)
}

// NewHistory returns the history in store as the server of cfg reads it.
func NewHistory(cfg *conf.Config, store *storage.Store, log *zap.Logger) (*history.History, error) {
	h := newHistory(cfg, store, log)
	if !cfg.Etcd.Addr.IsSet() {
		return h, nil
	}
	users, err := auth.New(auth.Options{})
	if err != nil {
		return nil, err
	}
	opt := mvcc.Options{Quota: cfg.Etcd.Quota, Authority: users.Authority}
	h.Keys = history.BadgerKeys(cfg.DataDir, opt, log)
	return h, nil
}

// AskMembers returns the notifications of the other members that answer before ctx ends. It uses
// the election port of cfg, whose server must be stopped, and casts no vote.
func AskMembers(
	ctx context.Context, cfg *conf.Config, log *zap.Logger,
) (map[proto.ServerID]proto.Notification, error) {
	q := &cfg.Quorum
	security := &linkSecurity{}
	security.members.Set(&q.Config, q.LastSeen)
	if err := security.loadTLS(cfg, log, &certs.Links{}); err != nil {
		return nil, err
	}
	if err := security.loadAuth(cfg, log); err != nil {
		return nil, err
	}
	defer security.close()
	peers := transport.ElectionPeers(&q.Config, q.LastSeen)
	const timeout = 5 * time.Second
	mesh, err := transport.StartMesh(ctx, transport.MeshOptions{
		Net:              transport.Net{TLS: security.tls, Auth: security.auth, Log: log},
		ID:               q.ServerID,
		Addrs:            electionAddrs(q.Config.Member(q.ServerID)),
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
