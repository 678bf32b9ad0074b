package dist

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"zebu/test/harness/freeport"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// startEntrypoint runs the image's entry point with its default command, in a new directory.
func startEntrypoint(t *testing.T, variables ...string) {
	t.Helper()
	peertest.Program(t, "bash", "bash")
	zebu, err := peers.BuildZebu(t.Context(), false)
	require.NoError(t, err)
	dir := t.TempDir()
	args := []string{"-i", "PATH=" + os.Getenv("PATH"), "ZEBU=" + zebu.Binary, "ZOOCFGDIR=" + dir}
	for _, variable := range variables {
		args = append(args, strings.ReplaceAll(variable, "$", dir))
	}
	args = append(args, "sh", "image/docker-entrypoint.sh", "./zkServer.sh", "start-foreground")
	p, err := peers.StartProcess(dir+"/out", "env", args...)
	require.NoError(t, err)
	t.Cleanup(func() {
		p.End(os.Interrupt)
		if out, _ := os.ReadFile(dir + "/out"); t.Failed() {
			t.Logf("%s", out)
		}
	})
}

// TestConfluentEnsemble forms an ensemble from Confluent's variables. Its members tell systemd when
// they serve.
func TestConfluentEnsemble(t *testing.T) {
	port, err := freeport.NextRange(6)
	require.NoError(t, err)
	systemd, err := net.ListenPacket("unixgram", t.TempDir()+"/notify")
	require.NoError(t, err)
	defer systemd.Close()
	for i := range 2 {
		startEntrypoint(t, "ZOO_CONF_DIR=$", "ZOO_DATA_DIR=$/d", "ZOO_DATA_LOG_DIR=$/d", "ZOO_LOG_DIR=$",
			"NOTIFY_SOCKET="+systemd.LocalAddr().String(), "ZOOKEEPER_ADMIN_ENABLE_SERVER=false",
			fmt.Sprint("ZOOKEEPER_SERVER_ID=", i+1), fmt.Sprint("ZOOKEEPER_CLIENT_PORT=", port+i),
			"ZOOKEEPER_CLIENT_PORT_ADDRESS=127.0.0.1",
			fmt.Sprintf("ZOOKEEPER_SERVERS=127.0.0.1:%d:%d;127.0.0.1:%d:%d", port+2, port+3, port+4, port+5))
	}
	systemd.SetDeadline(time.Now().Add(time.Minute))
	for range 2 {
		message := make([]byte, 100)
		if n, _, err := systemd.ReadFrom(message); string(message[:n]) != "READY=1" {
			t.Fatalf("systemd got %q, %v; want READY=1", message[:n], err)
		}
	}
	first := peertest.Connect(t, time.Minute, fmt.Sprint("127.0.0.1:", port))
	first.MustCreate("/a", "", 0)
	// This needs the parent, which the other member has created.
	peertest.Connect(t, time.Minute, fmt.Sprint("127.0.0.1:", port+1)).MustCreate("/a/b", "", 0)
}

// TestBitnamiRootPassword checks that the first client of a new cluster already needs the password.
func TestBitnamiRootPassword(t *testing.T) {
	port, err := freeport.NextRange(4)
	require.NoError(t, err)
	url := func(i int) string { return fmt.Sprint("http://127.0.0.1:", port+i) }
	for i, name := range []string{"a", "b"} {
		startEntrypoint(t, "ETCD_ROOT_PASSWORD=secret", "ETCD_NAME="+name, "ETCD_DATA_DIR=$/d",
			"ETCD_LISTEN_CLIENT_URLS="+url(i), "ETCD_ADVERTISE_CLIENT_URLS="+url(i),
			"ETCD_LISTEN_PEER_URLS="+url(2+i), "ETCD_INITIAL_ADVERTISE_PEER_URLS="+url(2+i),
			"ETCD_INITIAL_CLUSTER=a="+url(2)+",b="+url(3), "ETCD_BCRYPT_COST=4")
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for i := range 2 {
		c, err := clientv3.New(clientv3.Config{Endpoints: []string{url(i)}, Logger: zap.NewNop()})
		require.NoError(t, err)
		defer c.Close()
		_, err = c.Get(ctx, "a")
		assert.ErrorIs(t, err, rpctypes.ErrUserEmpty, "without a password")
		_, err = c.Authenticate(ctx, "root", "secret")
		assert.NoError(t, err)
	}
}

// TestEntrypointSyncsFiles checks that a power failure cannot leave an empty myid or zoo.cfg, which
// later starts would keep.
func TestEntrypointSyncsFiles(t *testing.T) {
	strace := peertest.Program(t, "strace", "strace")
	zebu, err := peers.BuildZebu(t.Context(), false)
	require.NoError(t, err)
	dir := t.TempDir()
	cmd := exec.CommandContext(t.Context(), strace, "-f", "-y", "-e", "trace=fsync,fdatasync",
		zebu.Binary, "entrypoint", "true")
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	for _, name := range []string{"CONF", "DATA", "DATA_LOG", "LOG"} {
		cmd.Env = append(cmd.Env, "ZOO_"+name+"_DIR="+dir)
	}
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "out: %s", out)
	want(t, string(out), "/myid.tmp>", "/zoo.cfg.tmp>")
}
