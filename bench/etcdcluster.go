package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"zebu/test/harness/peers"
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

// etcdCluster is a cluster with the etcd API, and the clients' connections to it.
type etcdCluster struct {
	*cluster
	conns   []*clientv3.Client // spread over the members
	leader  *clientv3.Client
	next    counter // numbers of the keys to put
	lease   clientv3.LeaseID
	watched int // number of keys that have been watched
}

// startEtcdCluster starts the servers and connects to them.
func startEtcdCluster(ctx context.Context, in *instance) (*etcdCluster, error) {
	c, err := in.startCluster(ctx, clusterOptions{lines: settings, etcdAPI: true, profiled: true})
	if err != nil {
		return nil, err
	}
	ec := &etcdCluster{cluster: c}
	return ec, ec.connect(ctx)
}

// dialEtcd connects to one server.
func dialEtcd(addr string) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{
		Endpoints:   []string{addr},
		DialTimeout: etcdTimeout,
		Logger:      zap.NewNop(),
	})
}

// awaitEtcd waits until all members answer a linearizable read.
func awaitEtcd(ctx context.Context, members []*peers.Member) error {
	for _, m := range members {
		if err := awaitEtcdMember(ctx, m); err != nil {
			return fmt.Errorf("%w; end of its log:\n%s", err, m.Server.LogTail(20))
		}
	}
	return nil
}

func awaitEtcdMember(ctx context.Context, m *peers.Member) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	poll := time.NewTicker(2 * time.Millisecond)
	defer poll.Stop()
	for {
		err := askEtcd(ctx, m.EtcdAddr())
		if err == nil {
			return nil
		}
		select {
		case <-m.Server.Done():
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
		c, err := dialEtcd(ec.Members[i%len(ec.Members)].EtcdAddr())
		if err != nil {
			return err
		}
		ec.onStop(func() { c.Close() })
		ec.conns = append(ec.conns, c)
	}
	for i, m := range ec.Members {
		status, err := ec.conns[i].Status(ctx, m.EtcdAddr())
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
