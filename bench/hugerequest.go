package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"zebu/proto"
)

// hugeRequest is a small request that changes very many keys or nodes.
type hugeRequest struct {
	name  string
	title string
	// prepare creates n keys or nodes, and returns the function that sends the request.
	prepare func(ctx context.Context, h *hugeRun) (send func() error, err error)
}

var hugeRequests = []hugeRequest{
	{"delete", "delete of a range", prepareDelete()},
	{"previous", "the same, with the previous values", prepareDelete(clientv3.WithPrevKV())},
	{"watched", "the same, but a watch asks for these", prepareWatchedDelete},
	{"revoke", "revocation of a lease", prepareRevoke},
	{"close", "end of a session with ephemeral nodes", prepareClose},
}

const hugePrefix = "/registry/events/default/"

// hugeRun is an ensemble for one huge request.
type hugeRun struct {
	*cluster
	n       int
	session time.Duration // of the quiet clients
	etcd    *clientv3.Client
}

type hugeRequestBench struct {
	runner
	n       int
	session time.Duration
}

func hugeRequestCommand() *cobra.Command {
	b := new(hugeRequestBench)
	cmd := b.newCommand("hugerequest",
		"Measure what other clients see of a request that deletes a million keys", b.measure)
	b.addTo(cmd)
	cmd.Flags().StringSliceVar(&b.only, "only", nil,
		"requests to send: delete previous watched revoke close (default all)")
	cmd.Flags().IntVar(&b.n, "keys", 1_000_000, "number of keys or nodes that a request deletes")
	cmd.Flags().DurationVar(&b.session, "session", 20*time.Second,
		"session timeout of the other clients; a follower keeps them for a quarter of it")
	return cmd
}

const hugeRequestMethod = `Each row is a new ensemble of three zebu servers with a zoo.cfg. One request deletes %s keys
or nodes. Each member has a ZooKeeper client with a session of %v, which starts a read or a write
every %v, until %v after the answer.

| Request | Answered after (s) | Others' longest wait (s) | Failed | Connections lost | Elections |
|---|---:|---:|---:|---:|---:|
`

// hugeAftermath covers the time in which the servers store the deletions.
const hugeAftermath = 10 * time.Second

func (b *hugeRequestBench) measure(ctx context.Context) error {
	zebu, err := newKind(ctx, "zebu", b.zebu)
	if err != nil {
		return err
	}
	var table strings.Builder
	var trials []runnable
	for _, r := range hugeRequests {
		if b.wants(r.name) {
			run := func(ctx context.Context, in *instance) error {
				return b.send(ctx, in, r, &table)
			}
			trials = append(trials, eachAlone(r.name, systemsOf(ensembleSize, zebu), run))
		}
	}
	return b.run(ctx, benchmark{
		title:  "One huge request",
		trials: trials,
		body: []block{
			prose(hugeRequestMethod, formatCount(b.n), b.session, quietInterval, hugeAftermath),
			written(&table),
		},
	})
}

// send sends a request to a new ensemble, and writes its row.
func (b *hugeRequestBench) send(
	ctx context.Context, in *instance, r hugeRequest, table io.Writer,
) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	h := &hugeRun{n: b.n, session: b.session}
	if h.cluster, err = in.startCluster(ctx, clusterOptions{etcdAPI: true}); err != nil {
		return err
	}
	if h.etcd, err = dialEtcd(h.Members[0].EtcdAddr()); err != nil {
		return err
	}
	defer h.etcd.Close()
	send, err := r.prepare(ctx, h)
	if err != nil {
		return err
	}
	o, err := h.observe(ctx, send)
	if err != nil || o.failed+o.lost+o.elections > 0 {
		h.printLogs()
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(io.MultiWriter(table, b.progress), "| %s | %s | %s | %d | %d | %d |\n",
		r.title, o.answer, number(o.longest.Seconds()), o.failed, o.lost, o.elections)
	return nil
}

// hugeOutcome is what a huge request has caused.
type hugeOutcome struct {
	answer                  string // the seconds until the answer, or the error
	longest                 time.Duration
	failed, lost, elections int
}

// observe sends the request while each member has a quiet client.
func (h *hugeRun) observe(ctx context.Context, send func() error) (o hugeOutcome, err error) {
	var clients []*quietClient
	for i, addr := range h.Addrs() {
		c, err := dialQuietZooKeeperAt(addr, fmt.Sprint(quietPath, i), h.session)
		if err != nil {
			return o, err
		}
		defer c.close()
		clients = append(clients, c)
	}
	before, err := h.elections(ctx)
	if err != nil {
		return o, err
	}
	until, stop := context.WithCancel(ctx)
	defer stop()
	results := make([]quietResult, len(clients))
	var running sync.WaitGroup
	for i, c := range clients {
		running.Go(func() { results[i] = measureQuietUntil(ctx, until, c, quietSession) })
	}
	begin := time.Now()
	if err := send(); err != nil {
		o.answer = err.Error()
	} else {
		o.answer = number(time.Since(begin).Seconds())
	}
	time.AfterFunc(hugeAftermath, stop)
	running.Wait()
	for i, c := range clients {
		o.longest = max(o.longest, results[i].latency.Max())
		o.failed += results[i].failed
		if !c.keptConnection() {
			o.lost++
		}
	}
	o.elections = (h.departuresSince(ctx, before) + ensembleSize - 1) / ensembleSize
	return o, ctx.Err()
}

// putKeys puts the keys, a hundred in each transaction.
func (h *hugeRun) putKeys(ctx context.Context, options ...clientv3.OpOption) error {
	value := strings.Repeat("v", dataSize)
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(8)
	for from := 0; from < h.n && ctx.Err() == nil; from += 100 {
		g.Go(func() error {
			var puts []clientv3.Op
			for i := from; i < min(from+100, h.n); i++ {
				key := fmt.Sprintf("%sa-pod-with-a-name-of-the-usual-length.%016x", hugePrefix, i)
				puts = append(puts, clientv3.OpPut(key, value, options...))
			}
			_, err := h.etcd.Txn(ctx).Then(puts...).Commit()
			return err
		})
	}
	return g.Wait()
}

func prepareDelete(
	options ...clientv3.OpOption,
) func(context.Context, *hugeRun) (func() error, error) {
	return func(ctx context.Context, h *hugeRun) (func() error, error) {
		return func() error {
			resp, err := h.etcd.Delete(ctx, hugePrefix, append(options, clientv3.WithPrefix())...)
			if err == nil && resp.Deleted != int64(h.n) {
				err = fmt.Errorf("%d keys were deleted", resp.Deleted)
			}
			return err
		}, h.putKeys(ctx)
	}
}

// prepareWatchedDelete adds a watch like those of Kubernetes. The time ends with its last event.
func prepareWatchedDelete(ctx context.Context, h *hugeRun) (func() error, error) {
	send, err := prepareDelete()(ctx, h)
	if err != nil {
		return nil, err
	}
	events := h.etcd.Watch(ctx, hugePrefix,
		clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithCreatedNotify())
	<-events
	return func() error {
		if err := send(); err != nil {
			return err
		}
		if resp := <-events; len(resp.Events) != h.n {
			return errors.Join(resp.Err(), fmt.Errorf("%d events", len(resp.Events)))
		}
		return nil
	}, nil
}

func prepareRevoke(ctx context.Context, h *hugeRun) (func() error, error) {
	lease, err := h.etcd.Grant(ctx, int64(time.Hour/time.Second))
	if err != nil {
		return nil, err
	}
	return func() error {
		_, err := h.etcd.Revoke(ctx, lease.ID)
		return err
	}, h.putKeys(ctx, clientv3.WithLease(lease.ID))
}

func prepareClose(ctx context.Context, h *hugeRun) (func() error, error) {
	p, err := dialPool(ctx, h.Addrs()[:1], 1)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, p.close)
	if err := p.conns[0].makeNode(floodPath); err != nil {
		return nil, err
	}
	res, err := p.run(ctx, Run{Depth: 1000, Ops: int64(h.n)}, []source{ephemeralSource{}})
	if err == nil {
		err = complete(ctx, res)
	}
	return func() error {
		_, _, err := p.conns[0].call(proto.OpCloseSession, noBody{})
		return err
	}, err
}

type noBody struct{}

func (noBody) Append(b []byte) []byte { return b }

// ephemeralSource creates ephemeral nodes without end.
type ephemeralSource struct{}

func (ephemeralSource) next(c *conn) bool {
	mark := c.begin(proto.OpCreate)
	c.out = floodChild(proto.EphemeralSequential).Append(c.out)
	c.end(mark)
	return true
}
