package main

import (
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

	"zebu/test/harness/peers"
)

// smallerBy is how many times the huge store is larger than the one that it is compared with.
const smallerBy = 50

func hugeStoreCommand() *cobra.Command {
	b := new(storeBench)
	return b.newStoreCommand("hugestore",
		"Measure zebu with more objects than etcd is made for; needs 50 GB of disk",
		10_000_000, b.measureHugeStore)
}

// hugeTasks are what an operator does with a store while clients write.
var hugeTasks = []struct {
	key, title string
	run        func(*store, context.Context) error
}{
	{"compaction", "compaction", (*store).compact},
	{"snapshot", "snapshot, as for `etcdctl snapshot save`", (*store).snapshot},
	{"backup", "`zebu backup`", (*store).backup},
	{"member", "a new member catches up", (*store).addMember},
}

func (b *storeBench) measureHugeStore(ctx context.Context, zebu *serverKind) error {
	smallObjects := max(1, b.objects/smallerBy/namespaces) * namespaces
	small := &trial[*store]{
		systems: []system{{"small", []*serverKind{zebu}}},
		start: func(ctx context.Context, in *instance) (*store, error) {
			return startStore(ctx, in, smallObjects)
		},
		steps: []step[*store]{loadsStep},
	}
	huge := &trial[*store]{
		systems: []system{{"huge", []*serverKind{zebu}}},
		start:   b.startWithAdminServer,
		steps:   []step[*store]{loadsStep},
	}
	for _, task := range hugeTasks {
		huge.steps = append(huge.steps, taskStep(task.key, task.run))
	}
	huge.steps = append(huge.steps, restartStep)
	var rows []row
	for _, l := range storeLoads {
		rows = append(rows, row{l.title, "µs", lastOf(l.key + ".each")})
	}
	rows = append(rows, row{"memory during the loads", "MB", lastOf("loads.memory")})
	return b.run(ctx, benchmark{
		title:  "etcd API, a huge store",
		trials: []runnable{small, huge},
		body: []block{
			prose(hugeMethod,
				formatCount(b.objects), formatCount(smallObjects), memoryInterval.Milliseconds()),
			ratioTable(columnOf("huge"), columnOf("small"), rows),
			writeHugeTasks,
		},
	})
}

func (b *storeBench) startWithAdminServer(ctx context.Context, in *instance) (*store, error) {
	admin, lines, err := adminPort()
	if err != nil {
		return nil, err
	}
	config := filepath.Join(in.dir, "zoo.cfg")
	if err := os.WriteFile(config, []byte(strings.Join(lines, "\n")+"\n"), 0o644); err != nil {
		return nil, err
	}
	s, err := startStore(ctx, in, b.objects, "--zookeeper-config="+config)
	if err != nil {
		return nil, err
	}
	s.admin = admin
	return s, nil
}

func (s *store) snapshot(ctx context.Context) error {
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

func (s *store) backup(ctx context.Context) error {
	dir := filepath.Join(s.dir, "backup")
	defer os.RemoveAll(dir)
	cmd := exec.CommandContext(ctx, s.runner.zebu, "backup", "--auth", asSuper, s.admin, dir)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// addMember adds a learner, waits until it has caught up, and removes it again.
func (s *store) addMember(ctx context.Context) error {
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
	if err := m.Start(s.kinds[0].program, flags...); err != nil {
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
func (s *store) awaitCatchUp(ctx context.Context, m *peers.EtcdMember) error {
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

const hugeMethod = `zebu alone, with the same loads on %s objects and on %s. Times are CPU time per
request or object. Memory is the peak anonymous memory, sampled every %d ms. Reads cost more in the
huge store, because most of its values are not in the page cache.
`

const hugeNotes = `
The new member itself needs %s MB. The store has %s GB on the disk. After ` + "`kill -9`" + `
it starts in %s s, with %s MB.
`

func writeHugeTasks(out *strings.Builder, r *results) {
	out.WriteString("\nOn the huge store, while a client updates objects:\n\n" +
		"| | time (s) | slowest update (ms) | memory (MB) |\n|---|---:|---:|---:|\n")
	cell := func(key string) string { return number(lastOf(key)(r, "huge")) }
	for _, task := range hugeTasks {
		fmt.Fprintf(out, "| %s | %s | %s | %s |\n",
			task.title, cell(task.key), cell(task.key+".put"), cell(task.key+".memory"))
	}
	fmt.Fprintf(out, hugeNotes,
		cell("learner.memory"), cell("disk"), cell("start"), cell("start.memory"))
}
