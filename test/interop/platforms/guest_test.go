package platforms

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"
)

// The guest's only link leads to the network namespace of the test.
const (
	hostIP  = "10.0.2.2"
	guestIP = "10.0.2.15"
)

// kernelOptions turn off what is slow under emulation, or takes a slow machine for a broken one.
// The command of process 1 follows.
const kernelOptions = "root=/dev/nvme0n1 rootwait rw devtmpfs.mount=1 console=ttyS0 quiet " +
	"mitigations=off init_on_alloc=0 cryptomgr.notests apparmor=0 nokaslr norandmaps " +
	"no_timer_check tsc=reliable nowatchdog init=/start -- "

// systemd is the usual command for process 1 of a guest.
const systemd = "/sbin/init"

// guest is an emulated machine with Debian 13.
type guest struct {
	t     *testing.T
	image string // the folder with the results of disk.sh
	share string // the disk with the files of the test
	qemu  *process
	ssh   *ssh.Client
}

// guestImage returns the argument for [newGuest].
func guestImage(t *testing.T) string {
	t.Helper()
	installDebian(t, "qemu-system-x86", "e2fsprogs", "openssh-client")
	return cachedScript(t, "disk", debianRoot(t))
}

// newGuest returns a guest that has the files in /share. It does not run yet.
func newGuest(t *testing.T, image string, files ...string) *guest {
	t.Helper()
	g := &guest{t: t, image: image, share: t.TempDir() + "/share.img"}
	dir := t.TempDir()
	run(t, append([]string{"cp", "-L", "-t", dir}, files...)...)
	run(t, "mke2fs", "-q", "-t", "ext4", "-d", dir, g.share, "1G")
	run(t, "ip", "tuntap", "add", "tap0", "mode", "tap")
	run(t, "ip", "address", "add", hostIP+"/24", "dev", "tap0")
	run(t, "ip", "link", "set", "tap0", "up")
	return g
}

// boot starts the guest with a new copy of its root disk, and with more options for qemu.
//
// With -icount, the clock of a busy guest counts instructions. So timeouts in the guest depend
// little on the load of this machine.
func (g *guest) boot(command string, qemu ...string) {
	t := g.t
	t.Helper()
	step(t, "boot")
	args := strings.Fields(`qemu-system-x86_64 -nodefaults -display none -serial stdio
		-accel tcg,tb-size=1024 -cpu qemu64,+ssse3,+sse4.1,+sse4.2,+popcnt -icount 1
		-m 3072 -device nvme,drive=root,serial=root
		-device virtio-rng-pci -device virtio-net-pci,netdev=link,romfile=
		-netdev tap,id=link,ifname=tap0,script=no,downscript=no`)
	args = append(args,
		"-kernel", g.image+"/vmlinuz",
		"-append", kernelOptions+command,
		"-drive", "if=none,id=root,format=raw,snapshot=on,file="+g.image+"/root.img",
		"-drive", "if=virtio,format=raw,readonly=on,file="+g.share)
	g.qemu = start(t, append(args, qemu...)...)
	g.connect()
}

// reboot restarts a guest with systemd, and waits until all its units have started.
func (g *guest) reboot() {
	g.t.Helper()
	step(g.t, "reboot")
	g.try("systemctl stop ssh; systemctl start --no-block reboot.target") // the reply may get lost
	g.ssh.Close()
	g.connect()
	g.sh("systemctl is-system-running --wait || true") // it fails if any unit has failed
}

func (g *guest) connect() {
	t := g.t
	t.Helper()
	key, err := ssh.ParsePrivateKey([]byte(read(t, g.image+"/key")))
	require.NoError(t, err)
	hostKey, _, _, _, err := ssh.ParseAuthorizedKey([]byte(read(t, g.image+"/host.pub")))
	require.NoError(t, err)
	config := &ssh.ClientConfig{
		User:              "root",
		Auth:              []ssh.AuthMethod{ssh.PublicKeys(key)},
		HostKeyCallback:   ssh.FixedHostKey(hostKey),
		HostKeyAlgorithms: []string{hostKey.Type()},
		Timeout:           10 * time.Second,
	}
	poll(t, "the guest's sshd", func() error {
		g.ssh, err = ssh.Dial("tcp", guestIP+":22", config)
		return err
	})
}

// try runs a script in the guest until its first failure, and returns all its output.
func (g *guest) try(script string) (string, error) {
	client := g.ssh
	defer time.AfterFunc(deadline, func() { client.Close() }).Stop()
	session, err := client.NewSession()
	require.NoError(g.t, err)
	defer session.Close()
	out, err := session.CombinedOutput("set -e; PATH=$PATH:/share\n" + script)
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return string(out), err
}

// sh runs a script that must succeed, and whose output must contain the given parts.
func (g *guest) sh(script string, parts ...string) string {
	g.t.Helper()
	out, err := g.try(script)
	require.NoError(g.t, err)
	contains(g.t, out, parts...)
	return out
}

// await repeats a script until it succeeds.
func (g *guest) await(script string) {
	g.t.Helper()
	poll(g.t, "the success of a script", func() error {
		_, err := g.try(script)
		return err
	})
}

func (g *guest) write(path, text string) {
	g.t.Helper()
	g.sh(fmt.Sprintf("install -D -m 644 /dev/stdin %s <<'END'\n%s\nEND", path, text))
}

// logOnFailure logs the output of a script if the test has failed. Tests defer it.
func (g *guest) logOnFailure(script string) {
	if g.t.Failed() {
		out, _ := g.try(script)
		g.t.Logf("%s:\n%s", script, out)
	}
}
