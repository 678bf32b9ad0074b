package peertest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"zebu/test/harness/peers"
)

// SmallDisk is a file system in memory. Only servers from its [SmallDisk.Factory] can see it.
type SmallDisk struct {
	t      *testing.T
	Dir    string // path of the disk for those servers
	holder *exec.Cmd
}

// NewSmallDisk creates a file system. The size is written as for mount, such as "100m". The test is
// skipped if the user may not mount file systems.
func NewSmallDisk(t *testing.T, size string) *SmallDisk {
	t.Helper()
	d := &SmallDisk{t: t, Dir: t.TempDir()}
	// The process prints a line when the file system is mounted. Then it only keeps the namespace
	// alive.
	const script = `mount -t tmpfs -o "size=$0" none "$1" && echo && exec sleep 1000000`
	d.holder = exec.Command("unshare", "-rm", "sh", "-c", script, size, d.Dir)
	peers.KillWithParent(d.holder)
	out, err := d.holder.StdoutPipe()
	if err == nil {
		err = d.holder.Start()
	}
	if err == nil {
		t.Cleanup(func() {
			_ = d.holder.Process.Kill() // it sleeps until then
			_ = d.holder.Wait()
		})
		_, err = out.Read(make([]byte, 1))
	}
	if err != nil {
		why := "unshare -rm cannot mount one: " + err.Error()
		RequirePeer(t, &peers.Missing{What: "a small file system", Why: why})
	}
	return d
}

// Path returns the path of a file on the disk for the test's process.
func (d *SmallDisk) Path(name string) string {
	return filepath.Join("/proc", strconv.Itoa(d.holder.Process.Pid), "root", d.Dir, name)
}

// Fill fills the disk. It returns a function that frees the space again.
func (d *SmallDisk) Fill() (remove func()) {
	d.t.Helper()
	f, err := os.Create(d.Path("filler"))
	if err != nil {
		d.t.Fatal(err)
	}
	defer f.Close()
	for block := make([]byte, 1<<20); len(block) > 0; {
		if _, err := f.Write(block); err != nil {
			block = block[:len(block)/2]
		}
	}
	return func() {
		d.t.Helper()
		if err := os.Remove(f.Name()); err != nil {
			d.t.Fatal(err)
		}
	}
}

// Factory returns a factory whose servers can see the disk.
func (d *SmallDisk) Factory(m peers.Factory) peers.Factory { return &diskFactory{m, d} }

type diskFactory struct {
	peers.Factory
	disk *SmallDisk
}

// Command implements [peers.Factory].
func (f *diskFactory) Command(cfg string, properties []string) *exec.Cmd {
	pid := strconv.Itoa(f.disk.holder.Process.Pid)
	args := []string{"-t", pid, "-U", "-m", "--preserve-credentials"}
	return exec.Command("nsenter", append(args, f.Factory.Command(cfg, properties).Args...)...)
}
