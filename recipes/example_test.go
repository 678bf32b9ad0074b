package recipes_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"sync"
	"time"

	"github.com/go-zookeeper/zk"

	"zebu/recipes"
)

// Use the context of the lease for the work that the lock protects. It ends when the lock is lost.
func ExampleMutex() {
	c, err := recipes.Connect([]string{"localhost:2181"}, recipes.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()

	lease, err := recipes.NewMutex(c, "/example/mutex", recipes.LockOptions{ID: "worker 1"}).Lock(ctx)
	if err != nil {
		log.Fatal(err)
	}
	err = func(ctx context.Context) error {
		fmt.Println("alone, and the token is positive:", lease.Token() > 0)
		return ctx.Err()
	}(lease.Context())
	if err != nil {
		log.Fatal(err)
	}
	if err := lease.Release(ctx); errors.Is(err, recipes.ErrLost) {
		fmt.Println("perhaps not alone after all")
	}
	// Output: alone, and the token is positive: true
}

// TryLock does not wait for another holder. Lock waits until its context ends.
func ExampleMutex_TryLock() {
	c, err := recipes.Connect([]string{"localhost:2181"}, recipes.Options{})
	if err != nil {
		log.Fatal(err)
	}
	other, err := recipes.Connect([]string{"localhost:2181"}, recipes.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	defer other.Close()
	ctx := context.Background()
	lease, err := recipes.NewMutex(c, "/example/try", recipes.LockOptions{}).Lock(ctx)
	if err != nil {
		log.Fatal(err)
	}
	m := recipes.NewMutex(other, "/example/try", recipes.LockOptions{})
	_, err = m.TryLock(ctx)
	fmt.Println(errors.Is(err, recipes.ErrNotAcquired))
	limited, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
	defer cancel()
	_, err = m.Lock(limited)
	fmt.Println(errors.Is(err, context.DeadlineExceeded))
	if err := lease.Release(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// true
	// true
}

// A reentrant lock can be locked again with the context of its lease.
func ExampleLockOptions_reentrant() {
	c, err := recipes.Connect([]string{"localhost:2181"}, recipes.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	m := recipes.NewMutex(c, "/example/reentrant", recipes.LockOptions{Reentrant: true})
	var count func(ctx context.Context, n int)
	count = func(ctx context.Context, n int) {
		lease, err := m.Lock(ctx)
		if err != nil {
			log.Fatal(err)
		}
		defer lease.Release(ctx)
		fmt.Println(n)
		if n > 1 {
			count(lease.Context(), n-1)
		}
	}
	count(context.Background(), 3)
	// Output:
	// 3
	// 2
	// 1
}

// The transaction that changes the data also checks that the lock is still held.
func ExampleLease_Check() {
	c, err := recipes.Connect([]string{"localhost:2181"}, recipes.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()
	lease, err := recipes.NewMutex(c, "/example/checked", recipes.LockOptions{}).Lock(ctx)
	if err != nil {
		log.Fatal(err)
	}
	write := func() error {
		_, err := c.Conn().Multi(lease.Check(), &zk.CreateRequest{Path: "/example/report-", Flags: zk.FlagSequence, Acl: zk.WorldACL(zk.PermAll)})
		return err
	}
	fmt.Println(write())
	if err := lease.Release(ctx); err != nil {
		log.Fatal(err)
	}
	fmt.Println(write())
	// Output:
	// <nil>
	// zk: node does not exist
}

// A resource outside ZooKeeper remembers the greatest token.
func ExampleFence() {
	var store recipes.Fence
	fmt.Println(store.Admit(7)) // the holder
	fmt.Println(store.Admit(9)) // the next holder
	fmt.Println(store.Admit(7)) // the first holder, which was suspended
	// Output:
	// <nil>
	// <nil>
	// recipes: a later holder has already used the resource
}

func ExampleElection() {
	c, err := recipes.Connect([]string{"localhost:2181"}, recipes.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	e := recipes.NewElection(c, "/example/election", recipes.ElectionOptions{ID: "node-1"})
	err = e.Run(context.Background(), func(ctx context.Context, token int64) error {
		all, err := e.Candidates(ctx)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println("leading:", all[0].ID, all[0].Token == token)
		return nil // resign; a real leader works until ctx ends
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output: leading: node-1 true
}

func ExampleElection_Observe() {
	c, err := recipes.Connect([]string{"localhost:2181"}, recipes.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	e := recipes.NewElection(c, "/example/observed", recipes.ElectionOptions{ID: "node-1"})
	term, err := e.Campaign(context.Background())
	if err != nil {
		log.Fatal(err)
	}
	enough := errors.New("seen enough")
	err = e.Observe(context.Background(), func(l recipes.Leader) error {
		fmt.Println("leader:", l.ID)
		return enough
	})
	fmt.Println(errors.Is(err, enough))
	if err := term.Release(context.Background()); err != nil {
		log.Fatal(err)
	}
	// Output:
	// leader: node-1
	// true
}

func ExampleRWMutex() {
	c, err := recipes.Connect([]string{"localhost:2181"}, recipes.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()
	m := recipes.NewRWMutex(c, "/example/rw", recipes.LockOptions{})
	one, err := m.RLock(ctx)
	if err != nil {
		log.Fatal(err)
	}
	two, err := m.RLock(ctx)
	if err != nil {
		log.Fatal(err)
	}
	_, err = m.TryLock(ctx)
	fmt.Println("a writer beside two readers:", err)
	if err := one.Release(ctx); err != nil {
		log.Fatal(err)
	}
	if err := two.Release(ctx); err != nil {
		log.Fatal(err)
	}
	writer, err := m.Lock(ctx)
	if err != nil {
		log.Fatal(err)
	}
	if err := writer.Release(ctx); err != nil {
		log.Fatal(err)
	}
	// Output: a writer beside two readers: recipes: held by other clients
}

func ExampleSemaphore() {
	c, err := recipes.Connect([]string{"localhost:2181"}, recipes.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()
	s := recipes.NewSemaphore(c, "/example/semaphore", 2, recipes.LockOptions{ID: "job"})
	one, err := s.Acquire(ctx)
	if err != nil {
		log.Fatal(err)
	}
	_, err = s.Acquire(ctx)
	if err != nil {
		log.Fatal(err)
	}
	_, err = s.TryAcquire(ctx)
	fmt.Println(err)
	if err := one.Release(ctx); err != nil {
		log.Fatal(err)
	}
	ids, err := s.Holders(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(ids)
	// Output:
	// recipes: held by other clients
	// [job]
}

func ExampleMultiLock() {
	c, err := recipes.Connect([]string{"localhost:2181"}, recipes.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()
	both := recipes.NewMultiLock(
		recipes.NewMutex(c, "/example/account/b", recipes.LockOptions{}),
		recipes.NewMutex(c, "/example/account/a", recipes.LockOptions{}),
	)
	lease, err := both.Lock(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(len(lease.Parts()), "locks")
	if err := lease.Release(ctx); err != nil {
		log.Fatal(err)
	}
	// Output: 2 locks
}

func ExampleQueue() {
	c, err := recipes.Connect([]string{"localhost:2181"}, recipes.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()
	q := recipes.NewQueue(c, "/example/queue", recipes.QueueOptions{})
	if err := q.Put(ctx, []byte("mail to alice")); err != nil {
		log.Fatal(err)
	}
	item, err := q.Take(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s\n", item.Data) // do the work; if this process fails, another one gets the item
	if err := item.Ack(ctx); err != nil {
		log.Fatal(err)
	}
	// Output: mail to alice
}

func ExamplePriorityQueue() {
	c, err := recipes.Connect([]string{"localhost:2181"}, recipes.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()
	q := recipes.NewPriorityQueue(c, "/example/priorities", recipes.QueueOptions{})
	if err := q.Put(ctx, []byte("later"), 10); err != nil {
		log.Fatal(err)
	}
	if err := q.Put(ctx, []byte("first"), 1); err != nil {
		log.Fatal(err)
	}
	for range 2 {
		item, err := q.Take(ctx)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s\n", item.Data)
		if err := item.Ack(ctx); err != nil {
			log.Fatal(err)
		}
	}
	// Output:
	// first
	// later
}

func ExampleDelayQueue() {
	c, err := recipes.Connect([]string{"localhost:2181"}, recipes.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()
	q := recipes.NewDelayQueue(c, "/example/delays", "")
	at := time.Now().Add(30 * time.Millisecond)
	if err := q.Put(ctx, []byte("wake up"), at); err != nil {
		log.Fatal(err)
	}
	item, err := q.Take(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s, not too early: %v\n", item.Data, !time.Now().Before(at.Truncate(time.Millisecond)))
	if err := item.Ack(ctx); err != nil {
		log.Fatal(err)
	}
	// Output: wake up, not too early: true
}

func ExampleBarrier() {
	c, err := recipes.Connect([]string{"localhost:2181"}, recipes.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()
	b := recipes.NewBarrier(c, "/example/barrier")
	if err := b.Set(ctx); err != nil {
		log.Fatal(err)
	}
	passed := make(chan error)
	go func() { passed <- b.Wait(ctx) }()
	if err := b.Remove(ctx); err != nil {
		log.Fatal(err)
	}
	fmt.Println(<-passed)
	// Output: <nil>
}

func ExampleDoubleBarrier() {
	ctx := context.Background()
	var all sync.WaitGroup
	for range 3 {
		all.Go(func() {
			c, err := recipes.Connect([]string{"localhost:2181"}, recipes.Options{})
			if err != nil {
				log.Fatal(err)
			}
			defer c.Close()
			b := recipes.NewDoubleBarrier(c, "/example/together", 3)
			if err := b.Enter(ctx); err != nil {
				log.Fatal(err)
			}
			fmt.Println("working") // all at the same time
			if err := b.Leave(ctx); err != nil {
				log.Fatal(err)
			}
		})
	}
	all.Wait()
	// Output:
	// working
	// working
	// working
}

func ExampleCounter() {
	c, err := recipes.Connect([]string{"localhost:2181"}, recipes.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()
	n := recipes.NewCounter(c, "/example/visits", recipes.Curator)
	v, err := n.Add(ctx, 5)
	if err != nil {
		log.Fatal(err)
	}
	swapped, err := n.CompareAndSet(ctx, 5, 100)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(v, swapped)
	// Output: 5 true
}

func ExampleSequence() {
	c, err := recipes.Connect([]string{"localhost:2181"}, recipes.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	s := recipes.NewSequence(c, "/example/invoices")
	for range 2 {
		n, err := s.Next(context.Background())
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(n)
	}
	// Output:
	// 0
	// 1
}

func ExampleSegmentIDs() {
	c, err := recipes.Connect([]string{"localhost:2181"}, recipes.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ids := recipes.NewSegmentIDs(c, "/example/orders", 1000)
	for range 3 {
		n, err := ids.Next(context.Background())
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(n)
	}
	// Output:
	// 1
	// 2
	// 3
}

func ExampleSnowflake() {
	c, err := recipes.Connect([]string{"localhost:2181"}, recipes.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()
	ids := recipes.NewSnowflake(c, "/example/snowflake", recipes.SnowflakeOptions{})
	a, err := ids.Next(ctx)
	if err != nil {
		log.Fatal(err)
	}
	b, err := ids.Next(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(a < b, recipes.Worker(a) == recipes.Worker(b))
	if err := ids.Close(ctx); err != nil {
		log.Fatal(err)
	}
	// Output: true true
}

func ExampleGroup() {
	c, err := recipes.Connect([]string{"localhost:2181"}, recipes.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()
	g := recipes.NewGroup(c, "/example/group")
	me, err := g.Join(ctx, "node-1", []byte("10.0.0.1"))
	if err != nil {
		log.Fatal(err)
	}
	members, err := g.Members(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s\n", members)
	if err := me.Leave(ctx); err != nil {
		log.Fatal(err)
	}
	// Output: map[node-1:10.0.0.1]
}

func ExampleRegistry() {
	c, err := recipes.Connect([]string{"localhost:2181"}, recipes.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()
	r := recipes.NewRegistry(c, "/example/services", recipes.CuratorServices)
	reg, err := r.Register(ctx, recipes.Instance{
		Service: "greeter",
		ID:      "greeter-1",
		Address: "10.0.0.1",
		Port:    8080,
		Payload: json.RawMessage(`{"zone":"a"}`),
	}, recipes.Health{
		Interval: time.Second,
		Check:    func(context.Context) error { return nil }, // check the service here
	})
	if err != nil {
		log.Fatal(err)
	}
	greeters, err := r.Discover(ctx, "greeter")
	if err != nil {
		log.Fatal(err)
	}
	defer greeters.Close()
	instance, done, err := greeters.Pick(&recipes.LeastConnections{}, "")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(instance.HostPort())
	done()
	if err := reg.Unregister(ctx); err != nil {
		log.Fatal(err)
	}
	// Output: 10.0.0.1:8080
}

func ExampleConfig() {
	c, err := recipes.Connect([]string{"localhost:2181"}, recipes.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	for _, kv := range [][2]string{{"", ""}, {"/pool", "8"}, {"/timeout", "250ms"}} {
		_, err := c.Conn().Create("/example-config"+kv[0], []byte(kv[1]), zk.FlagPersistent, zk.WorldACL(zk.PermAll))
		if err != nil {
			log.Fatal(err)
		}
	}
	settings, err := recipes.OpenConfig(context.Background(), c, "/example-config", recipes.ConfigOptions{
		Check: func(m map[string]string) error {
			_, err := recipes.ParseSetting[time.Duration](m["timeout"])
			return err
		},
		OnChange: func(keys []string) { log.Print("changed: ", keys) },
	})
	if err != nil {
		log.Fatal(err)
	}
	defer settings.Close()
	fmt.Println(recipes.Setting(settings, "pool", 1), recipes.Setting(settings, "timeout", time.Second), recipes.Setting(settings, "debug", false))
	// Output: 8 250ms false
}

func ExampleNodeCache() {
	c, err := recipes.Connect([]string{"localhost:2181"}, recipes.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	_, err = c.Conn().Create("/example-node", []byte("v1"), zk.FlagPersistent, zk.WorldACL(zk.PermAll))
	if err != nil {
		log.Fatal(err)
	}
	k := recipes.NewNodeCache(c, "/example-node", func(ch recipes.Change) {
		fmt.Printf("%s\n", ch.Node.Data)
	})
	if err := k.Ready(context.Background()); err != nil {
		log.Fatal(err)
	}
	k.Close()
	// Output: v1
}

func ExampleChildrenCache() {
	c, err := recipes.Connect([]string{"localhost:2181"}, recipes.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	_, err = c.Conn().Create("/example-children", nil, zk.FlagPersistent, zk.WorldACL(zk.PermAll))
	if err != nil {
		log.Fatal(err)
	}
	_, err = c.Conn().Create("/example-children/a", []byte("1"), zk.FlagPersistent, zk.WorldACL(zk.PermAll))
	if err != nil {
		log.Fatal(err)
	}
	k := recipes.NewChildrenCache(c, "/example-children")
	defer k.Close()
	if err := k.Ready(context.Background()); err != nil {
		log.Fatal(err)
	}
	for _, n := range k.Children() {
		fmt.Printf("%s=%s\n", n.Path, n.Data)
	}
	// Output: /example-children/a=1
}

func ExampleTreeCache() {
	c, err := recipes.Connect([]string{"localhost:2181"}, recipes.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	for _, p := range []string{"/example-tree", "/example-tree/a", "/example-tree/a/b"} {
		_, err := c.Conn().Create(p, nil, zk.FlagPersistent, zk.WorldACL(zk.PermAll))
		if err != nil {
			log.Fatal(err)
		}
	}
	k := recipes.NewTreeCache(c, "/example-tree")
	defer k.Close()
	if err := k.Ready(context.Background()); err != nil {
		log.Fatal(err)
	}
	for _, n := range k.Nodes() {
		fmt.Println(n.Path)
	}
	// Output:
	// /example-tree
	// /example-tree/a
	// /example-tree/a/b
}
