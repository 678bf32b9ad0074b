package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/internal/dev/freeport"
	"zebu/internal/dev/peers"
)

// smallerBy is how many times the huge store is larger than the one that it is compared with.
const smallerBy = 50

func hugeStoreCommand() *cobra.Command {
	return newStoreCommand("hugestore",
		"Measure zebu with more objects than etcd is made for; needs 50 GB of disk",
		10_000_000, measureHugeStore)
}

// hugeTasks are what an operator does with a store while clients write.
var hugeTasks = []struct {
	key, title string
	run        func(*hugeStore, context.Context) error
}{
	{"compaction", "compaction", (*hugeStore).compact},
	{"snapshot", "snapshot, as for `etcdctl snapshot save`", (*hugeStore).snapshot},
	{"backup", "`zebu backup`", (*hugeStore).backup},
	{"member", "a new member catches up", (*hugeStore).addMember},
}

// hugeStore is a store of zebu that has an AdminServer.
type hugeStore struct {
	*store
	zebu, admin string
}

func measureHugeStore(ctx context.Context, f *storeFlags, program string) (string, error) {
	smallObjects := max(1, f.objects/smallerBy/namespaces) * namespaces
	small, err := f.newStore(ctx, program, smallObjects)
	if err != nil {
		return "", err
	}
	err = small.runLoads(ctx)
	small.remove()
	if err != nil {
		return "", err
	}
	s, err := f.newHugeStore(ctx, program)
	if err != nil {
		return "", err
	}
	defer s.remove()
	if err := s.runLoads(ctx); err != nil {
		return "", err
	}
	for _, task := range hugeTasks {
		run := func(ctx context.Context) error { return task.run(s, ctx) }
		if err := s.runTask(ctx, task.key, run); err != nil {
			return "", fmt.Errorf("%w\n%s", err, s.Log())
		}
	}
	if err := s.restart(ctx); err != nil {
		return "", err
	}
	return s.report(small), nil
}

func (f *storeFlags) newHugeStore(ctx context.Context, program string) (*hugeStore, error) {
	port, err := freeport.Next()
	if err != nil {
		return nil, err
	}
	config := filepath.Join(f.dir, "zoo.cfg")
	lines := "admin.enableServer=true\nadmin.serverAddress=127.0.0.1\nadmin.serverPort=%d\n"
	if err := os.WriteFile(config, fmt.Appendf(nil, lines, port), 0o644); err != nil {
		return nil, err
	}
	s, err := f.newStore(ctx, program, f.objects, "--zookeeper-config="+config)
	return &hugeStore{s, f.zebu, fmt.Sprint("127.0.0.1:", port)}, err
}

func (s *hugeStore) snapshot(ctx context.Context) error {
	stream, err := s.conns[0].Snapshot(ctx)
	if err != nil {
		return err
	}
	defer stream.Close()
	size, err := io.Copy(io.Discard, stream)
	if err == nil && size < int64(s.objects)*objectSize {
		err = fmt.Errorf("only %d bytes", size)
	}
	return err
}

func (s *hugeStore) backup(ctx context.Context) error {
	dir := filepath.Join(s.dir, "backup")
	defer os.RemoveAll(dir)
	out, err := exec.CommandContext(ctx, s.zebu, "backup", s.admin, dir).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// addMember adds a learner, waits until it has caught up, and removes it again.
func (s *hugeStore) addMember(ctx context.Context) error {
	members, err := peers.NewEtcdCluster(s.dir, "http", 2)
	if err != nil {
		return err
	}
	m := members[1]
	m.InitialCluster = peers.InitialCluster(s.EtcdMember, m)
	added, err := s.conns[0].MemberAddAsLearner(ctx, []string{m.PeerURL})
	if err != nil {
		return err
	}
	flags := append([]string{"--initial-cluster-state=existing"}, storeServerFlags...)
	if err := m.Start(s.program, flags...); err != nil {
		return err
	}
	defer os.RemoveAll(m.DataDir)
	defer m.End(os.Kill)
	defer s.sampleMemory("learner.memory", m.PID())()
	if err := s.awaitCatchUp(ctx, m); err != nil {
		return err
	}
	_, err = s.conns[0].MemberRemove(ctx, added.Member.ID)
	return err
}

// awaitCatchUp waits until a member has all objects, and the updates up to the moment of asking.
// The snapshot alone has all objects, but not the updates that were made during its transfer.
func (s *hugeStore) awaitCatchUp(ctx context.Context, m *peers.EtcdMember) error {
	c, err := dialEtcd(strings.TrimPrefix(m.ClientURL, "http://"))
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, time.Hour)
	defer cancel()
	for !m.Ended() {
		current, err := s.revision(ctx)
		if err != nil {
			return err
		}
		ask, cancel := context.WithTimeout(ctx, time.Second)
		resp, err := c.Get(ask, objectPrefix,
			clientv3.WithPrefix(), clientv3.WithCountOnly(), clientv3.WithSerializable())
		cancel()
		if err == nil && resp.Count == int64(s.objects) && resp.Header.Revision >= current {
			return nil
		}
		if over := wait(ctx, 100*time.Millisecond); over != nil {
			return errors.Join(over, err)
		}
	}
	return fmt.Errorf("the new member exited:\n%s", m.Log())
}

const hugeMethod = `zebu alone, with the loads of the large store on %s objects and on %s.
The figures of the loads are CPU time for each request, or for each object. Memory is anonymous
memory, and the highest of samples every %d ms. Reads cost more in the huge store, because
most of its values are not in the page cache.
`

const hugeNotes = `
The new member itself needs %s MB. The store has %s GB on the disk. After ` + "`kill -9`" + `
it starts in %s s, with %s MB.
`

func (s *hugeStore) report(small *store) string {
	b := newSection("etcd API, a huge store", "hugestore", s.dir)
	fmt.Fprintf(b, hugeMethod, formatCount(s.objects), formatCount(small.objects),
		memoryInterval.Milliseconds())
	t := newTable(b, "huge", "small")
	for _, l := range storeLoads {
		cost := func(of *store) float64 {
			return of.figures[l.key] * 1e6 / float64(cmp.Or(l.requests, of.objects))
		}
		t.add(l.title, "µs", cost(s.store), cost(small))
	}
	t.add("memory during the loads", "MB", s.figures["loads.memory"], small.figures["loads.memory"])
	b.WriteString("\nOn the huge store, while a client updates objects:\n\n" +
		"| | time (s) | slowest update (ms) | memory (MB) |\n|---|---:|---:|---:|\n")
	figure := func(key string) string { return number(s.figures[key]) }
	for _, task := range hugeTasks {
		fmt.Fprintf(b, "| %s | %s | %s | %s |\n",
			task.title, figure(task.key), figure(task.key+".put"), figure(task.key+".memory"))
	}
	fmt.Fprintf(b, hugeNotes,
		figure("learner.memory"), figure("disk"), figure("start"), figure("start.memory"))
	return b.String()
}
