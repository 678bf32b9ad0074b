package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"zebu/proto"
)

// Each workload runs its steps once before it measures them, to warm up Java's compiler.

// inSequence runs steps until one fails.
func inSequence(steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

func newNode(path string, data []byte) record {
	return &proto.CreateRequest{Path: path, Data: data, ACL: openACL}
}

func newProvider(parent string, i int) *proto.CreateRequest {
	parameters := strings.Repeat("%26key%3Dvalue", 48)
	path := fmt.Sprintf("%s/dubbo%%3A%%2F%%2Fhost%06d%s", parent, i, parameters)
	return &proto.CreateRequest{Path: path, ACL: openACL, Flags: proto.Ephemeral}
}

// subscribe connects the consumers, and sets their child watches.
func (f *fleet) subscribe(ctx context.Context, watches func(i int) []string) (*pool, error) {
	p, err := f.connect(ctx, f.consumers)
	if err != nil {
		return nil, err
	}
	return p, p.each(4, func(i int, c *conn) error {
		c.in, c.r, c.w = make([]byte, loadBuffer), 0, 0
		return errors.Join(c.sync(), c.watchChildren(watches(i)))
	})
}

// popular replaces providers of one service, which all consumers watch.
func (f *fleet) popular(ctx context.Context) error {
	provider := func(i int) record { return newProvider(root, i) }
	if err := f.owner.pipeline(f.providers, 50, proto.OpCreate, provider); err != nil {
		return err
	}
	consumers, err := f.subscribe(ctx, func(int) []string { return []string{root} })
	if err != nil {
		return err
	}
	oldest := 0
	replace := func(n int, delay time.Duration) func() error {
		relist := func(_ int, c *conn) error { return c.relist(1, f.providers, delay) }
		return func() (err error) {
			for end := oldest + n; oldest < end && err == nil; oldest++ {
				old := &proto.PathVersion{Path: newProvider(root, oldest).Path, Version: -1}
				change := multi{{proto.OpDelete, old}, {proto.OpCreate, provider(f.providers + oldest)}}
				err = errors.Join(f.owner.do(proto.OpMulti, change), consumers.each(-1, relist))
			}
			return err
		}
	}
	return inSequence(
		replace(10, 0),
		func() error { return f.timedWithQuiet(ctx, "changes", replace(10, 0)) },
		func() error {
			return f.recordMemoryWithSockets("slow.memory", f.pids, replace(2, 2*time.Second))
		},
	)
}

const (
	servicesPerProcess  = 300
	providersPerService = 15
)

// registry is a Dubbo registry with interface-level registration.
type registry struct {
	*fleet
	paths                  []string // three per service; the first has the providers
	processes, subscribers *pool
	subscribed             [][]int // the services of each consumer
}

func (f *fleet) registry(ctx context.Context) error {
	r := &registry{fleet: f}
	restartTwo := func() error { return errors.Join(r.restart(0), r.restart(1)) }
	return inSequence(
		func() error { return r.fill(ctx) },
		func() error { return r.restart(2) },
		func() error { return f.timedWithQuiet(ctx, "restart", restartTwo) },
		func() error { return r.failOver(ctx) },
		func() error { return r.restart(3) }, // fails if a watch was lost
	)
}

func (r *registry) fill(ctx context.Context) (err error) {
	var all []string
	for i := range r.services {
		service := fmt.Sprintf("%s/com.example.shop.api.Service%05d", root, i)
		r.paths = append(r.paths, service+"/providers", service+"/routers", service+"/configurators")
		all = append(append(all, service), r.paths[3*i:]...)
	}
	directory := func(i int) record { return newNode(all[i], nil) }
	if err := r.owner.pipeline(len(all), 100, proto.OpCreate, directory); err != nil {
		return err
	}
	r.processes, err = r.connect(ctx, r.services/servicesPerProcess*providersPerService)
	if err != nil {
		return err
	}
	err = r.processes.each(4, func(p int, _ *conn) error { return r.register(p, 50) })
	if err != nil {
		return err
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range r.consumers {
		r.subscribed = append(r.subscribed, random.Perm(r.services)[:r.subscriptions])
	}
	r.subscribers, err = r.subscribe(ctx, r.watchesOf)
	return err
}

func (r *registry) watchesOf(consumer int) []string {
	paths := make([]string, 0, 3*r.subscriptions)
	for _, s := range r.subscribed[consumer] {
		paths = append(paths, r.paths[3*s:3*s+3]...)
	}
	return paths
}

func (r *registry) register(process, depth int) error {
	provider := func(i int) record {
		return newProvider(r.paths[(process*servicesPerProcess+i)%r.services*3], process)
	}
	return r.processes.conns[process].pipeline(servicesPerProcess, depth, proto.OpCreate, provider)
}

// restart closes the session of a provider process, and registers its services in a new one.
func (r *registry) restart(process int) error {
	stop := func() error {
		// ZooKeeper can close the connection before it responds.
		return r.processes.conns[process].send(proto.OpCloseSession, noBody{})
	}
	if err := r.propagate(process, providersPerService-1, stop); err != nil {
		return err
	}
	return r.propagate(process, providersPerService, func() (err error) {
		r.processes.conns[process].drop()
		if r.processes.conns[process], err = dial(r.addrs[1+process%2]); err != nil {
			return err
		}
		return r.register(process, 1)
	})
}

// propagate changes the services of a process, and waits until their consumers have the new lists.
func (r *registry) propagate(process, providers int, change func() error) error {
	var changing errgroup.Group
	changing.Go(change)
	err := r.subscribers.each(-1, func(i int, c *conn) error {
		events := 0
		for _, s := range r.subscribed[i] {
			if s/servicesPerProcess == process {
				events++
			}
		}
		return c.relist(events, providers, 0)
	})
	return errors.Join(changing.Wait(), err)
}

func (r *registry) failOver(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	watches := make([][]string, r.consumers)
	for i := range watches {
		watches[i] = r.watchesOf(i)
	}
	r.pids = r.pids[1:]
	err := r.timed("failover", func() error {
		r.leader.Server.Kill()
		return r.subscribers.each(-1, func(i int, c *conn) error {
			return c.awaitService(ctx, r.addrs, watches[i])
		})
	})
	return errors.Join(err, r.processes.conns[3].awaitService(ctx, r.addrs, nil))
}

// controller reads and writes partition states as Kafka's controller does.
func (f *fleet) controller(context.Context) error {
	const perTopic, inFlight = 50, 10
	state := []byte(`{"controller_epoch":1,"leader":1,"version":1,"leader_epoch":0,"isr":[1,2,3]}`)
	path := func(i int) string { return fmt.Sprintf("/topic-%d/%d", i/perTopic, i%perTopic) }
	topic := func(i int) record { return newNode(fmt.Sprint("/topic-", i), nil) }
	partition := func(i int) record { return newNode(path(i), state) }
	read := func(i int) record { return &proto.PathWatchRequest{Path: path(i)} }
	write := func(i int) record {
		return multi{
			{proto.OpCheck, &proto.PathVersion{Path: root}},
			{proto.OpSetData, &proto.SetDataRequest{Path: path(i), Data: state, Version: -1}},
		}
	}
	load := func(n, depth int, op proto.OpCode, request func(int) record) func() error {
		return func() error { return f.quiet.pipeline(n, depth, op, request) }
	}
	n := f.partitions
	return inSequence(
		load(n/perTopic, 200, proto.OpCreate, topic),
		load(n, 200, proto.OpCreate, partition),
		load(n, inFlight, proto.OpGetData, read),
		load(n/4, inFlight, proto.OpMulti, write),
		func() error { return f.timed("read", load(n, inFlight, proto.OpGetData, read)) },
		func() error { return f.timed("move", load(n/10, inFlight, proto.OpMulti, write)) },
		func() error { return f.timed("serial", load(n/40, 1, proto.OpMulti, write)) },
	)
}
