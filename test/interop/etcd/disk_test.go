package etcd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/proto"
	"zebu/test/harness/freeport"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
	"zebu/test/harness/zoocfg"
)

// diskServer is a zebu server on a small disk. It records the acknowledged keys.
type diskServer struct {
	t      *testing.T
	disk   *peertest.SmallDisk
	server *peers.Server
	etcd   *clientv3.Client
	keys   int
}

func startOnSmallDisk(t *testing.T, lines ...string) *diskServer {
	t.Helper()
	d := &diskServer{t: t, disk: peertest.NewSmallDisk(t, "200m")}
	port, err := freeport.Next()
	require.NoError(t, err)
	d.server = peertest.StartServer(t, d.disk.Factory(peertest.Zebu(t)), peers.Config{
		Dir: t.TempDir(),
		Extra: append([]string{
			"dataDir=" + d.disk.Dir, "preAllocSize=1024", fmt.Sprintf("etcd.clientPort=%d", port),
		}, lines...),
	})
	d.etcd, err = clientv3.New(clientv3.Config{Endpoints: []string{fmt.Sprintf("127.0.0.1:%d", port)}})
	require.NoError(t, err)
	t.Cleanup(func() { _ = d.etcd.Close() })
	return d
}

// put writes keys until the server refuses one, and returns the error. It writes at most the given
// number.
func (d *diskServer) put(most int) error {
	value := make([]byte, 200_000)
	for i := range value {
		value[i] = byte(rand.Uint32())
	}
	for range most {
		ctx, cancel := context.WithTimeout(d.t.Context(), 10*time.Second)
		_, err := d.etcd.Put(ctx, fmt.Sprint(d.keys), string(value))
		cancel()
		if err != nil {
			return err
		}
		d.keys++
	}
	return nil
}

// requireKeys checks that all acknowledged keys exist.
func (d *diskServer) requireKeys() {
	d.t.Helper()
	ctx, cancel := context.WithTimeout(d.t.Context(), peertest.StepTimeout)
	defer cancel()
	resp, err := d.etcd.Get(ctx, "", clientv3.WithPrefix(), clientv3.WithCountOnly())
	require.NoError(d.t, err)
	if resp.Count < int64(d.keys) {
		d.t.Errorf("%d keys of %d are there", resp.Count, d.keys)
	}
}

func (d *diskServer) restart() {
	d.t.Helper()
	d.server.Kill()
	d.server = peertest.StartServer(d.t, d.server.Factory, d.server.Config)
}

// requireNoStacks checks that the server has not logged stack traces.
func (d *diskServer) requireNoStacks() {
	d.t.Helper()
	if log := d.server.Log(); strings.Contains(log, "goroutine ") || strings.Contains(log, "SIGBUS") {
		d.t.Errorf("the server crashed:\n%s", d.server.LogTail(300))
	}
}

// TestDiskGetsFull writes keys until the disk is nearly full. The server must refuse further keys
// with the same error as etcd at its quota. All other requests must work.
func TestDiskGetsFull(t *testing.T) {
	d := startOnSmallDisk(t)
	if err := d.put(2000); !errors.Is(err, rpctypes.ErrNoSpace) {
		t.Fatalf("after %d keys: %v, want %v", d.keys, err, rpctypes.ErrNoSpace)
	}
	d.requireKeys()
	peertest.Connect(t, 10*time.Second, d.server.Addr).MustCreate("/a", "", 0)
	_, err := d.etcd.Delete(t.Context(), "0")
	assert.NoError(t, err, "delete")
	d.keys--
	d.restart()
	d.requireKeys()
	d.requireNoStacks()
}

// TestOtherProgramFillsDisk fills the disk while keys are written. The server may refuse the keys,
// or stop with a clear message. When there is space again, it must work and have all acknowledged
// keys.
func TestOtherProgramFillsDisk(t *testing.T) {
	d := startOnSmallDisk(t)
	require.NoError(t, d.put(30))
	remove := d.disk.Fill()
	require.Error(t, d.put(2000), "the server accepts keys on a full disk")
	d.requireNoStacks()
	remove()
	d.restart()
	d.requireKeys()
	assert.NoError(t, d.put(10))
}

// requireProbe checks the status and a part of the answer to an HTTP probe.
func (d *diskServer) requireProbe(path string, status int, text string) {
	d.t.Helper()
	resp, err := http.Get("http://" + d.etcd.Endpoints()[0] + path)
	require.NoError(d.t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != status || !strings.Contains(string(body), text) {
		d.t.Errorf("%s: got %s, %q and %v, want %d and %q", path, resp.Status, body, err, status, text)
	}
}

func (d *diskServer) requireSpaceAlarms(want int) {
	d.t.Helper()
	resp, err := d.etcd.AlarmList(d.t.Context())
	if err != nil || strings.Count(fmt.Sprint(resp.Alarms), "NOSPACE") != want {
		d.t.Errorf("got %v and %v, want %d alarms", resp, err, want)
	}
}

// fillExcept lets another program take all but some bytes of the free space.
func (d *diskServer) fillExcept(free int64) (remove func()) {
	d.t.Helper()
	remove = d.disk.Fill()
	filler, err := os.Stat(d.disk.Path("filler"))
	if err == nil {
		err = os.Truncate(d.disk.Path("filler"), filler.Size()-free)
	}
	require.NoError(d.t, err)
	return remove
}

func TestAlarmWhilePutsAreRefused(t *testing.T) {
	d := startOnSmallDisk(t)
	remove := d.fillExcept(40 << 20)
	require.ErrorIs(t, d.put(100), rpctypes.ErrNoSpace)
	_, err := d.etcd.AlarmDisarm(t.Context(), &clientv3.AlarmMember{})
	assert.NoError(t, err, "disarm")
	d.requireSpaceAlarms(1)
	d.requireProbe("/health", http.StatusServiceUnavailable, "ALARM NOSPACE")
	for _, path := range []string{"/livez", "/readyz", "/health?exclude=NOSPACE&serializable=true"} {
		d.requireProbe(path, http.StatusOK, "")
	}
	remove()
	d.requireSpaceAlarms(0)
	d.requireProbe("/health", http.StatusOK, "true")
	assert.NoError(t, d.put(1))
}

// rewriteZnode adds megabytes to the log, and nothing to the data.
func (d *diskServer) rewriteZnode(megabytes int) error {
	c, err := peertest.ConnectRaw(d.server.Addr, 10*time.Second)
	if err != nil {
		return err
	}
	defer c.Close()
	request := &proto.SetDataRequest{Path: "/", Data: make([]byte, 100_000), Version: -1}
	for i := 0; i < 10*megabytes && err == nil; i++ {
		_, err = c.MustCall(proto.OpSetData, request)
	}
	return err
}

// TestGetsOutOfFullDisk lets another program take all free space for good, so that the log fails.
// The server must start from its reserve, and purge the logs that it had to keep until then.
func TestGetsOutOfFullDisk(t *testing.T) {
	d := startOnSmallDisk(t, "autopurge.purgeInterval=1")
	require.NoError(t, errors.Join(d.put(5), d.rewriteZnode(30)))
	wait.Until(t, "a write that fails", func() bool {
		d.disk.Fill()
		return d.rewriteZnode(2) != nil
	})
	d.restart()
	d.requireKeys()
	require.NoError(t, d.rewriteZnode(120))
	d.requireNoStacks()
}

// The logs hold the space that puts need, and no client writes anything else.
func TestPurgesWhilePutsAreRefused(t *testing.T) {
	d := startOnSmallDisk(t, "autopurge.purgeInterval=1")
	require.NoError(t, errors.Join(d.put(5), d.rewriteZnode(30)))
	logBytes := func() (total int64) {
		logs, _ := filepath.Glob(d.disk.Path("version-2/log.*")) // the pattern is valid
		for _, log := range logs {
			if info, err := os.Stat(log); err == nil {
				total += info.Size()
			}
		}
		return total
	}
	// The server leaves logs of up to 8 MiB alone, and the last one is preallocated.
	const left = 10 << 20
	if before := logBytes(); before <= left {
		t.Fatalf("the logs have %d bytes, want more than %d", before, left)
	}
	d.fillExcept(12 << 20)
	wait.Until(t, "a purge", func() bool {
		_, _ = d.etcd.Put(t.Context(), "a", "") // the server refuses most of these
		return logBytes() <= left
	})
}

// checkFactory checks the configuration instead of starting a server.
type checkFactory struct{ *peers.Zebu }

func (f checkFactory) Command(cfg string, _ []string) *exec.Cmd {
	return exec.Command(f.Binary, "config", "check", cfg)
}

// TestStartOnFullDisk checks that a server with the etcd API does not start without enough disk
// space, and that the configuration check reports it.
func TestStartOnFullDisk(t *testing.T) {
	disk, zebu := peertest.NewSmallDisk(t, "20m"), peertest.Zebu(t)
	text := "dataDir=" + disk.Dir + "/data\nclientPort=0\nclientPortAddress=127.0.0.1\netcd.clientPort=0\nadmin.enableServer=false\n"
	cfg := zoocfg.Write(t, t.TempDir(), text)
	for _, factory := range []peers.Factory{checkFactory{zebu}, zebu} {
		out, err := disk.Factory(factory).Command(cfg, nil).CombinedOutput()
		assert.Error(t, err)
		assert.Contains(t, string(out), "20.0 MiB are free, 24.0 MiB are needed")
	}
}
