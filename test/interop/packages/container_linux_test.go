package packages

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// engine runs containers of the image in Linux namespaces. Their network has no connection to this
// machine's, so they can use the standard ports.
type engine struct {
	t       *testing.T
	root    string // the unpacked image
	process struct {
		Args, Env []string
		Cwd       string
		User      struct{ UID, GID int }
	}
	bridge string   // pid of a process in the bridge's network namespace
	hosts  []string // the host with the index i has the address 127.1.0.(i+1)
}

func newEngine(t *testing.T, hosts ...string) *engine {
	t.Helper()
	needInstalled(t, "root", "umoci", "nsenter", "ip")
	probe := exec.Command("unshare", "-mnupf", "--mount-proc", "ip", "link", "add", "hub", "type", "bridge")
	if out, err := probe.CombinedOutput(); err != nil {
		peertest.RequirePeer(t, &peers.Missing{What: "a namespace", Why: string(out)})
	}
	dir := t.TempDir()
	run(t, "tar", "-xf", built(t, "*_image_*.tar"), "-C", dir)
	run(t, "umoci", "unpack", "--image", dir+":"+version(t), dir+"/bundle")
	e := &engine{t: t, root: dir + "/bundle/rootfs", hosts: hosts}
	require.NoError(t, json.Unmarshal([]byte(read(t, dir+"/bundle/config.json")), &struct{ Process any }{&e.process}))
	lines := "127.0.0.1 localhost\n"
	for i, host := range hosts {
		lines += fmt.Sprintf("127.1.0.%d %s\n", i+1, host)
	}
	write(t, e.root+"/etc/hosts", lines)
	write(t, e.root+"/dev/null", "")
	require.NoError(t, os.Mkdir(e.root+"/proc", 0o755))
	e.bridge = e.newNetwork()
	e.inNetwork(e.bridge, "ip link add hub up type bridge")
	return e
}

// newNetwork returns the pid of a process in a new network namespace.
func (e *engine) newNetwork() string {
	cmd := exec.Command("sleep", "1h")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	return fmt.Sprint(start(e.t, cmd).cmd.Process.Pid)
}

func (e *engine) inNetwork(pid, script string) {
	e.t.Helper()
	run(e.t, "nsenter", "-n", "-t", pid, "sh", "-ec", script)
}

type container struct {
	e                   *engine
	host, root, network string
	user                string // UID:GID
	env                 []string
	volumes             map[string]string // directories of this machine, by their paths inside
	readOnly            bool              // only volumes can be written
}

func (e *engine) newContainer(host string, env ...string) *container {
	e.t.Helper()
	c := &container{
		e:       e,
		host:    host,
		root:    e.t.TempDir() + "/root",
		network: e.newNetwork(),
		env:     env,
		user:    fmt.Sprint(e.process.User.UID, ":", e.process.User.GID),
		volumes: map[string]string{},
	}
	run(e.t, "cp", "-al", e.root, c.root)
	n := slices.Index(e.hosts, host) + 1
	e.inNetwork(e.bridge,
		fmt.Sprintf("ip link add port%d up master hub type veth peer eth0 netns %s", n, c.network))
	e.inNetwork(c.network, fmt.Sprintf(`ip link set lo up
		ip address del 127.0.0.1/8 dev lo
		ip address add 127.0.0.1/24 dev lo
		echo 1 >/proc/sys/net/ipv4/conf/eth0/route_localnet
		ip address add 127.1.0.%d/24 dev eth0 scope global
		ip link set eth0 up`, n))
	return c
}

// command returns a command that runs in the container with the pid 1.
func (c *container) command(args ...string) *exec.Cmd {
	hostname, _, _ := strings.Cut(c.host, ".")
	script := fmt.Sprintf("hostname %s; mount --bind %q %[2]q; cd %[2]q; ", hostname, c.root) +
		"mount --bind /dev/null dev/null; mount -t proc proc proc; "
	for path, dir := range c.volumes {
		script += fmt.Sprintf("mount --mkdir --bind %q .%s; ", dir, path)
	}
	if c.readOnly {
		script += fmt.Sprintf("mount -o remount,bind,ro %q; ", c.root)
	}
	uid, gid, _ := strings.Cut(c.user, ":")
	script += fmt.Sprintf(`exec unshare -R . -w %s -S %s -G %s /usr/bin/env -i "$@"`, c.e.process.Cwd, uid, gid)
	enter := []string{"-n", "-t", c.network, "sh", "-ec", script, "sh"}
	cmd := exec.Command("nsenter", slices.Concat(enter, c.e.process.Env, c.env, args)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:   syscall.CLONE_NEWPID | syscall.CLONE_NEWUTS,
		Unshareflags: syscall.CLONE_NEWNS,
	}
	return cmd
}

// start runs the image's entry point with its default command.
func (c *container) start() *process {
	return start(c.e.t, c.command(c.e.process.Args...))
}

func (c *container) shell(script string) string {
	c.e.t.Helper()
	return output(c.e.t, c.command("sh", "-ec", script))
}

func (c *container) await(args ...string) {
	c.e.t.Helper()
	await(c.e.t, func() *exec.Cmd { return c.command(args...) })
}

// dial connects from the container's network to an IP address.
func (c *container) dial(network, addr string, timeout time.Duration) (conn net.Conn, err error) {
	namespace, err := os.Open("/proc/" + c.network + "/ns/net")
	if err != nil {
		return nil, err
	}
	defer namespace.Close()
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // so the thread ends with this goroutine
		if err = unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET); err == nil {
			conn, err = net.DialTimeout(network, addr, timeout)
		}
	}()
	<-done
	return conn, err
}

func (p *process) hasEnded() bool {
	var info unix.Siginfo
	const onlyLook = unix.WEXITED | unix.WNOHANG | unix.WNOWAIT
	err := unix.Waitid(unix.P_PID, p.cmd.Process.Pid, &info, onlyLook, nil)
	return err != nil || info.Signo != 0
}

// awaitEnd waits until the process ends, with any exit code.
func (p *process) awaitEnd() {
	p.t.Helper()
	wait.Until(p.t, "the end of a process", p.hasEnded)
	p.cmd.Wait()
}

func (p *process) end(signal os.Signal) {
	p.t.Helper()
	p.cmd.Process.Signal(signal)
	p.awaitEnd()
}

// failure requires that the process ends with an error, and returns its output.
func (p *process) failure() string {
	p.t.Helper()
	p.awaitEnd()
	require.Positive(p.t, p.cmd.ProcessState.ExitCode(), "the exit code")
	return read(p.t, p.log)
}
