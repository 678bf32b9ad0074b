package connect

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"zebu/internal/dev/zoocfg"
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
		if err != nil {
			t.Fatal(err)
		}
	}
	return proc
}

func TestRunningServerOutranksLeftoverFile(t *testing.T) {
	newFile := func() string { return zoocfg.Write(t, t.TempDir(), "") }
	leftover, used, second, exposed := newFile(), newFile(), newFile(), newFile()
	if err := os.Chmod(filepath.Dir(exposed), 0o777|os.ModeSticky); err != nil {
		t.Fatal(err)
	}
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
		"another user":    {fakeProc(t, 54321, "/", "/", zebu+used), ""},
		"in a container":  {fakeProc(t, 0, t.TempDir(), "/", zebu+used), ""},
	} {
		if got := runningFile(c.proc, leftover); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
