package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"zebu/internal/dev/freeport"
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
	id      clusterSpec
	dir     string
	servers []*etcdServer
	conns   []*clientv3.Client // spread over the members
	leader  *clientv3.Client
	next    *counter // numbers of the keys to put
	lease   clientv3.LeaseID
	watched int // number of keys that have been watched
}

// etcdFactory runs etcd with the given flags. It ignores zoo.cfg.
type etcdFactory struct {
	program string
	args    []string
}

func (e *etcdFactory) Name() string { return "etcd" }

func (e *etcdFactory) Command(string, []string) *exec.Cmd {
	return exec.Command(e.program, e.args...)
}

// memberPorts are the ports of one member on 127.0.0.1.
type memberPorts struct{ client, peer, election, admin int }

func freeMemberPorts(n int) ([]memberPorts, error) {
	ports := make([]memberPorts, n)
	for i := range ports {
		s := &ports[i]
		for _, port := range []*int{&s.client, &s.peer, &s.election, &s.admin} {
			var err error
			if *port, err = freeport.Next(); err != nil {
				return nil, err
			}
		}
	}
	return ports, nil
}

// startCluster starts the servers and waits until they answer.
func (b *etcdBench) startCluster(
	ctx context.Context, id clusterSpec, pprof bool,
) (t *etcdCluster, err error) {
	t = &etcdCluster{id: id, next: new(counter)}
	defer func() {
		if err != nil {
			t.close()
		}
	}()
	if t.dir, err = os.MkdirTemp(b.dir, fmt.Sprintf("%s-%d-", id.system, id.members)); err != nil {
		return t, err
	}
	ports, err := freeMemberPorts(id.members)
	if err != nil {
		return t, err
	}
	for i := range ports {
		s := &etcdServer{addr: fmt.Sprintf("127.0.0.1:%d", ports[i].client)}
		cfg := peers.Config{Dir: filepath.Join(t.dir, fmt.Sprint(i+1))}
		data := filepath.Join(cfg.Dir, "data")
		var factory peers.Factory = b.zebu
		if id.system == "zebu" {
			if err := os.MkdirAll(data, 0o755); err != nil {
				return t, err
			}
			cfg.Extra = zebuLines(ports, i)
			if id.members > 1 {
				if err := writeMyID(data, i+1); err != nil {
					return t, err
				}
			}
			if pprof {
				s.admin = fmt.Sprintf("127.0.0.1:%d", ports[i].admin)
				cfg.Extra = append(cfg.Extra, "admin.enableServer=true",
					"admin.serverAddress=127.0.0.1",
					fmt.Sprintf("admin.serverPort=%d", ports[i].admin))
				cfg.Properties = []string{"zebu.pprof=true"}
			}
		} else {
			factory = &etcdFactory{b.etcd, etcdArgs(ports, i, data)}
		}
		if s.Server, err = peers.Launch(factory, cfg); err != nil {
			return t, err
		}
		t.servers = append(t.servers, s)
	}
	return t, t.await(ctx)
}

// zebuLines returns the lines that are added to member i's default configuration.
func zebuLines(ports []memberPorts, i int) []string {
	lines := append(slices.Clone(settings), fmt.Sprintf("etcd.clientPort=%d", ports[i].client),
		"etcd.clientPortAddress=127.0.0.1")
	if len(ports) > 1 {
		for j, s := range ports {
			lines = append(lines, fmt.Sprintf("server.%d=127.0.0.1:%d:%d", j+1, s.peer, s.election))
		}
		lines = append(lines, "initLimit=10", "syncLimit=5")
	}
	return lines
}

// etcdArgs returns the flags of member i. They set only addresses, the data directory and the log
// level.
func etcdArgs(ports []memberPorts, i int, dir string) []string {
	var cluster []string
	for j, s := range ports {
		cluster = append(cluster, fmt.Sprintf("m%d=http://127.0.0.1:%d", j+1, s.peer))
	}
	client := fmt.Sprintf("http://127.0.0.1:%d", ports[i].client)
	peer := fmt.Sprintf("http://127.0.0.1:%d", ports[i].peer)
	return []string{
		fmt.Sprintf("--name=m%d", i+1), "--data-dir=" + dir, "--log-level=warn",
		"--listen-client-urls=" + client, "--advertise-client-urls=" + client,
		"--listen-peer-urls=" + peer, "--initial-advertise-peer-urls=" + peer,
		"--initial-cluster=" + strings.Join(cluster, ","),
	}
}

// dialEtcd connects to one server.
func dialEtcd(addr string) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{
		Endpoints:   []string{addr},
		DialTimeout: etcdTimeout,
		Logger:      zap.NewNop(),
	})
}

// await waits until all servers answer a linearizable read.
func (ec *etcdCluster) await(ctx context.Context) error {
	for _, s := range ec.servers {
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

func (ec *etcdCluster) pids() []int {
	var pids []int
	for _, s := range ec.servers {
		pids = append(pids, s.PID())
	}
	return pids
}

func (ec *etcdCluster) disconnect() {
	for _, c := range ec.conns {
		c.Close()
	}
	ec.conns = nil
}

func (ec *etcdCluster) close() {
	ec.disconnect()
	for _, s := range ec.servers {
		s.Kill()
	}
}
