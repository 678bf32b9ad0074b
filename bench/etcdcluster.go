package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"zebu/internal/dev/peers"
)

const (
	etcdConnections = 10
	etcdClients     = 100
	keySize         = 8
	valueSize       = 256
	keySpace        = 100_000 // number of keys for puts

	etcdTimeout  = 20 * time.Second // for one request
	startTimeout = 60 * time.Second
)

// etcdServer is a running server with the etcd API.
type etcdServer struct {
	*peers.Server
	addr  string // the host and port of the etcd API
	admin string // the address of the profiling endpoints; "" for none
}

// etcdCluster is a running server or ensemble, with the clients' connections to it.
type etcdCluster struct {
	*peers.Cluster
	id      clusterSpec
	servers []*etcdServer
	conns   []*clientv3.Client // spread over the members
	leader  *clientv3.Client
	next    *counter // numbers of the keys to put
	lease   clientv3.LeaseID
	watched int // number of keys that have been watched
}

// startCluster starts the servers and waits until they answer.
func (b *etcdBench) startCluster(
	ctx context.Context, id clusterSpec, pprof bool,
) (t *etcdCluster, err error) {
	dir, err := os.MkdirTemp(b.dir, fmt.Sprintf("%s-%d-", id.system, id.members))
	t = &etcdCluster{Cluster: newCluster(dir, settings...), id: id, next: new(counter)}
	if err != nil {
		return t, err
	}
	defer func() {
		if err != nil {
			t.close()
		}
	}()
	if err := b.addMembers(t.Cluster, id); err != nil {
		return t, err
	}
	for _, m := range t.Members {
		s := &etcdServer{addr: m.EtcdAddr()}
		if pprof && id.system == "zebu" {
			if s.admin, m.Lines, err = adminPort(); err != nil {
				return t, err
			}
			m.Properties = []string{pprofProperty}
		}
		if err := t.LaunchMember(m); err != nil {
			return t, err
		}
		s.Server = m.Server
		t.servers = append(t.servers, s)
	}
	return t, awaitEtcd(ctx, t.servers)
}

func (b *etcdBench) addMembers(c *peers.Cluster, id clusterSpec) error {
	if id.system != "zebu" {
		return addEtcdMembers(c, b.etcd, id.members)
	}
	c.Standalone = id.members == 1
	if err := c.AddMembers(b.zebu, id.members); err != nil {
		return err
	}
	return addEtcdPorts(c)
}

// dialEtcd connects to one server.
func dialEtcd(addr string) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{
		Endpoints:   []string{addr},
		DialTimeout: etcdTimeout,
		Logger:      zap.NewNop(),
	})
}

// awaitEtcd waits until all servers answer a linearizable read.
func awaitEtcd(ctx context.Context, servers []*etcdServer) error {
	for _, s := range servers {
		if err := s.await(ctx); err != nil {
			return fmt.Errorf("%w; end of its log:\n%s", err, s.LogTail(20))
		}
	}
	return nil
}

// await waits until the server answers a linearizable read.
func (s *etcdServer) await(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	poll := time.NewTicker(2 * time.Millisecond)
	defer poll.Stop()
	for {
		err := askEtcd(ctx, s.addr)
		if err == nil {
			return nil
		}
		select {
		case <-s.Done():
			return errors.New("the server exited before it served clients")
		case <-ctx.Done():
			return errors.Join(ctx.Err(), err)
		case <-poll.C:
		}
	}
}

// askEtcd sends a linearizable read on a new connection. It first checks that the server accepts
// connections, because etcd's client waits a second after a refused one.
func askEtcd(ctx context.Context, addr string) error {
	nc, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	nc.Close()
	c, err := dialEtcd(addr)
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_, err = c.Get(ctx, "nothing")
	return err
}

// connect opens the connections for the loads.
func (ec *etcdCluster) connect(ctx context.Context) error {
	for i := range etcdConnections {
		c, err := dialEtcd(ec.servers[i%len(ec.servers)].addr)
		if err != nil {
			return err
		}
		ec.conns = append(ec.conns, c)
	}
	for i, s := range ec.servers {
		status, err := ec.conns[i].Status(ctx, s.addr)
		if err != nil {
			return err
		}
		if status.Leader == status.Header.MemberId {
			ec.leader = ec.conns[i]
		}
	}
	if ec.leader == nil {
		return errors.New("there is no leader")
	}
	return nil
}

func (ec *etcdCluster) disconnect() {
	for _, c := range ec.conns {
		c.Close()
	}
	ec.conns = nil
}

func (ec *etcdCluster) close() {
	ec.disconnect()
	ec.KillAll()
}
