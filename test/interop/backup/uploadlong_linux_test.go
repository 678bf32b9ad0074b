package backup

import (
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/test/harness/level"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// TestDisasters kills the job and all servers at a random moment, with the default interval.
func TestDisasters(t *testing.T) {
	level.NeedLong(t)
	newStore(t)
	var wg sync.WaitGroup
	for lane := range 5 { // the rounds mostly wait
		wg.Go(func() {
			for round := range 10 {
				t.Run(fmt.Sprint(10*lane+round), disaster)
			}
		})
	}
	wg.Wait()
}

func disaster(t *testing.T) {
	s, nodes, dir := newStore(t), startEnsemble(t), t.TempDir()
	public, private := newKey(t)
	p := s.follow(admins(nodes), dir, public, "--keep=2", fmt.Sprintf("--snapshot-every=%ds", 12+rand.N(20)))
	p.await("Uploaded")
	// Each step puts a key and then creates a znode, which gets the next zxid.
	type step struct {
		name  string
		began time.Time
		zxid  proto.Zxid
	}
	var steps []step
	c, e, ctx := nodes[0].connect(), nodes[0].connectEtcd("", ""), timeoutContext(t)
	pace := time.Tick(100 * time.Millisecond)
	for end := time.Now().Add(5*time.Second + rand.N(30*time.Second)); time.Now().Before(end); <-pace {
		name, began := fmt.Sprint("/n", len(steps)), time.Now()
		require.NoError(t, errorOf(e.Put(ctx, name, name)))
		_, stat, err := c.Exists(c.MustCreate(name, name, 0))
		require.NoError(t, err)
		steps = append(steps, step{name, began, proto.Zxid(stat.Czxid)})
	}
	p.kill()
	killed, want := time.Now(), nodes[0].dump()
	for _, n := range nodes {
		n.removeData()
	}
	require.NoError(t, os.RemoveAll(dir))

	z, err := strconv.ParseInt(s.restore(0, `State: +zxid (\w+)`, private, "--verify")[1], 0, 64)
	require.NoError(t, err)
	var lost time.Duration
	for _, step := range steps {
		if step.zxid > proto.Zxid(z) {
			lost = max(lost, killed.Sub(step.began))
			delete(want, step.name)
			delete(want, "/") // its stat counts the children
		}
		if step.zxid-1 > proto.Zxid(z) {
			delete(want, "etcd "+step.name)
		}
	}
	t.Logf("lost %.1f s", lost.Seconds())
	assert.LessOrEqual(t, lost, 15*time.Second)
	for _, n := range nodes {
		n.restore(s.url, s.flag, private, "--new-clients")
	}
	start(nodes...)
	got := nodes[0].dump()
	if lost > 0 {
		delete(got, "/")
	}
	peertest.RequireSameTree(t, "restored", want, got)
}

func TestRequestsOfSteadyWrites(t *testing.T) {
	level.NeedLong(t)
	t.Parallel()
	s, n := newStore(t), startNode(t)
	s.follow(n.admin, t.TempDir()).await("Uploaded")
	const period = 95 * time.Second
	c, requests, pace := n.connect(), s.requests.Load(), time.Tick(50*time.Millisecond)
	for end := time.Now().Add(period); time.Now().Before(end); <-pace {
		require.NoError(t, errorOf(c.Set("/", nil, -1)))
	}
	const startupLists = 3
	perHour := float64(s.requests.Load()-requests-startupLists) / period.Hours()
	t.Logf("%.0f requests an hour", perHour)
	assert.InDelta(t, 350, perHour, 50)
	assert.EqualValues(t, 1+startupLists, s.lists.Load(), "lists")
}

// TestMemoryOfALargeUpload fills the file of a snapshot with random bytes. An upload does not
// decode them.
func TestMemoryOfALargeUpload(t *testing.T) {
	level.NeedLong(t)
	t.Parallel()
	s, n, dir := newStore(t), startNode(t), t.TempDir()
	zebu(t, 0, "Saved", "backup", n.admin, dir)
	b, sum := backups(t, dir)[0], crc32.New(crc32.MakeTable(crc32.Castagnoli))
	f, err := os.Create(filepath.Join(b.Path, "etcd"))
	require.NoError(t, err)
	defer f.Close()
	b.Etcd.Size, err = io.CopyN(io.MultiWriter(f, sum), rand.NewChaCha8([32]byte{}), 2<<30)
	require.NoError(t, err)
	b.Etcd.CRC = sum.Sum32()
	require.NoError(t, b.SaveManifest())
	public, _ := newKey(t)
	p := launchUntil(t.Context(), t, "backup", "-f", n.admin, dir, public, "--upload", s.url, s.flag)
	wait.Within(t, 8*time.Minute, "the upload", func() error {
		if !strings.Contains(p.output(), "Uploaded") {
			return fmt.Errorf("it is incomplete after %d requests", s.requests.Load())
		}
		return nil
	})
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
	require.NoError(t, err)
	peak, err := strconv.Atoi(regexp.MustCompile(`VmHWM:\s*(\d+)`).FindStringSubmatch(string(status))[1])
	require.NoError(t, err)
	t.Logf("the peak was %d KiB", peak)
	assert.Less(t, peak<<10, 100_000_000)
	assert.Len(t, s.keys("/etcd."), 256)
}
