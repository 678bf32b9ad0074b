package server

import (
	"context"
	"time"

	"go.uber.org/zap"

	"zebu/auth"
	"zebu/conf"
	"zebu/internal/certs"
	"zebu/internal/history"
	"zebu/internal/sock"
	"zebu/mvcc"
	"zebu/proto"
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
func AskMembers(ctx context.Context, cfg *conf.Config, log *zap.Logger) (map[proto.ServerID]proto.Notification, error) {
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
	open := map[proto.ServerID]bool{}
	for _, p := range peers {
		if p.ID != q.ServerID {
			open[p.ID] = true
			mesh.Send(p.ID, &question)
		}
	}
	return collectAnswers(ctx, mesh, open), nil
}

// collectAnswers waits until each of the open servers has answered or refuses connections.
func collectAnswers(
	ctx context.Context, mesh *transport.Mesh, open map[proto.ServerID]bool,
) map[proto.ServerID]proto.Notification {
	answers := map[proto.ServerID]proto.Notification{}
	for len(open) > 0 {
		select {
		case <-ctx.Done():
			return answers
		case <-mesh.Wake():
		}
		for _, ev := range mesh.Events() {
			switch ev := ev.(type) {
			case transport.Received:
				answers[ev.From] = ev.Notification
				delete(open, ev.From)
			case transport.PeerDown:
				delete(open, ev.ID)
			}
		}
	}
	return answers
}
