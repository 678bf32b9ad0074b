package etcdmember

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"zebu/internal/etcd/peerport"
	"zebu/quorum"
)

// askTimeout is how long a member without data waits for the answers of the others.
const askTimeout = 5 * time.Second

// join asks the other members of c whether the cluster has had a leader. If so, it updates c. It
// also asks with --initial-cluster-state=new, because a member that has lost its disk usually
// starts with its original flags.
func (m *Member) join(ctx context.Context, c *cluster) (joined bool, err error) {
	own := c.config.Member(c.self).Addrs
	answers, failures := m.ask(ctx, m.findOthers(ctx, c))
	for _, answer := range answers {
		config, err := quorum.ParseConfig(answer.Config)
		if err != nil {
			return false, fmt.Errorf("members of the cluster: %w", err)
		}
		// The first leader gives the configuration a version.
		if config.Version > c.config.Version && (m.flags.Existing || answer.ID == c.id) {
			c.id, c.config, joined = answer.ID, config, true
		}
	}
	if !joined && m.flags.Existing {
		return false, errors.Join(errors.New("--initial-cluster-state is existing, but no "+
			"other member of --initial-cluster reports a running cluster"), failures)
	}
	for _, member := range c.config.Members {
		if slices.Contains(own, member.Addrs[0]) {
			c.self = member.ID
			return joined, ctx.Err()
		}
	}
	return false, fmt.Errorf("the cluster has no member with the peer URL %s: "+
		"run 'etcdctl member add' first",
		m.flags.InitialCluster[m.flags.Name])
}

// findOthers returns the addresses of the other members of c. If c has no others, the cluster may
// have grown since; then one of its members connects to this one.
func (m *Member) findOthers(ctx context.Context, c *cluster) (others []quorum.PeerAddr) {
	for addr, name := range c.names {
		if name != m.flags.Name {
			others = append(others, addr)
		}
	}
	if others != nil {
		return others
	}
	caller, called := m.awaitCaller(ctx, c)
	if !called {
		return nil
	}
	m.log.Warn("the cluster exists already and has more members, so this member joins it. To "+
		"found a new one, empty the data directory and change --initial-cluster-token",
		zap.String("peerURL", m.peerURL(caller)))
	return []quorum.PeerAddr{caller}
}

// ask asks members for the descriptions of their clusters.
func (m *Member) ask(
	ctx context.Context, members []quorum.PeerAddr,
) (answers map[quorum.PeerAddr]peerport.Cluster, failures error) {
	answers = map[quorum.PeerAddr]peerport.Cluster{}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, addr := range members {
		asking.Go(func() {
			answer, err := peerport.AskCluster(ctx, m.tls, addr)
			mu.Lock()
			defer mu.Unlock()
			failures = errors.Join(failures, err)
			if err == nil {
				answers[addr] = answer
			}
		})
	}
	asking.Wait()
	return answers, failures
}
