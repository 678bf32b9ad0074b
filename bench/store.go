package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/internal/dev/peers"
)

// storeFlags are the flags of the commands that measure a large store.
type storeFlags struct {
	sharedFlags
	objects  int
	progress io.Writer
}

// newStoreCommand returns a command whose function measure gets zebu under the name etcd. It
// returns the section for the page.
func newStoreCommand(
	use, short string, objects int,
	measure func(ctx context.Context, f *storeFlags, zebu string) (string, error),
) *cobra.Command {
	f := new(storeFlags)
	run := func(cmd *cobra.Command, _ []string) (err error) {
		if f.objects < namespaces || f.objects%namespaces != 0 {
			return fmt.Errorf("--objects must be a multiple of %d", namespaces)
		}
		f.progress = cmd.ErrOrStderr()
		zebu, err := zebuFactory(cmd.Context(), f.zebu)
		if err != nil {
			return err
		}
		f.zebu = zebu.Binary
		if f.dir, err = f.newDir(); err != nil {
			return err
		}
		defer os.RemoveAll(f.dir)
		program, err := zebu.LinkAsEtcd(f.dir)
		if err != nil {
			return err
		}
		section, err := measure(cmd.Context(), f, program)
		if err != nil {
			return err
		}
		return publishText(cmd.OutOrStdout(), section, f.out)
	}
	cmd := &cobra.Command{Use: use, Short: short, Args: cobra.NoArgs, RunE: run}
	f.addTo(cmd)
	fl := cmd.Flags()
	fl.IntVar(&f.objects, "objects", objects, "number of objects")
	return cmd
}

// store is one server with Kubernetes' objects, and what has been measured on it.
type store struct {
	*peers.EtcdMember
	program  string
	flags    []string
	dir      string // has the data directory and the log
	objects  int
	conns    []*clientv3.Client
	progress io.Writer
	figures  map[string]float64
}

var storeServerFlags = []string{"--quota-backend-bytes=60000000000", "--log-level=warn"}

// newStore starts an empty server.
func (f *storeFlags) newStore(
	ctx context.Context, program string, objects int, flags ...string,
) (s *store, err error) {
	s = &store{
		program:  program,
		flags:    append(flags, storeServerFlags...),
		objects:  objects,
		progress: f.progress,
		figures:  map[string]float64{},
	}
	if s.dir, err = os.MkdirTemp(f.dir, ""); err != nil {
		return nil, err
	}
	members, err := peers.NewEtcdCluster(s.dir, "http", 1)
	if err != nil {
		return nil, err
	}
	s.EtcdMember = members[0]
	if err := s.start(ctx); err != nil {
		s.remove()
		return nil, err
	}
	return s, nil
}

// memoryInterval is the time between two samples of a server's memory.
const memoryInterval = 100 * time.Millisecond

// sampleMemory samples the anonymous memory of a process until stop is called. That sets the figure
// key to the highest sample, in MB.
func (s *store) sampleMemory(key string, pid int) (stop func()) {
	var most int64
	sample := func() {
		m, _ := memoryOf(pid) // if the process has ended, the measurement fails anyway
		most = max(most, m.anonymous)
	}
	stopped := make(chan struct{})
	var sampler sync.WaitGroup
	sampler.Go(func() {
		for {
			select {
			case <-stopped:
				return
			case <-time.After(memoryInterval):
				sample()
			}
		}
	})
	return func() {
		close(stopped)
		sampler.Wait()
		sample()
		s.set(key, float64(most)/1e6)
	}
}

// start starts the server, waits until it answers a linearizable read, and connects to it.
func (s *store) start(ctx context.Context) error {
	if err := s.Start(s.program, s.flags...); err != nil {
		return err
	}
	defer s.sampleMemory("start.memory", s.PID())()
	addr := strings.TrimPrefix(s.ClientURL, "http://")
	for askEtcd(ctx, addr) != nil {
		if s.Ended() {
			return fmt.Errorf("the server exited:\n%s", s.Log())
		}
		if err := wait(ctx, 20*time.Millisecond); err != nil {
			return err
		}
	}
	for range 8 {
		c, err := dialEtcd(addr)
		if err != nil {
			return err
		}
		s.conns = append(s.conns, c)
	}
	return nil
}

func (s *store) kill() {
	for _, c := range s.conns {
		c.Close()
	}
	s.conns = nil
	s.End(os.Kill)
}

func (s *store) remove() {
	s.kill()
	_ = os.RemoveAll(s.dir) // only a temporary directory
}

// set stores and prints a figure.
func (s *store) set(key string, value float64) {
	s.figures[key] = value
	fmt.Fprintf(s.progress, "%s %-16s %.4g\n", filepath.Base(s.dir), key, value)
}

// storeLoad is a load whose figure is the server's CPU time.
type storeLoad struct {
	key, title string
	run        func(*store, context.Context) error
	requests   int // 0 for one with each object
}

var storeLoads = []storeLoad{
	{"fill", "filling it, 100 puts in a transaction", (*store).fill, 0},
	{"update", "updates with a compare, 100 clients", (*store).update, objectUpdates},
	{"get", "gets of random keys, 50 clients", (*store).get, objectGets},
	{"page", "first pages of 500 keys, not cached", (*store).readPages, objectPages},
	{"keys", "all keys without values", (*store).listKeys, 0},
}

// runLoads measures the CPU time of each load, and the most memory during and after one.
func (s *store) runLoads(ctx context.Context) error {
	defer s.sampleMemory("loads.memory", s.PID())()
	for _, l := range storeLoads {
		res, err := measure([]int{s.PID()}, func() (*Result, error) {
			return new(Result), l.run(s, ctx)
		})
		if err != nil {
			return fmt.Errorf("%s: %w", l.title, err)
		}
		s.set(l.key, res.ServerCPU.Seconds())
		m, err := memoryOf(s.PID())
		if err != nil {
			return err
		}
		s.set("memory", max(s.figures["memory"], float64(m.anonymous)/1e6))
	}
	return nil
}

// runTask measures how long a task takes, and the most memory and the slowest update of another
// client meanwhile.
func (s *store) runTask(ctx context.Context, key string, task func(context.Context) error) error {
	defer s.sampleMemory(key+".memory", s.PID())()
	begin := time.Now()
	slowest, err := s.writeDuring(ctx, func() error { return task(ctx) })
	if err != nil {
		return fmt.Errorf("%s: %w", key, err)
	}
	s.set(key, time.Since(begin).Seconds())
	s.set(key+".put", millis(slowest))
	return nil
}

// restart measures what the server has written, kills it, and measures its start.
func (s *store) restart(ctx context.Context) error {
	written, err := bytesWritten(s.PID())
	size, sizeErr := diskUse(ctx, s.DataDir)
	if err := errors.Join(err, sizeErr); err != nil {
		return err
	}
	s.set("written", float64(written)/1e9)
	s.set("disk", float64(size)/1e9)
	s.kill()
	begin := time.Now()
	if err := s.start(ctx); err != nil {
		return err
	}
	s.set("start", time.Since(begin).Seconds())
	return s.get(ctx)
}

func storeCommand() *cobra.Command {
	return newStoreCommand("store", "Compare a large Kubernetes store with etcd",
		2_000_000, compareStores)
}

const storeMethod = `One server with etcd's flags has %s objects of %s bytes under Kubernetes' names, each
with its own value. Anonymous memory is what the kernel cannot drop. Both servers also use the page
cache, and a value that it lacks costs a request to the disk. zebu's disk use includes logs that are
not purged yet.
`

func compareStores(ctx context.Context, f *storeFlags, zebu string) (string, error) {
	etcd, err := peers.Etcd37(ctx)
	if err != nil {
		return "", err
	}
	ours, err := f.measureStore(ctx, zebu)
	if err != nil {
		return "", fmt.Errorf("zebu: %w", err)
	}
	theirs, err := f.measureStore(ctx, etcd)
	if err != nil {
		return "", fmt.Errorf("etcd: %w", err)
	}
	b := newSection("etcd API, a large store", "store", f.dir)
	fmt.Fprintf(b, storeMethod, formatCount(f.objects), formatCount(objectSize))
	t := newTable(b, "zebu", "etcd")
	add := func(title, unit, key string) { t.add(title, unit, ours[key], theirs[key]) }
	for _, l := range storeLoads {
		title := l.title
		if l.requests > 0 {
			title = formatCount(l.requests) + " " + title
		}
		add(title, "s of CPU", l.key)
	}
	add("most anonymous memory after a load", "MB", "memory")
	add("slowest put during a compaction", "ms", "compaction.put")
	add("written to the disk in all", "GB", "written")
	add("on the disk at the end", "GB", "disk")
	add("start after `kill -9`", "s", "start")
	return b.String(), nil
}

func (f *storeFlags) measureStore(ctx context.Context, program string) (map[string]float64, error) {
	s, err := f.newStore(ctx, program, f.objects)
	if err != nil {
		return nil, err
	}
	defer s.remove()
	if err := s.runLoads(ctx); err != nil {
		return nil, err
	}
	if err := s.runTask(ctx, "compaction", s.compact); err != nil {
		return nil, err
	}
	return s.figures, s.restart(ctx)
}
