package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"zebu/proto"
	"zebu/test/harness/peers"
)

// hugeRequest is a small request that changes very many keys or nodes.
type hugeRequest struct {
	name    string
	title   string
	keys    int // unless --keys is given
	etcdAPI bool
	// prepare creates n keys or nodes, and returns the function that sends the request.
	prepare func(ctx context.Context, h *hugeRun) (send func() error, err error)
}

var hugeRequests = []hugeRequest{
	{"delete", "delete of a range", 1e6, true, prepareDelete()},
	// The results publish this one. etcd must succeed too, and times out with a million keys.
	{"previous", "delete with the previous values", 200e3, true, prepareDelete(clientv3.WithPrevKV())},
	{"watched", "delete whose previous values a watch asks for", 1e6, true, prepareWatchedDelete},
	{"revoke", "revocation of a lease", 1e6, true, prepareRevoke},
	{"close", "end of a session with ephemeral nodes", 1e6, false, prepareClose},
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
	n           int
	session     time.Duration
	withoutPeer bool
}

func hugeRequestCommand() *cobra.Command {
	b := new(hugeRequestBench)
	cmd := b.newCommand("hugerequest",
		"Measure what other clients see of a request that deletes a million keys", b.measure)
	b.addTo(cmd)
	cmd.Flags().StringSliceVar(&b.only, "only", nil,
		"requests to send: delete previous watched revoke close (default all)")
	cmd.Flags().IntVar(&b.n, "keys", 0,
		"number of keys or nodes that a request deletes (default a million; previous: 200,000)")
	cmd.Flags().DurationVar(&b.session, "session", 20*time.Second,
		"session timeout of the other clients; a follower keeps them for a quarter of it")
	cmd.Flags().BoolVar(&b.withoutPeer, "without-peer", false, "measure only zebu")
	cmd.Flags().StringVar(&b.profiles, "profile", "",
		"directory for CPU profiles of zebu's first server")
	return cmd
}

const hugeRequestMethod = `Each request deletes keys or nodes on three new servers. Each member has another client,
with a session or lease of %v. It starts a read or a write every %v, until %v after the
response; requests still open then count as failed. Cells show zebu, then the peer.

| Request | Peer | Response time (s) | Others' longest wait (s) | Failed | Connections lost | Elections |
|---|---|---:|---:|---:|---:|---:|
`

const (
	hugeAftermath = 10 * time.Second // covers the time in which the servers store the deletions
	hugePatience  = 2 * time.Minute  // for the answer
)

func (b *hugeRequestBench) measure(ctx context.Context) error {
	var table, failures strings.Builder
	var trials []runnable
	var summary []block
	for _, r := range hugeRequests {
		if !b.wants(r.name) {
			continue
		}
		systems, err := b.besidePeer(ctx, r.etcdAPI, b.withoutPeer)
		if err != nil {
			return err
		}
		r.keys = cmp.Or(b.n, r.keys)
		r.title += ", " + formatCount(r.keys) + " keys"
		peer := columnOf(systems[len(systems)-1].name)
		summary = append(summary, ratioTable(columnOf("zebu"), peer,
			[]row{{r.title + ", response time", "s", lastOf(r.name)}}))
		var row []hugeOutcome
		run := func(ctx context.Context, in *instance) error {
			o, err := b.send(ctx, in, r)
			if err != nil {
				return err
			}
			if o.err != nil {
				fmt.Fprintf(&failures, "- %s, `%s`: %v\n", in.name, r.name, o.err)
			}
			if o.err == nil { // the time until a failure is no result
				in.record(r.name, o.took.Seconds())
			}
			row = append(row, o)
			if len(row) == len(systems) {
				fmt.Fprint(io.MultiWriter(&table, b.progress), hugeRow(r.title, in.name, row))
			}
			return nil
		}
		trials = append(trials, eachAlone(r.name, systems, run))
	}
	return b.run(ctx, benchmark{
		title:   "One huge request",
		trials:  trials,
		summary: summary,
		body: []block{
			prose(hugeRequestMethod, b.session, quietInterval, hugeAftermath),
			written(&table),
			prose("\n"),
			written(&failures),
		},
	})
}

// hugeRow returns the row with the outcomes of zebu and the peer.
func hugeRow(title, peer string, outcomes []hugeOutcome) string {
	var columns [5][]string
	for _, o := range outcomes {
		answer := number(o.took.Seconds())
		if o.err != nil {
			answer += " (error)"
		}
		for i, cell := range []any{answer, number(o.longest.Seconds()), o.failed, o.lost, o.elections} {
			columns[i] = append(columns[i], fmt.Sprint(cell))
		}
	}
	if len(outcomes) == 1 {
		peer = "–"
	}
	cells := []string{title, peer}
	for _, column := range columns {
		cells = append(cells, strings.Join(column, "/"))
	}
	return "| " + strings.Join(cells, " | ") + " |\n"
}

// send sends a request to a new ensemble.
func (b *hugeRequestBench) send(
	ctx context.Context, in *instance, r hugeRequest,
) (o hugeOutcome, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	h := &hugeRun{n: r.keys, session: b.session}
	h.cluster, err = in.startCluster(ctx, clusterOptions{etcdAPI: r.etcdAPI, profiled: true})
	if err != nil {
		return o, err
	}
	if r.etcdAPI {
		if h.etcd, err = dialEtcd(h.Members[0].EtcdAddr()); err != nil {
			return o, err
		}
		defer h.etcd.Close()
	}
	send, err := r.prepare(ctx, h)
	if err != nil {
		return o, err
	}
	_, err = h.withProfile(ctx, profile{r.name, 1, hugeAftermath}, func() (_ *Result, err error) {
		o, err = h.observe(ctx, send)
		return nil, err
	})
	if err != nil || o.failed+o.lost+o.elections > 0 {
		h.printLogs()
	}
	return o, err
}

// dialQuiet connects a quiet client to a member.
func (h *hugeRun) dialQuiet(ctx context.Context, m *peers.Member) (*quietClient, error) {
	path := fmt.Sprint(quietPath, m.ID)
	if h.etcd != nil {
		return dialQuietEtcdAt(ctx, m.EtcdAddr(), path, h.session)
	}
	return dialQuietZooKeeperAt(m.Addr(), path, h.session)
}

// hugeOutcome is what a huge request has caused.
type hugeOutcome struct {
	err                     error // the answer, if it is no success
	took, longest           time.Duration
	failed, lost, elections int
}

// observe sends the request while each member has a quiet client.
func (h *hugeRun) observe(ctx context.Context, send func() error) (o hugeOutcome, err error) {
	var clients []*quietClient
	for _, m := range h.Members {
		c, err := h.dialQuiet(ctx, m)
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
	patience, cancel := context.WithTimeout(ctx, hugePatience)
	defer cancel()
	begin := time.Now()
	o.err = untilDone(patience, send)
	o.took = time.Since(begin)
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
		err := send() // the events follow also if the request has timed out
		resp := <-events
		if len(resp.Events) > 0 && resp.Events[0].IsCreate() {
			resp = <-events // etcd's client resumes a new watch one revision too early
		}
		if len(resp.Events) != h.n {
			return cmp.Or(resp.Err(), fmt.Errorf("%d events", len(resp.Events)))
		}
		return err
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
