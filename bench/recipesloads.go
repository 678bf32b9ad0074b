package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-zookeeper/zk"

	"zebu/recipes"
)

// recipeLoad is one use of a recipe.
type recipeLoad struct {
	title   string
	curator string // its name in Recipes.java
	count   int    // of znodes, items or acquisitions
	clients int    // 0 means one
	// prefix begins the names of the znodes in the directory. It is "" if there are none.
	prefix string
	data   string
	levels int // of znodes that the load reads; 0 if it does not only read
	// run is called for each client. It returns how many znodes it has read, or items it has taken.
	run func(context.Context, recipeUse) (int, error)
}

// recipeUse is one client's part in a load.
type recipeUse struct {
	*recipes.Client
	dir  string
	left *atomic.Int64 // items or acquisitions, shared by all clients
}

const (
	instanceJSON = `{"name":"s","id":"ID","address":"10.0.0.1","port":80,"sslPort":null,` +
		`"payload":null,"registrationTimeUTC":1,"serviceType":"DYNAMIC","uriSpec":null}`
	queueItem = "\x00\x01\x00\x01" + "\x01\x00\x00\x00\x04item" + "\x02" // in Curator's format
	treeWidth = 30                                                       // directories in a tree
)

var recipeLoads = []recipeLoad{
	reading("load a tree of %s znodes", "cache", 3000, 2, loadTree),
	reading("load %s children", "cache", 300, 1, loadChildren),
	reading("load %s children", "cache", 3000, 1, loadChildren),
	reading("load a service with %s instances", "service", 3000, 1, loadService),
	reading("list a group of %s members", "cache", 3000, 1, listGroup),
	reading("list %s candidates", "candidates", 50, 1, listCandidates),
	emptying("a queue", "queue", "queue-", 1),
	emptying("a priority queue", "priority", "queue-100000005", 1),
	emptying("a delay queue", "delay", "queue-|00000001|", 1),
	emptying("a queue, three consumers", "queue", "queue-", 3),
	{title: "lock and release a mutex 20 times", curator: "mutex", count: 20, run: useMutex},
	{title: "the same with a semaphore", curator: "semaphore", count: 20, run: useSemaphore},
	{title: "register 20 instances", curator: "register", count: 20, run: registerInstances},
}

func reading(
	title, curator string, count, levels int, run func(context.Context, recipeUse) (int, error),
) recipeLoad {
	return recipeLoad{
		title:   fmt.Sprintf(title, formatCount(count)),
		curator: curator,
		count:   count,
		prefix:  "x-latch-",
		data:    instanceJSON,
		levels:  levels,
		run:     run,
	}
}

func emptying(what, curator, prefix string, clients int) recipeLoad {
	const count = 50
	run := func(ctx context.Context, u recipeUse) (n int, err error) {
		take := map[string]func(context.Context) (*recipes.Item, error){
			"queue":    recipes.NewQueue(u.Client, u.dir, recipes.QueueOptions{}).Take,
			"priority": recipes.NewPriorityQueue(u.Client, u.dir, recipes.QueueOptions{}).Take,
			"delay":    recipes.NewDelayQueue(u.Client, u.dir, "").Take,
		}[curator]
		return u.repeat(func() error {
			item, err := take(ctx)
			if err != nil {
				return err
			}
			return item.Ack(ctx)
		})
	}
	return recipeLoad{
		title:   fmt.Sprintf("take %d items from %s", count, what),
		curator: curator,
		count:   count,
		clients: clients,
		prefix:  prefix,
		data:    queueItem,
		run:     run,
	}
}

func loadTree(ctx context.Context, u recipeUse) (int, error) {
	cache := recipes.NewTreeCache(u.Client, u.dir)
	err := cache.Ready(ctx)
	return len(cache.Nodes()) - 1, err
}

func loadChildren(ctx context.Context, u recipeUse) (int, error) {
	cache := recipes.NewChildrenCache(u.Client, u.dir)
	err := cache.Ready(ctx)
	return len(cache.Children()), err
}

func loadService(ctx context.Context, u recipeUse) (int, error) {
	s, err := recipes.NewRegistry(u.Client, "/", recipes.CuratorServices).Discover(ctx, u.dir[1:])
	if err != nil {
		return 0, err
	}
	return len(s.Instances()), nil
}

func listGroup(ctx context.Context, u recipeUse) (int, error) {
	members, err := recipes.NewGroup(u.Client, u.dir).Members(ctx)
	return len(members), err
}

func listCandidates(ctx context.Context, u recipeUse) (int, error) {
	all, err := recipes.NewElection(u.Client, u.dir, recipes.ElectionOptions{}).Candidates(ctx)
	return len(all), err
}

func registerInstances(ctx context.Context, u recipeUse) (int, error) {
	registry := recipes.NewRegistry(u.Client, "/", recipes.CuratorServices)
	return u.repeat(func() error {
		_, err := registry.Register(ctx, recipes.Instance{Service: u.dir[1:]}, recipes.Health{})
		return err
	})
}

func useMutex(ctx context.Context, u recipeUse) (int, error) {
	return u.cycle(ctx, recipes.NewMutex(u.Client, u.dir, recipes.LockOptions{}).Lock)
}

func useSemaphore(ctx context.Context, u recipeUse) (int, error) {
	return u.cycle(ctx, recipes.NewSemaphore(u.Client, u.dir, 1, recipes.LockOptions{}).Acquire)
}

func (u recipeUse) cycle(
	ctx context.Context, acquire func(context.Context) (*recipes.Lease, error),
) (int, error) {
	return u.repeat(func() error {
		lease, err := acquire(ctx)
		if err != nil {
			return err
		}
		return lease.Release(ctx)
	})
}

func (u recipeUse) repeat(f func() error) (n int, err error) {
	for ; err == nil && u.left.Add(-1) >= 0; n++ {
		err = f()
	}
	return n, err
}

func dialPlain(addr string) (*zk.Conn, error) {
	conn, _, err := zk.Connect([]string{addr}, time.Minute, zk.WithLogger(log.New(io.Discard, "", 0)))
	return conn, err
}

// fill creates the directory of a load.
func (l recipeLoad) fill(addr, dir string) error {
	conn, err := dialPlain(addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	acl := zk.WorldACL(zk.PermAll)
	ops := []any{&zk.CreateRequest{Path: dir, Acl: acl}}
	name := func(i int) string { return fmt.Sprintf("%s%010d", l.prefix, i) }
	for i := 0; l.prefix != "" && i < l.count; i++ {
		parent := dir
		if l.levels == 2 && i >= treeWidth {
			parent = path.Join(dir, name(i%treeWidth))
		}
		data := []byte(strings.Replace(l.data, "ID", name(i), 1))
		ops = append(ops, &zk.CreateRequest{Path: path.Join(parent, name(i)), Data: data, Acl: acl})
	}
	for part := range slices.Chunk(ops, 1000) {
		if _, err := conn.Multi(part...); err != nil {
			return err
		}
	}
	return nil
}

// timeRecipes is the [library] of the package recipes.
func timeRecipes(ctx context.Context, l recipeLoad, addr, dir string) (time.Duration, error) {
	var left, found atomic.Int64
	left.Store(int64(l.count))
	uses := make([]recipeUse, max(l.clients, 1))
	for i := range uses {
		c, err := recipes.Connect([]string{addr}, recipes.Options{})
		if err != nil {
			return 0, err
		}
		defer c.Close()
		if _, _, err := c.Conn().Exists("/"); err != nil {
			return 0, err
		}
		uses[i] = recipeUse{c, dir, &left}
	}
	errs := make([]error, len(uses))
	var all sync.WaitGroup
	begin := time.Now()
	for i, u := range uses {
		all.Go(func() {
			n, err := l.run(ctx, u)
			found.Add(int64(n))
			errs[i] = err
		})
	}
	all.Wait()
	return time.Since(begin), errors.Join(append(errs, l.checkCount(int(found.Load())))...)
}

func (l recipeLoad) checkCount(found int) error {
	if found != l.count {
		return fmt.Errorf("found %d of %d", found, l.count)
	}
	return nil
}

// timeReads is a [library] that only sends the reads of a load, and keeps nothing.
func timeReads(_ context.Context, l recipeLoad, addr, dir string) (time.Duration, error) {
	conn, err := dialPlain(addr)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	if _, _, err := conn.Exists("/"); err != nil {
		return 0, err
	}
	var all sync.WaitGroup
	var found atomic.Int64 // a failed read shows in the count
	var list func(string)
	list = func(p string) {
		names, _, _, _ := conn.ChildrenW(p)
		for _, name := range names {
			all.Go(func() {
				if _, _, _, err := conn.GetW(p + "/" + name); err == nil {
					found.Add(1)
				}
			})
			if l.levels > 1 {
				all.Go(func() { list(p + "/" + name) })
			}
		}
	}
	begin := time.Now()
	list(dir)
	all.Wait()
	return time.Since(begin), l.checkCount(int(found.Load()))
}
