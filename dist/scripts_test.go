package dist

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/certstest"
	"zebu/test/harness/freeport"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

func TestMain(m *testing.M) {
	code := m.Run()
	peers.RemoveBuild()
	os.Exit(code)
}

// fakeZebu prints its arguments and the flags in its environment. If the configuration file
// contains the word "wait", it then waits for SIGTERM. The real zebu handles the commands whose
// results the scripts need.
const fakeZebu = `#!/usr/bin/env bash
case "$1 $2" in
config\ * | status\ * | launch\ * | *\ check-stopped | *\ initialize) exec "$REAL_ZEBU" "$@" ;;
esac
printf 'arg<%s>\n' "$@"
echo "env<${SERVER_JVMFLAGS:-}><${JVMFLAGS:-}>"
if grep -q wait "${!#}" 2>/dev/null; then
	trap 'exit 0' TERM
	: >"$TMPDIR/started"
	while :; do read -rt 0.1 <> <(:) || true; done
fi
`

// fakeSleep replaces the second for which "zkServer.sh start" waits. It returns when fakeZebu has
// started or ended, or after a minute.
const fakeSleep = `sleep() {
	if [[ $1 != 1 ]]; then command sleep "$1"; return; fi
	local deadline=$((SECONDS + 60))
	while [[ ! -e $TMPDIR/started && $SECONDS -lt $deadline ]] && kill -0 $! 2>/dev/null; do
		command sleep 0.02
	done
}
`

// installation is a directory with the scripts, fakeZebu and a configuration.
type installation struct {
	dir, bin, cfg string
	env           []string
}

func install(t *testing.T, cfg string) *installation {
	t.Helper()
	peertest.Program(t, "bash", "bash")
	zebu, err := peers.BuildZebu(t.Context(), false)
	require.NoError(t, err)
	dir := t.TempDir()
	b := &installation{dir: dir, bin: filepath.Join(dir, "bin"), cfg: filepath.Join(dir, "conf", "zoo.cfg")}
	for _, d := range []string{b.bin, filepath.Join(dir, "conf"), filepath.Join(dir, "data"), filepath.Join(dir, "tmp")} {
		require.NoError(t, os.Mkdir(d, 0o755))
	}
	scripts, err := filepath.Glob("*.sh")
	require.NoError(t, err)
	for _, name := range append(scripts, "java") {
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		b.write(t, filepath.Join(b.bin, name), string(text))
	}
	b.write(t, filepath.Join(b.bin, "zebu"), fakeZebu)
	b.write(t, filepath.Join(dir, "conf", "zookeeper-env.sh"), fakeSleep)
	b.write(t, b.cfg, "dataDir="+dir+"/data\n"+cfg)
	b.env = []string{"PATH=" + os.Getenv("PATH"), "HOSTNAME=host", "USER=user", "TMPDIR=" + filepath.Join(dir, "tmp"), "REAL_ZEBU=" + zebu.Binary}
	return b
}

func (in *installation) write(t *testing.T, path, text string) {
	t.Helper()
	require.NoError(t, os.WriteFile(path, []byte(text), 0o755))
}

// run runs a script and returns its exit code and its output, including standard error.
func (in *installation) run(t *testing.T, script string, args ...string) (string, int) {
	t.Helper()
	cmd := exec.Command(filepath.Join(in.bin, script), args...)
	cmd.Env = in.env
	cmd.Dir = in.dir
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		t.Fatalf("got %v, want nil or an exit code", err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

func want(t *testing.T, out string, parts ...string) {
	t.Helper()
	for _, p := range parts {
		assert.Contains(t, out, p)
	}
}

func TestStartForeground(t *testing.T) {
	b := install(t, "clientPort=2181\n")
	out, code := b.run(t, "zkServer.sh", "start-foreground")
	want(t, out, "arg<server>\narg<--config>\narg<"+b.bin+"/../conf/zoo.cfg>\nenv<><>")
	assert.Zero(t, code)
	b.env = append(b.env, "SERVER_JVMFLAGS=-Dzookeeper.snapCount=7 -Xmx1g", "JVMFLAGS=-Dx=1")
	out, _ = b.run(t, "zkServer.sh", "start-foreground", b.cfg)
	want(t, out, "Using config: "+b.cfg, "arg<"+b.cfg+">", "env<-Dzookeeper.snapCount=7 -Xmx1g><-Dx=1>")
}

func TestConfigDirectory(t *testing.T) {
	b := install(t, "clientPort=2181\n")
	other := filepath.Join(b.dir, "other dir")
	require.NoError(t, os.Mkdir(other, 0o755))
	b.write(t, filepath.Join(other, "my.cfg"), "dataDir="+b.dir+"/data\n")
	b.write(t, filepath.Join(other, "java.env"), "export SERVER_JVMFLAGS=\"-Dfrom=java.env $UNSET\"\n")
	b.write(t, filepath.Join(other, "zookeeper-env.sh"), "ZOO_LOG_DIR="+b.dir+"/logs\n")
	for name, args := range map[string][]string{
		"--config":  {"--config", other, "print-cmd", "my.cfg"},
		"ZOOCFGDIR": {"print-cmd", "my.cfg"},
	} {
		t.Run(name, func(t *testing.T) {
			c := *b
			if name == "ZOOCFGDIR" {
				c.env = append(c.env, "ZOOCFGDIR="+other)
			}
			out, code := c.run(t, "zkServer.sh", args...)
			want(t, out, "zebu server --config ", "other\\ dir/my.cfg", "> "+b.dir+"/logs/zookeeper-user-server-host.out")
			assert.Zero(t, code)
			args[len(args)-2] = "start-foreground"
			out, _ = c.run(t, "zkServer.sh", args...)
			want(t, out, "env<-Dfrom=java.env ><>")
		})
	}
}

func TestStartStop(t *testing.T) {
	b := install(t, "# wait\n")
	pidFile := filepath.Join(b.dir, "data", "zookeeper_server.pid")
	t.Cleanup(func() { b.run(t, "zkServer.sh", "stop") })
	out, code := b.run(t, "zkServer.sh", "start")
	want(t, out, "Starting zookeeper ... STARTED")
	require.Zero(t, code)
	pid, err := os.ReadFile(pidFile)
	require.NoError(t, err)
	out, code = b.run(t, "zkServer.sh", "start")
	want(t, out, "already running as process "+string(pid)+".")
	if code != 1 {
		t.Errorf("second start: exit code %d", code)
	}
	out, code = b.run(t, "zkServer.sh", "stop")
	want(t, out, "Stopping zookeeper ... STOPPED")
	_, err = os.Stat(pidFile)
	assert.Zero(t, code)
	assert.ErrorIs(t, err, os.ErrNotExist)
	out, _ = b.run(t, "zkServer.sh", "stop")
	want(t, out, "no zookeeper to stop (could not find file "+pidFile+")")
	log, err := os.ReadFile(filepath.Join(b.bin, "..", "logs", "zookeeper-user-server-host.out"))
	require.NoError(t, err)
	want(t, string(log), "arg<server>")
}

func TestStartThatFails(t *testing.T) {
	b := install(t, "")
	out, code := b.run(t, "zkServer.sh", "start")
	want(t, out, "FAILED TO START", "arg<server>")
	assert.Equal(t, 1, code)
}

func TestStatus(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	done := make(chan struct{})
	go func() {
		defer close(done)
		answerSrvr(l)
	}()
	t.Cleanup(func() { l.Close(); <-done })
	port := l.Addr().(*net.TCPAddr).Port
	for name, cfg := range map[string]string{
		"clientPort":  fmt.Sprintf("clientPort = %d\nclientPortAddress=127.0.0.1\n", port),
		"server line": fmt.Sprintf("server.3=h:1:2;127.0.0.1:%d\n", port),
	} {
		t.Run(name, func(t *testing.T) {
			b := install(t, cfg)
			b.write(t, filepath.Join(b.dir, "data", "myid"), "3\n")
			out, code := b.run(t, "zkServer.sh", "status")
			want(t, out, fmt.Sprintf("Client port found: %d. Client address: 127.0.0.1. Client SSL: false.\nMode: standalone\n", port))
			assert.Zero(t, code)
		})
	}
}

// TestStatusTLS asks a server that has only a port for TLS.
func TestStatusTLS(t *testing.T) {
	pair := certstest.Member(t, nil, "zk1.example")
	l, err := tls.Listen("tcp", "127.0.0.1:0", certstest.ServerConfig(t, pair, pair))
	require.NoError(t, err)
	done := make(chan struct{})
	go func() {
		defer close(done)
		answerSrvr(l)
	}()
	t.Cleanup(func() { l.Close(); <-done })
	port, files := l.Addr().(*net.TCPAddr).Port, certstest.Dir(t, pair, pair)
	b := install(t, fmt.Sprintf("secureClientPort=%d\nsecureClientPortAddress=127.0.0.1\n"+
		"ssl.keyStore.location=%s\nssl.trustStore.location=%s\n", port, files, files))
	out, code := b.run(t, "zkServer.sh", "status")
	want(t, out, fmt.Sprintf("Client port found: %d. Client address: 127.0.0.1. Client SSL: true.\n"+
		"Mode: standalone\n", port))
	assert.Zero(t, code)
}

// answerSrvr answers srvr on every connection until l is closed.
func answerSrvr(l net.Listener) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		word := make([]byte, 4)
		if _, err := bufio.NewReader(c).Read(word); err == nil && string(word) == "srvr" {
			fmt.Fprint(c, "Zookeeper version: 3.9.5\nZxid: 0x5\nMode: standalone\nNode count: 5\n")
		}
		c.Close()
	}
}

func TestStatusOfNothing(t *testing.T) {
	port, err := freeport.Next()
	require.NoError(t, err)
	b := install(t, fmt.Sprintf("clientPort=%d\nclientPortAddress=127.0.0.1\n", port))
	out, code := b.run(t, "zkServer.sh", "status")
	want(t, out, "Error contacting service. It is probably not running.")
	assert.Equal(t, 1, code)
}

func TestOtherVerbs(t *testing.T) {
	b := install(t, "")
	out, code := b.run(t, "zkServer.sh", "version")
	want(t, out, "arg<version>")
	assert.Zero(t, code, "version")
	out, code = b.run(t, "zkServer.sh", "dance")
	want(t, out, "Usage: ")
	assert.Equal(t, 2, code, "dance")
	out, code = b.run(t, "zkServer.sh", "start", "none.cfg")
	want(t, out, "none.cfg does not exist")
	if code != 1 {
		t.Errorf("no file: exit code %d", code)
	}
}

func TestCLI(t *testing.T) {
	b := install(t, "")
	out, code := b.run(t, "zkCli.sh", "-server", "h:1", "set", "/a", "two words")
	want(t, out, "arg<cli>\narg<-zkcli>\narg<-server>\narg<h:1>\narg<set>\narg</a>\narg<two words>\n")
	assert.Zero(t, code)
	out, _ = b.run(t, "zkCli.sh")
	want(t, out, "arg<cli>\narg<-zkcli>\nenv")
	require.NoError(t, os.Remove(filepath.Join(b.bin, "zebu")))
	out, code = b.run(t, "zkCli.sh", "ls", "/")
	want(t, out, "cannot find zebu in", "Set ZEBU")
	if code != 1 {
		t.Errorf("without zebu: exit code %d", code)
	}
}

func TestJava(t *testing.T) {
	b := install(t, "")
	out, _ := b.run(t, "java", "-cp", "/a b/x.jar:y.jar", "-Xmx100m", "-Dfile.encoding=UTF-8", "-Da=b c", "-XX:+UseG1GC",
		"org.apache.zookeeper.server.quorum.QuorumPeerMain", b.cfg)
	want(t, out, "arg<server>\narg<-Dfile.encoding=UTF-8>\narg<-Da=b c>\narg<-->\narg<"+b.cfg+">\n")
	out, _ = b.run(t, "java", "-cp", "x", "-Dzookeeper.log.dir=/l", "org.apache.zookeeper.server.PurgeTxnLog", "/logs", "/data", "-n", "5")
	want(t, out, "arg<datadir>\narg<purge>\narg</logs>\narg</data>\narg<-n>\narg<5>\n")
	out, _ = b.run(t, "java", "-classpath", "x", "org.apache.zookeeper.server.ZooKeeperServerMain", "2181", "/data")
	want(t, out, "arg<server>\narg<-->\narg<2181>\narg</data>\n")

	other := filepath.Join(b.dir, "real")
	require.NoError(t, os.Mkdir(other, 0o755))
	b.write(t, filepath.Join(other, "java"), "#!/bin/sh\necho real java \"$@\"\n")
	b.env = append(b.env, "PATH="+b.bin+":"+other+":"+os.Getenv("PATH"))
	out, _ = b.run(t, "java", "-version")
	want(t, out, "real java -version")
	out, _ = b.run(t, "java", "-cp", "x", "org.apache.zookeeper.ZooKeeperMain", "-server", "h")
	want(t, out, "real java -cp x org.apache.zookeeper.ZooKeeperMain -server h")
	b.env = append(b.env, "ZEBU_JAVA=/bin/echo")
	out, _ = b.run(t, "java", "-jar", "x.jar")
	want(t, out, "-jar x.jar")
}
