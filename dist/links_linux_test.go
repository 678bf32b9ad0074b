package dist

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/test/harness/level"
)

const (
	pidName = "data/zookeeper_server.pid"
	outName = "logs/zookeeper-user-server-host.out"
)

// installForUser returns an installation whose data and logs belong to another user, and a
// directory of root with the files myid and version-2/log.1.
func installForUser(t *testing.T) (b *installation, roots string) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("only root can give files away")
	}
	b, roots = install(t, ""), t.TempDir()
	b.write(t, b.cfg, "# wait\ndataDir="+b.dir+"/data\ndataLogDir="+b.dir+"/data/log\n")
	err := errors.Join(os.Mkdir(b.dir+"/logs", 0o755), os.Mkdir(roots+"/version-2", 0o755),
		vfs.ChownAll(b.dir, 4711, 4711))
	require.NoError(t, err)
	b.write(t, roots+"/myid", "root's")
	b.write(t, roots+"/version-2/log.1", "root's")
	t.Cleanup(func() { b.run(t, "zkServer.sh", "stop") })
	return b, roots
}

func (in *installation) link(t *testing.T, target, name string, owner int) {
	t.Helper()
	path := filepath.Join(in.dir, name)
	err := errors.Join(os.RemoveAll(path), os.Symlink(target, path), os.Lchown(path, owner, owner))
	require.NoError(t, err)
}

func TestScriptsOfRootFollowNoForeignLink(t *testing.T) {
	start := []string{"zkServer.sh", "start"}
	initialize := []string{"zkServer-initialize.sh", "--force", "--myid=1"}
	for _, c := range []struct {
		command      []string
		link, target string
		code         int
	}{
		{start, pidName, "myid", 1},
		{start, outName, "myid", 1},
		{start, outName, "new", 1},
		{initialize, "data", "", 1},
		{initialize, "data/log", "", 1},
		{initialize, "data/version-2", "version-2", 0},
		{initialize, "data/myid", "myid", 0},
		{initialize, "data/initialize", "new", 0},
	} {
		b, roots := installForUser(t)
		b.link(t, filepath.Join(roots, c.target), c.link, 4711)
		out, code := b.run(t, c.command[0], c.command[1:]...)
		if code != c.code {
			t.Errorf("%s: got the exit code %d, want %d:\n%s", c.link, code, c.code, out)
		}
		if c.code != 0 {
			want(t, out, vfs.ErrForeignLink.Error())
		}
		for _, name := range []string{"myid", "version-2/log.1"} {
			if text, err := os.ReadFile(filepath.Join(roots, name)); string(text) != "root's" {
				t.Errorf("%s: %s has %q (%v), want the old text", c.link, name, text, err)
			}
		}
		if names, _ := vfs.OS.ReadDir(roots); len(names) != 2 {
			t.Errorf("%s: root's directory has %v, want nothing new", c.link, names)
		}
	}
}

func TestStartFollowsOrdinaryLinks(t *testing.T) {
	level.NeedAll(t)
	for _, c := range []struct {
		link, target string
		owner        int
	}{
		{outName, os.DevNull, 0},
		{outName, os.DevNull, 4711},
		{outName, "new", 0},
		{pidName, "new", 0},
		{"logs", ".", 4711},
	} {
		b, roots := installForUser(t)
		if !filepath.IsAbs(c.target) {
			c.target = filepath.Join(roots, c.target)
		}
		b.link(t, c.target, c.link, c.owner)
		out, _ := b.run(t, "zkServer.sh", "start")
		want(t, out, "... STARTED")
		out, _ = b.run(t, "zkServer.sh", "stop")
		want(t, out, "... STOPPED")
	}
}
