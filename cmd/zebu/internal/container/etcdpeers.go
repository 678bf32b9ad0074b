package container

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"go.uber.org/zap"

	"zebu/conf/etcdflags"
	"zebu/internal/security/etcdtls"
	"zebu/internal/sys/sock"
	"zebu/proto"
	"zebu/quorum"
	"zebu/transport/peerport"
)

// surveyTimeout is how long a pod waits for the answers of the others.
const surveyTimeout = 5 * time.Second

// etcdPeers asks the other members of --initial-cluster at their peer URLs. That needs no password,
// and works before they open their client ports.
type etcdPeers struct {
	tls    *peerport.TLS
	own    []quorum.PeerAddr
	others map[string]quorum.PeerAddr // by name
}

func newEtcdPeers(f *etcdflags.Flags) (p *etcdPeers, err error) {
	p = &etcdPeers{others: map[string]quorum.PeerAddr{}}
	if f.PeerTLS != nil {
		if p.tls, err = loadPeerTLS(f); err != nil {
			return nil, err
		}
	}
	for name, urls := range f.InitialCluster {
		switch addrs, err := peerport.Addrs(urls, p.tls.Scheme()); {
		case err != nil:
			return nil, fmt.Errorf("ETCD_INITIAL_CLUSTER: %w", err)
		case name == f.Name:
			p.own = addrs
		default:
			p.others[name] = addrs[0]
		}
	}
	return p, nil
}

// loadPeerTLS loads the peer certificates, and writes nothing to the volume.
func loadPeerTLS(f *etcdflags.Flags) (*peerport.TLS, error) {
	o := *f.PeerTLS
	if o.SelfSigned {
		dir, err := os.MkdirTemp("", "zebu")
		if err != nil {
			return nil, err
		}
		defer func() { _ = os.RemoveAll(dir) }()
		if o.CertFile, o.KeyFile, err = etcdtls.SelfSigned(dir, f.AdvertisePeer, 1); err != nil {
			return nil, err
		}
	}
	return peerport.NewTLS(o, zap.NewNop())
}

// survey is what the other members have answered.
type survey struct {
	answered   map[string]bool // the names of those that run zebu
	hasEtcd    bool
	reachesAny bool // the host of a member has answered, if only that its port is closed
	failures   error

	// config is the newest configuration, or nil if no member has had a leader.
	config    *quorum.Config
	clusterID uint64
	source    quorum.PeerAddr // the member that has sent config
}

func (p *etcdPeers) survey(ctx context.Context) *survey {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	names := slices.Sorted(maps.Keys(p.others))
	answers, failures := make([]peerport.Cluster, len(names)), make([]error, len(names))
	var asking sync.WaitGroup
	for i, name := range names {
		asking.Go(func() { answers[i], failures[i] = peerport.AskCluster(ctx, p.tls, p.others[name]) })
	}
	asking.Wait()
	s := &survey{answered: map[string]bool{}}
	var version proto.Zxid // the first leader gives the configuration one
	for i, name := range names {
		s.reachesAny = s.reachesAny || !isUnreachable(failures[i])
		var config *quorum.Config
		if failures[i] == nil {
			config, failures[i] = quorum.ParseConfig(answers[i].Config)
		}
		if err := failures[i]; err != nil {
			s.hasEtcd = s.hasEtcd || errors.Is(err, peerport.ErrNotZebu)
			continue
		}
		s.answered[name] = true
		if config.Version > version {
			version = config.Version
			s.config, s.clusterID, s.source = config, answers[i].ID, p.others[name]
		}
	}
	s.failures = errors.Join(failures...)
	return s
}

func isUnreachable(err error) bool {
	var lookup *net.DNSError
	var operation *net.OpError
	if errors.As(err, &operation) && operation.Op == "dial" {
		return !sock.Is(err, syscall.ECONNREFUSED)
	}
	return errors.As(err, &lookup) || errors.Is(err, context.DeadlineExceeded)
}

// isListed reports whether a configuration has this pod's member.
func (p *etcdPeers) isListed(c *quorum.Config) bool {
	return slices.ContainsFunc(c.Members, func(m quorum.Member) bool {
		return slices.Contains(p.own, m.Addrs[0])
	})
}

// clientURLs returns those of the cluster that a survey has found.
func (p *etcdPeers) clientURLs(ctx context.Context, s *survey) []string {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	byMember, _ := peerport.AskClientURLs(ctx, p.tls, s.source) // the caller tries again
	urls := slices.Concat(slices.Collect(maps.Values(byMember))...)
	slices.Sort(urls)
	return slices.Compact(urls)
}
