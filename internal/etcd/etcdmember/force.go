package etcdmember

import (
	"context"
	"fmt"

	"go.uber.org/zap"

	"zebu/internal/data/survivor"
	"zebu/proto"
	"zebu/quorum"
)

// applyForce carries out --force-new-cluster. The flag acts once: if it is left in place, a later
// start must not split the cluster that has grown again.
func (m *Member) applyForce(ctx context.Context) error {
	force := m.flags.ForceNewCluster
	if force == m.state.Forced {
		if force && len(m.Config.Quorum.Config.Members) > 1 {
			m.log.Warn("--force-new-cluster has no effect, because it acts only once on a data " +
				"directory. Remove it. To remove the other members again, start once without it")
		}
		return nil
	}
	if force {
		if err := m.removeOthers(ctx); err != nil {
			return fmt.Errorf("--force-new-cluster: %w", err)
		}
	}
	m.state.Forced = force
	return m.save()
}

func (m *Member) removeOthers(ctx context.Context) error {
	if m.othersServe(ctx) {
		return fmt.Errorf("the other members still run the cluster: start without the flag, or "+
			"stop them first if you want only the data in %s", m.path(""))
	}
	report, err := survivor.Recover(ctx, m.Config, survivor.Options{KeepLeases: true, Log: m.log})
	if err != nil || report.Unchanged {
		return err
	}
	m.log.Warn(forcedMessage, zap.Stringer("lastZxid", report.Zxid),
		zap.Int64("lastRevision", report.Revision), zap.Int64("newRevision", report.NewRevision),
		zap.Strings("oldFiles", report.OldFiles))
	return m.loadConfig()
}

// othersServe reports whether other members of this cluster have a leader. Earlier versions do not
// say that, so a quorum of them counts as having one.
func (m *Member) othersServe(ctx context.Context) bool {
	q := &m.Config.Quorum
	var addrs []quorum.PeerAddr
	ids := map[quorum.PeerAddr]proto.ServerID{}
	for _, other := range q.Config.Members {
		if other.ID != q.ServerID {
			addrs, ids[other.Addrs[0]] = append(addrs, other.Addrs[0]), other.ID
		}
	}
	answers, _ := m.ask(ctx, addrs)
	var unknown quorum.Set
	for addr, answer := range answers {
		switch {
		case answer.ID != m.state.ClusterID:
		case answer.HasLeader == nil:
			unknown.Add(ids[addr])
		case *answer.HasLeader:
			return true
		}
	}
	return q.Config.Verifier().HasQuorum(unknown)
}
