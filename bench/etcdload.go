package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// counter returns successive numbers.
type counter struct{ n atomic.Int64 }

func (c *counter) take() int64 { return c.n.Add(1) - 1 }

// etcdLoad is a load on the etcd API. Each client has one request in flight. If run is nil, it is
// the load of watches.
type etcdLoad struct {
	part, name string
	// clients is the number of clients. A single one uses the leader. Several use connections that
	// are spread over the members.
	clients int
	run     func(ctx context.Context, t *etcdCluster, c *clientv3.Client) error
}

var etcdLoads = []etcdLoad{
	{"put", "put, 1 client", 1, putOne},
	{"put", "put, 100 clients", etcdClients, putOne},
	{"range", "range, 1 client", 1, rangeLinearizable},
	{"range", "range, 100 clients", etcdClients, rangeLinearizable},
	{"serializable", "serializable range, 100 clients", etcdClients, rangeSerializable},
	{"txn", "txn with a put, 100 clients", etcdClients, txnOne},
	{"lease", "lease keepalive, 100 clients", etcdClients, keepAlive},
	{"watch", "watch", 0, nil},
}

// sequentialKey returns the key with number n. It has keySize bytes.
func sequentialKey(n int64) string {
	var b [keySize]byte
	binary.BigEndian.PutUint64(b[:], uint64(n)) //nolint:gosec // never negative
	return string(b[:])
}

// randomValue returns a value that cannot be compressed much.
func randomValue() string {
	b := make([]byte, valueSize)
	rng := rand.New(rand.NewPCG(1, 2))
	for i := range b {
		b[i] = byte(rng.Uint32())
	}
	return string(b)
}

var putValue = randomValue()

func putOne(ctx context.Context, t *etcdCluster, c *clientv3.Client) error {
	_, err := c.Put(ctx, sequentialKey(t.next.take()%keySpace), putValue)
	return err
}

func txnOne(ctx context.Context, t *etcdCluster, c *clientv3.Client) error {
	put := clientv3.OpPut(sequentialKey(t.next.take()%keySpace), putValue)
	_, err := c.Txn(ctx).Then(put).Commit()
	return err
}

func rangeLinearizable(ctx context.Context, _ *etcdCluster, c *clientv3.Client) error {
	return readOne(ctx, c)
}

func rangeSerializable(ctx context.Context, _ *etcdCluster, c *clientv3.Client) error {
	return readOne(ctx, c, clientv3.WithSerializable())
}

// readKeys is the number of keys for reads. They are written before the loads.
const readKeys = 1000

func readOne(ctx context.Context, c *clientv3.Client, o ...clientv3.OpOption) error {
	r, err := c.Get(ctx, sequentialKey(rand.Int64N(readKeys)), o...)
	if err == nil && len(r.Kvs) != 1 {
		err = errors.New("a key is missing")
	}
	return err
}

func keepAlive(ctx context.Context, t *etcdCluster, c *clientv3.Client) error {
	_, err := c.KeepAliveOnce(ctx, t.lease)
	return err
}

// prepareLoads writes the keys for reads, creates a lease, and warms the servers up.
func (ec *etcdCluster) prepareLoads(ctx context.Context, warmUp time.Duration) error {
	if _, err := ec.fillKeys(ctx, readKeys, etcdClients); err != nil {
		return err
	}
	grant, err := ec.leader.Grant(ctx, 1000)
	if err != nil {
		return err
	}
	ec.lease = grant.ID
	for i := range etcdLoads {
		if l := &etcdLoads[i]; l.clients > 1 {
			if _, err := ec.runLoad(ctx, l, warmUp/4); err != nil {
				return fmt.Errorf("%s: %w", l.name, err)
			}
		}
	}
	return nil
}

// fillKeys puts n new keys.
func (ec *etcdCluster) fillKeys(ctx context.Context, n int64, clients int) (*Result, error) {
	var left atomic.Int64
	left.Store(n)
	return ec.runClients(clients, func(c *clientv3.Client, h *Histogram) error {
		for left.Add(-1) >= 0 {
			begin := time.Now()
			if _, err := c.Put(ctx, sequentialKey(ec.next.take()), putValue); err != nil {
				return err
			}
			h.Record(time.Since(begin))
		}
		return nil
	})
}

// runLoad runs a load for the time d. It stops at the first error.
func (ec *etcdCluster) runLoad(ctx context.Context, l *etcdLoad, d time.Duration) (*Result, error) {
	ctx, cancel := context.WithTimeout(ctx, d+etcdTimeout)
	defer cancel()
	var failed atomic.Bool
	end := time.Now().Add(d)
	return ec.runClients(l.clients, func(c *clientv3.Client, h *Histogram) error {
		begin := time.Now()
		for begin.Before(end) && !failed.Load() {
			if err := l.run(ctx, ec, c); err != nil {
				failed.Store(true)
				return err
			}
			now := time.Now()
			h.Record(now.Sub(begin))
			begin = now
		}
		return nil
	})
}

// runClients runs several clients at the same time and returns the sum of their results. A single
// client uses the leader.
func (ec *etcdCluster) runClients(
	clients int, run func(*clientv3.Client, *Histogram) error,
) (*Result, error) {
	var wg sync.WaitGroup
	hists, errs := make([]Histogram, clients), make([]error, clients)
	begin := time.Now()
	for i := range clients {
		c := ec.leader
		if clients > 1 {
			c = ec.conns[i%len(ec.conns)]
		}
		wg.Go(func() { errs[i] = run(c, &hists[i]) })
	}
	wg.Wait()
	res := &Result{Elapsed: time.Since(begin)}
	for i := range hists {
		res.Latency.Merge(&hists[i])
	}
	res.Ops = int64(res.Latency.Count()) //nolint:gosec // the count is small
	return res, errors.Join(errs...)
}

// Settings of the watch load.
const (
	etcdWatchers = 100
	watchRate    = 500 // puts per second
	watchPuts    = 4   // puts in flight
)

// watchLoad puts one key at a fixed rate, while several clients watch it. It records the time from
// sending each put until each client has received the event.
func (ec *etcdCluster) watchLoad(ctx context.Context, d time.Duration) (*Result, error) {
	ctx, cancel := context.WithTimeout(ctx, d+etcdTimeout)
	defer cancel()
	ec.watched++
	key := fmt.Sprintf("watched-%d", ec.watched)
	var chans []clientv3.WatchChan
	for i := range etcdWatchers {
		conn := ec.conns[i%len(ec.conns)]
		ch := conn.Watch(clientv3.WithRequireLeader(ctx), key, clientv3.WithCreatedNotify())
		if r, ok := <-ch; !ok || r.Err() != nil {
			return nil, fmt.Errorf("watch: %w", r.Err())
		}
		chans = append(chans, ch)
	}
	sent := make([]atomic.Int64, int(d.Seconds()*watchRate))
	begin := time.Now()
	puts := make(chan error, 1)
	go func() { puts <- ec.putAtRate(ctx, key, begin, sent) }()
	var wg sync.WaitGroup
	hists, errs := make([]Histogram, etcdWatchers), make([]error, etcdWatchers)
	for i, ch := range chans {
		wg.Go(func() { errs[i] = takeEvents(ch, begin, sent, &hists[i]) })
	}
	err := <-puts
	if err != nil {
		cancel()
	}
	wg.Wait()
	res := &Result{Elapsed: time.Since(begin)}
	for i := range hists {
		res.Latency.Merge(&hists[i])
	}
	res.Ops = int64(res.Latency.Count()) //nolint:gosec // far from the bound
	return res, errors.Join(append(errs, err)...)
}

// putAtRate puts the key len(sent) times, at fixed times. The value contains the number of the put.
func (ec *etcdCluster) putAtRate(
	ctx context.Context, key string, begin time.Time, sent []atomic.Int64,
) error {
	var wg sync.WaitGroup
	errs := make([]error, watchPuts)
	for w := range watchPuts {
		wg.Go(func() {
			value := []byte(putValue)
			for i := w; i < len(sent) && errs[w] == nil; i += watchPuts {
				time.Sleep(time.Until(begin.Add(time.Duration(i) * time.Second / watchRate)))
				binary.BigEndian.PutUint64(value, uint64(i)) //nolint:gosec // an index
				sent[i].Store(int64(time.Since(begin)))
				_, errs[w] = ec.leader.Put(ctx, key, string(value))
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// takeEvents receives len(sent) events and records their latencies.
func takeEvents(ch clientv3.WatchChan, begin time.Time, sent []atomic.Int64, h *Histogram) error {
	for n := 0; n < len(sent); {
		r, ok := <-ch
		now := time.Since(begin)
		if !ok || r.Err() != nil {
			return fmt.Errorf("watch, after %d events: %w", n, errors.Join(r.Err(), errClosed(ok)))
		}
		for _, e := range r.Events {
			if len(e.Kv.Value) != valueSize {
				return fmt.Errorf("watch: unexpected event with %d bytes", len(e.Kv.Value))
			}
			i := binary.BigEndian.Uint64(e.Kv.Value)
			if i >= uint64(len(sent)) {
				return fmt.Errorf("watch: unexpected event with number %d", i)
			}
			h.Record(now - time.Duration(sent[i].Load()))
			n++
		}
	}
	return nil
}

func errClosed(open bool) error {
	if open {
		return nil
	}
	return errors.New("the channel was closed")
}
