package connect

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/zoocfg"
)

// fakeProc returns a directory like /proc, with a process of the user uid for each command.
func fakeProc(t *testing.T, uid int, root, workDir string, commands ...string) string {
	proc := t.TempDir()
	for pid, command := range commands {
		dir := fmt.Sprint(proc, "/", pid)
		err := errors.Join(
			os.Mkdir(dir, 0o700),
			os.WriteFile(dir+"/cmdline", []byte(strings.ReplaceAll(command, " ", "\x00")), 0o600),
			os.WriteFile(dir+"/status", fmt.Appendf(nil, "Uid:\t%d\t0\t0\t0\n", uid), 0o600),
			os.Symlink(root, dir+"/root"),
			os.Symlink(workDir, dir+"/cwd"))
		require.NoError(t, err)
	}
	return proc
}

func TestRunningServerOutranksLeftoverFile(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o022))
	newFile := func() string { return zoocfg.Write(t, t.TempDir(), "") }
	leftover, used, second, exposed := newFile(), newFile(), newFile(), newFile()
	require.NoError(t, os.Chmod(filepath.Dir(exposed), 0o777|os.ModeSticky))
	own := func(commands ...string) string {
		return fakeProc(t, os.Geteuid(), "/", filepath.Dir(used), commands...)
	}
	const zebu, java = "/usr/bin/zebu server ", "java org.apache.zookeeper.server.Main "
	for name, c := range map[string]struct{ proc, want string }{
		"zebu":            {own(zebu + used), used},
		"ZooKeeper":       {own(java + used), used},
		"a relative path": {own(zebu + "--config=zoo.cfg"), used},
		"the usual file":  {own(zebu + leftover), ""},
		"two servers":     {own(zebu+used, zebu+second), ""},
		"another program": {own("grep server " + used), ""},
		"an exposed file": {own(zebu + exposed), ""},
		"no argument":     {own(zebu+used, zebu), ""},
		"unknown cwd":     {fakeProc(t, 0, "/", "/missing", zebu+used, zebu+"zoo.cfg"), ""},
		"not Java":        {own("sh org.apache.zookeeper.server.Main " + used), ""},
		"beside a tool":   {own(zebu+used, "java org.apache.zookeeper.server.PurgeTxnLog"), used},
		"another user":    {fakeProc(t, 54321, "/", "/", zebu+used), ""},
		"in a container":  {fakeProc(t, 0, t.TempDir(), "/", zebu+used), ""},
	} {
		assert.Equal(t, c.want, runningFile(c.proc, leftover), name)
	}
}

func TestUntrustedProcessCannotBringBackLeftover(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o022))
	leftover, used := zoocfg.Write(t, t.TempDir(), ""), zoocfg.Write(t, t.TempDir(), "")
	proc := fakeProc(t, 0, "/", "/", "zebu server "+leftover, "zebu server "+used)
	for uid, want := range map[int]string{0: leftover, 54321: used} {
		status := fmt.Appendf(nil, "Uid:\t%d\t0\t0\t0\n", uid)
		require.NoError(t, os.WriteFile(proc+"/0/status", status, 0o600))
		if got := runningFile(proc, leftover); (got == used) != (want == used) {
			t.Errorf("user %d: runningFile returns %q, want the choice of %q", uid, got, want)
		}
		if got := chooseFile([]string{leftover, used}, os.DirFS(proc)); got != want {
			t.Errorf("user %d: chooseFile returns %q, want %q", uid, got, want)
		}
		err := checkLeftover(leftover, serverArguments(os.DirFS(proc), leftover))
		if warns := want == used; (err != nil) != warns {
			t.Errorf("user %d: got %v, want a warning: %t", uid, err, warns)
		}
	}
}

func TestGroupWritableSettingsAreNotProtected(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o022))
	for _, name := range []string{"zoo.cfg", "zoo.cfg.options", "java.env", "zookeeper-env.sh"} {
		file := zoocfg.Write(t, t.TempDir(), "")
		path := filepath.Join(filepath.Dir(file), name)
		require.NoError(t, errors.Join(os.WriteFile(path, nil, 0o600), os.Chmod(path, 0o660)))
		if os.Getegid() == 0 {
			if !isProtected(file) {
				t.Errorf("%s is refused with root's group, want it accepted", name)
			}
			if err := os.Chown(path, -1, 54321); err != nil {
				t.Skip(err)
			}
		}
		if isProtected(file) {
			t.Errorf("%s is accepted although a group may write it, want it refused", name)
		}
	}
}

func TestUntrustedProcessCannotHideLeftoverWithALink(t *testing.T) {
	leftover, link := zoocfg.Write(t, t.TempDir(), ""), t.TempDir()+"/zoo.cfg"
	require.NoError(t, os.Symlink(leftover, link))
	proc := fakeProc(t, 54321, "/", "/", "zebu server "+link)
	assert.NotContains(t, serverArguments(os.DirFS(proc), leftover), link)
}

func TestServerOfAnotherUserHasTheFileThatItNames(t *testing.T) {
	if os.Geteuid() == 0 {
		t.Skip("root sees the files of all processes")
	}
	file, process := zoocfg.Write(t, t.TempDir(), ""), t.TempDir()
	require.NoError(t, os.Mkdir(process+"/root", 0))
	got, _ := resolveFor(process, file)
	assert.Equal(t, file, got)
}
