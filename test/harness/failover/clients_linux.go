package failover

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/go-zookeeper/zk"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"zebu/lab"
)

// client is a client of either API.
type client interface {
	// create succeeds too if the key exists.
	create(key string, value []byte) error
	set(key string, value []byte) error
	get(key string) error
	// list returns the names below a key. It sees all acknowledged writes.
	list(key string) ([]string, error)
	// write and read use sharedKey, and return its version.
	write(value []byte) (int64, error)
	read(how lab.Strategy) (int64, error)
}

// connect returns a client that tries the members in the given order. A client of only one member
// connects again at once, so that it adds no delay of its own to the figures.
func (c *cluster) connect(members ...*member) client {
	if c.ZooKeeper {
		return c.connectZooKeeper(longSession, members, nil)
	}
	return connectEtcd(members)
}

type zkClient struct{ *zk.Conn }

var openACL = zk.WorldACL(zk.PermAll)

// connectZooKeeper returns a client that passes its events to onEvent, unless that is nil.
func (c *cluster) connectZooKeeper(
	session time.Duration, members []*member, onEvent zk.EventCallback,
) zkClient {
	dial := func(network, addr string, limit time.Duration) (net.Conn, error) {
		conn, err := net.DialTimeout(network, addr, limit)
		if err != nil {
			return nil, err
		}
		return &handshakeConn{conn, session / 3}, nil
	}
	conn, _, err := zk.Connect([]string{members[0].host}, session, zk.WithDialer(dial),
		zk.WithHostProvider(&hostList{members: members}), zk.WithLogger(log.New(io.Discard, "", 0)),
		zk.WithEventCallback(onEvent))
	check(err)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sessions = append(c.sessions, zkClient{conn})
	return zkClient{conn}
}

// closeSessions closes all clients of ZooKeeper's API.
func (c *cluster) closeSessions() {
	c.mu.Lock()
	defer c.mu.Unlock()
	var closing sync.WaitGroup
	for _, session := range c.sessions {
		closing.Go(session.Close)
	}
	closing.Wait()
	c.sessions = nil
}

func (c zkClient) create(key string, value []byte) error {
	if _, err := c.Create(key, value, 0, openACL); !errors.Is(err, zk.ErrNodeExists) {
		return err
	}
	return nil
}

func (c zkClient) set(key string, value []byte) error {
	_, err := c.Set(key, value, -1)
	return err
}

func (c zkClient) get(key string) error {
	_, _, err := c.Get(key)
	return err
}

func (c zkClient) list(key string) (names []string, err error) {
	if _, err = c.Sync(key); err == nil {
		names, _, err = c.Children(key)
	}
	return names, err
}

func (c zkClient) write(value []byte) (int64, error) {
	stat, err := c.Set(sharedKey, value, -1)
	if err != nil {
		return 0, err
	}
	return stat.Mzxid, nil
}

// read is always local; see [scriptClient].syncer.
func (c zkClient) read(lab.Strategy) (int64, error) {
	_, stat, err := c.Get(sharedKey)
	if err != nil {
		return 0, err
	}
	return stat.Mzxid, nil
}

// hostList is a [zk.HostProvider] with a fixed order.
type hostList struct {
	members        []*member
	next, failures int
}

func (h *hostList) Init([]string) error { return nil }
func (h *hostList) Len() int            { return len(h.members) }
func (h *hostList) Connected()          { h.failures = 0 }

// Next makes the client wait a second when it has tried all of several members.
func (h *hostList) Next() (addr string, triedAll bool) {
	n := len(h.members)
	if n == 1 && h.failures > 0 {
		time.Sleep(writeInterval)
	}
	addr = fmt.Sprint(h.members[h.next%n].host, ":", clientPort)
	triedAll = n > 1 && h.failures > 0 && h.failures%n == 0
	h.next++
	h.failures++
	return addr, triedAll
}

// handshakeConn limits the wait for the handshake as ZooKeeper's own client does. go-zookeeper
// would wait for several session timeouts.
type handshakeConn struct {
	net.Conn
	limit time.Duration // 0 after the handshake
}

func (c *handshakeConn) SetReadDeadline(t time.Time) error {
	if c.limit != 0 && !t.IsZero() {
		t, c.limit = time.Now().Add(c.limit), 0
	}
	return c.Conn.SetReadDeadline(t)
}

type etcdClient struct {
	*clientv3.Client
	timeout time.Duration // of one request
}

// etcdTimeout is the timeout of a new client.
const etcdTimeout = 5 * time.Second

func connectEtcd(members []*member, options ...grpc.DialOption) etcdClient {
	config := clientv3.Config{ // with the keepalives of Kubernetes' API server
		Logger:               zap.NewNop(),
		DialKeepAliveTime:    30 * time.Second,
		DialKeepAliveTimeout: 10 * time.Second,
		DialOptions:          options,
	}
	for _, m := range members {
		config.Endpoints = append(config.Endpoints, fmt.Sprint(m.host, ":", etcdClientPort))
	}
	if len(members) == 1 {
		pause := backoff.Config{BaseDelay: writeInterval, Multiplier: 1, MaxDelay: writeInterval}
		params := grpc.ConnectParams{Backoff: pause, MinConnectTimeout: 2 * time.Second}
		config.DialOptions = append(config.DialOptions, grpc.WithConnectParams(params))
	}
	c, err := clientv3.New(config)
	check(err)
	return etcdClient{c, etcdTimeout}
}

func (c etcdClient) do(op clientv3.Op) (clientv3.OpResponse, error) {
	ctx, cancel := context.WithTimeout(context.Background(), c.timeout)
	defer cancel()
	return c.Do(ctx, op)
}

func (c etcdClient) create(key string, value []byte) error { return c.set(key, value) }

func (c etcdClient) set(key string, value []byte) error {
	_, err := c.do(clientv3.OpPut(key, string(value)))
	return err
}

func (c etcdClient) get(key string) error {
	_, err := c.do(clientv3.OpGet(key))
	return err
}

func (c etcdClient) list(key string) (names []string, err error) {
	response, err := c.do(clientv3.OpGet(key+"/", clientv3.WithPrefix()))
	if err != nil {
		return nil, err
	}
	for _, kv := range response.Get().Kvs {
		names = append(names, strings.TrimPrefix(string(kv.Key), key+"/"))
	}
	return names, nil
}

func (c etcdClient) write(value []byte) (int64, error) {
	response, err := c.do(clientv3.OpPut(sharedKey, string(value)))
	if err != nil {
		return 0, err
	}
	return response.Put().Header.Revision, nil
}

func (c etcdClient) read(how lab.Strategy) (int64, error) {
	var options []clientv3.OpOption
	if how == lab.ReadLocal {
		options = append(options, clientv3.WithSerializable())
	}
	response, err := c.do(clientv3.OpGet(sharedKey, options...))
	if err != nil {
		return 0, err
	}
	return response.Get().Header.Revision, nil
}
