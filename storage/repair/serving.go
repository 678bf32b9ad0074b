package repair

import (
	"context"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/proto"
	"zebu/quorum"
	"zebu/quorum/recovery"
)

// FindByElection asks the other members of a zoo.cfg for their leader. Its server must be stopped.
func FindByElection(ctx context.Context, cfg *conf.Config) (recovery.Ensemble, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	notifications, err := askMembers(ctx, cfg, zap.NewNop())
	return servingEnsemble(notifications), err
}

// servingEnsemble returns the ensemble of the leader with the latest epoch.
func servingEnsemble(notifications map[proto.ServerID]proto.Notification) (e recovery.Ensemble) {
	var leader proto.Notification
	for id, n := range notifications {
		// A leader that is only elected does not serve yet. ZooKeeper's do not say that.
		serves := n.State == proto.Leading && n.Leader == id && (n.History.Serving || !n.History.Exists)
		config, err := quorum.ParseConfig(n.Config)
		if serves && err == nil && (e.Config == nil || n.PeerEpoch > leader.PeerEpoch) {
			e.Config, leader = config, n
		}
	}
	for id, n := range notifications {
		if e.Config != nil && n.State != proto.Looking && n.Leader == leader.Leader {
			e.Serving.Add(id)
		}
	}
	return e
}
