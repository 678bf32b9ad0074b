package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"zebu/proto"
	"zebu/test/harness/peers"
)

const (
	slowReaders = 500
	slowBytes   = 1_000_000
	slowPause   = 2 * time.Second
)

const readersMethod = `Peak memory of one server including its socket buffers, with an MTU of 1,500.
500 clients read the same 1 MB, and pause for 2 s midway.
`

func readersCommand() *cobra.Command {
	r := new(runner)
	cmd := r.newCommand("readers", "Measure memory while many slow clients read the same data",
		r.measureReaders)
	r.addTo(cmd)
	return cmd
}

func (r *runner) measureReaders(ctx context.Context) error {
	kinds, err := serverKinds(ctx, []string{"zebu", "apache"}, r.zebu)
	etcd, etcdErr := etcdKind(ctx)
	secure, tlsErr := newTLSSetup(r.tempDir)
	if err := errors.Join(err, etcdErr, tlsErr); err != nil {
		return err
	}
	if !inNamespace() {
		return r.runInNamespace(ctx, kinds[0].Factory.(*peers.Zebu).Binary)
	}
	var trials []runnable
	add := func(name string, opt clusterOptions, load func(*cluster, context.Context) error) row {
		systems := systemsOf(1, kinds...)
		if opt.etcdAPI {
			systems = systemsOf(1, kinds[0], etcd)
		}
		opt.lines = settings
		trials = append(trials, eachAlone(name, systems, func(ctx context.Context, in *instance) error {
			c, err := in.startCluster(ctx, opt)
			if err != nil {
				return err
			}
			return in.recordMemoryWithSockets(name, c.PIDs(), func() error { return load(c, ctx) })
		}))
		return row{name, "MB", lastOf(name)}
	}
	body := []block{
		prose(readersMethod),
		apacheTable([]row{
			add("one znode", clusterOptions{}, (*cluster).readZnodeSlowly),
			add("one znode over TLS", clusterOptions{tls: secure}, (*cluster).readZnodeSlowly),
		}),
		ratioTable(columnOf("zebu"), columnOf("etcd"), []row{
			add("one key", clusterOptions{etcdAPI: true}, readKeysSlowly(1, false)),
			add("a range of 100 keys", clusterOptions{etcdAPI: true}, readKeysSlowly(100, false)),
			add("one watch event", clusterOptions{etcdAPI: true}, readKeysSlowly(1, true)),
			add("100 watch events", clusterOptions{etcdAPI: true}, readKeysSlowly(100, true)),
		}),
	}
	return r.run(ctx, benchmark{title: "Many slow readers", trials: trials, body: body})
}

// pausingConn pauses once, after the first few kilobytes.
type pausingConn struct {
	net.Conn
	received int
}

func (c *pausingConn) Read(b []byte) (int, error) {
	const after = 8 << 10
	n, err := c.Conn.Read(b)
	if c.received < after && c.received+n >= after {
		time.Sleep(slowPause)
	}
	c.received += n
	return n, err
}

func (c *cluster) readZnodeSlowly(ctx context.Context) error {
	dialAll, addrs := dialPool, c.Addrs()
	if c.options.tls != nil {
		dialAll, addrs = c.options.tls.dialPool, c.secureAddrs
	}
	p, err := dialAll(ctx, addrs, slowReaders)
	if err != nil {
		return err
	}
	defer p.close()
	if err := p.conns[0].do(proto.OpCreate, newNode(root, make([]byte, slowBytes))); err != nil {
		return err
	}
	return p.each(-1, func(_ int, c *conn) error {
		c.nc = &pausingConn{Conn: c.nc}
		return c.do(proto.OpGetData, &proto.PathWatchRequest{Path: root})
	})
}

// readKeysSlowly returns a load that puts keys, which the clients watch or read afterwards.
func readKeysSlowly(keys int, watch bool) func(*cluster, context.Context) error {
	dialer := grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
		nc, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		return &pausingConn{Conn: nc}, err
	})
	return func(c *cluster, ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
		defer cancel()
		config := clientv3.Config{Endpoints: []string{c.Members[0].EtcdAddr()}, Logger: zap.NewNop()}
		config.DialOptions = []grpc.DialOption{dialer}
		var readers errgroup.Group
		var writer *clientv3.Client
		written := make(chan struct{})
		for range slowReaders {
			client, err := clientv3.New(config)
			if err != nil {
				return err
			}
			defer client.Close()
			writer = client
			readers.Go(newKeyReader(ctx, client, keys, watch, written))
		}
		var puts []clientv3.Op
		for i := range keys {
			puts = append(puts, clientv3.OpPut(rangeKey(i), strings.Repeat("v", slowBytes/keys)))
		}
		_, err := writer.Txn(ctx).Then(puts...).Commit()
		close(written)
		return errors.Join(err, readers.Wait())
	}
}

// newKeyReader returns a function that receives the keys after they have been written.
func newKeyReader(
	ctx context.Context, c *clientv3.Client, keys int, watch bool, written <-chan struct{},
) func() error {
	expect := func(n int) error {
		if n != keys {
			return fmt.Errorf("%d keys, expected %d", n, keys)
		}
		return nil
	}
	if watch {
		events := c.Watch(ctx, "/", clientv3.WithPrefix())
		return func() error { return expect(len((<-events).Events)) }
	}
	return func() error {
		<-written
		resp, err := c.Get(ctx, "/", clientv3.WithPrefix())
		if err != nil {
			return err
		}
		return expect(len(resp.Kvs))
	}
}
