package etcdmember

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"zebu/proto"
	"zebu/quorum"
	"zebu/transport/peerport"
)

// askTimeout is how long a member without data waits for the answers of the others.
const askTimeout = 5 * time.Second

// join asks the other members of c whether the cluster has had a leader. If so, it updates c. It
// also asks with --initial-cluster-state=new, because a member that has lost its disk usually
// starts with its original flags.
func (m *Member) join(ctx context.Context, c *cluster) (joined bool, err error) {
	own := c.config.Member(c.self).Addrs
	answers, failures := m.ask(ctx, m.findOthers(ctx, c))
	if !m.flags.Existing {
		maps.DeleteFunc(answers,
			func(_ quorum.PeerAddr, answer peerport.Cluster) bool { return answer.ID != c.id })
	}
	running, err := newestCluster(answers)
	switch {
	case err != nil:
		return false, err
	case running != nil:
		c.id, c.config = running.id, running.config
	case m.flags.Existing:
		return false, errors.Join(errors.New("--initial-cluster-state is existing, but no "+
			"other member of --initial-cluster reports a running cluster"), failures)
	}
	err = c.findSelf(own, m.flags.InitialCluster[m.flags.Name].String())
	return running != nil, cmp.Or(err, ctx.Err())
}

// newestCluster returns the cluster with the newest configuration, or nil if none has had a leader.
func newestCluster(answers map[quorum.PeerAddr]peerport.Cluster) (newest *cluster, _ error) {
	var version proto.Zxid // the first leader gives the configuration one
	for _, answer := range answers {
		config, err := quorum.ParseConfig(answer.Config)
		if err != nil {
			return nil, fmt.Errorf("members of the cluster: %w", err)
		}
		if config.Version > version {
			newest, version = &cluster{id: answer.ID, config: config}, config.Version
		}
	}
	return newest, nil
}

// findSelf sets the id of the member with these addresses. urls has them as text.
func (c *cluster) findSelf(own []quorum.PeerAddr, urls string) error {
	for _, member := range c.config.Members {
		if slices.Contains(own, member.Addrs[0]) {
			c.self = member.ID
			return nil
		}
	}
	return fmt.Errorf("the cluster has no member with the peer URL %s: "+
		"run 'etcdctl member add' first", urls)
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
	m.log.Warn("the cluster already exists and has more members, so this member joins it. To "+
		"bootstrap a new one, wipe the data directory and change --initial-cluster-token",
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
