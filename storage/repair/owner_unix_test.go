//go:build unix

package repair

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/internal/monitor/journal"
	"zebu/internal/sys/secondcopy"
	"zebu/internal/sys/vfs"
)

// TestRootKeepsTheOwner checks that the server's own user can start it after a command under sudo.
func TestRootKeepsTheOwner(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root can give files away")
	}
	const user = 4711
	recoverAlone := func(m testMember) error { return m.recovery(Options{})() }
	rejoin := func(m testMember) error {
		cfg := m.config()
		m.change("data/myid", nil)
		write := func() error { return secondcopy.Write(cfg.File+".dynamic.7", []byte(members), 0) }
		_, err := Empty(cfg, EmptyOptions{WriteID: true, Configure: write})
		return err
	}
	restore := func(m testMember) error {
		_, err := Replace(m.config(), ReplaceOptions{Write: writeNewFiles})
		return err
	}
	for i, command := range []func(testMember) error{recoverAlone, recoverAlone, rejoin, restore} {
		m := newMember(t, i > 0)
		m.change("*/version-2/zebu.lock", nil)
		walk := func(visit func(path string) error) {
			require.NoError(t, filepath.WalkDir(m.dir, func(path string, _ fs.DirEntry, err error) error {
				require.NoError(t, err)
				return visit(path)
			}))
		}
		walk(func(path string) error { return os.Lchown(path, user, user) })
		require.NoError(t, command(m))
		walk(func(path string) error {
			info, err := os.Lstat(path)
			if err == nil && info.Sys().(*syscall.Stat_t).Uid != user {
				t.Errorf("%s belongs to root", path)
			}
			return err
		})
	}
}

// TestRootFollowsNoLink puts links to a file of root at the names that a recovery writes.
func TestRootFollowsNoLink(t *testing.T) {
	if os.Geteuid() != 0 || runtime.GOOS != "linux" {
		t.Skip("only root on Linux checks links")
	}
	const user = 4711
	for kind, link := range map[string]func(target, path string) error{
		"symbolic": func(target, path string) error {
			return errors.Join(os.Symlink(target, path), os.Lchown(path, user, user))
		},
		"hard": os.Link,
	} {
		m := newMember(t, false)
		cfg := m.config()
		require.NoError(t, vfs.ChownAll(m.dir, user, user))
		private := filepath.Join(t.TempDir(), "private")
		require.NoError(t, os.WriteFile(private, []byte("for root"), 0o600))
		events := filepath.Join(cfg.DataDir, journal.FileName)
		for _, path := range []string{
			cfg.File + ".tmp", cfg.File + ".bak.tmp", secondcopy.Path(cfg.File), events + ".tmp",
		} {
			require.NoError(t, link(private, path))
		}
		_, err := Recover(t.Context(), cfg, Options{})
		require.NoError(t, err)
		text, _ := os.ReadFile(private)
		info, err := os.Stat(private)
		require.NoError(t, err)
		got := fmt.Sprintf("%s %v %d", text, info.Mode(), info.Sys().(*syscall.Stat_t).Uid)
		if want := "for root -rw------- 0"; got != want {
			t.Errorf("%s links: root's file is %q, want %q", kind, got, want)
		}
	}
}

// TestRootCopiesNoPrivateConfiguration makes zoo.cfg the user's link to a file of root.
func TestRootCopiesNoPrivateConfiguration(t *testing.T) {
	if os.Geteuid() != 0 || runtime.GOOS != "linux" {
		t.Skip("only root on Linux checks links")
	}
	const user = 4711
	for mode, want := range map[fs.FileMode]error{0o600: vfs.ErrForeignLink, 0o644: nil} {
		m, roots := newMember(t, false), t.TempDir()
		cfg, target := m.config(), filepath.Join(roots, "zoo.cfg")
		require.NoError(t, errors.Join(os.Chmod(filepath.Dir(roots), 0o755), os.Chmod(roots, 0o755),
			os.Rename(cfg.File, target), os.Chmod(target, mode), os.Symlink(target, cfg.File),
			vfs.ChownAll(m.dir, user, user)))
		_, err := Recover(t.Context(), cfg, Options{})
		assert.ErrorIs(t, err, want, "mode %v", mode)
	}
}

// TestRootRecoversOnItsMountPoint makes dataDir the user's link to a directory of root, in which
// only version-2 belongs to the user.
func TestRootRecoversOnItsMountPoint(t *testing.T) {
	if os.Geteuid() != 0 || runtime.GOOS != "linux" {
		t.Skip("only root on Linux checks links")
	}
	const user = 4711
	m, mount := newMember(t, false), filepath.Join(t.TempDir(), "mount")
	cfg := m.config()
	require.NoError(t, errors.Join(os.Rename(cfg.DataDir, mount), os.Symlink(mount, cfg.DataDir),
		vfs.ChownAll(m.dir, user, user), vfs.ChownAll(mount+"/version-2", user, user)))
	before, err := vfs.OS.ReadDir(mount)
	require.NoError(t, err)
	_, err = Recover(t.Context(), cfg, Options{})
	require.NoError(t, err)
	if after, _ := vfs.OS.ReadDir(mount); !slices.Equal(before, after) {
		t.Errorf("root's directory has %v, want %v", after, before)
	}
}

// TestRootCopiesNoPrivateFile makes each file that a command keeps the user's link to one of root.
func TestRootCopiesNoPrivateFile(t *testing.T) {
	if os.Geteuid() != 0 || runtime.GOOS != "linux" {
		t.Skip("only root on Linux checks links")
	}
	const user = 4711
	m, private := newMember(t, false), filepath.Join(t.TempDir(), "private")
	require.NoError(t, os.WriteFile(private, []byte("for root"), 0o600))
	commands := m.commands(m.config())
	for name, command := range map[string]func() error{
		"data/version-2/snapshot.1": commands[0],
		"zoo.cfg.dynamic.next":      commands[1],
	} {
		link := filepath.Join(m.dir, name)
		require.NoError(t, errors.Join(os.Symlink(private, link), vfs.ChownAll(m.dir, user, user)))
		m.requireRefusal(vfs.ErrForeignLink.Error(), command)
		require.NoError(t, os.Remove(link))
	}
}

func TestNewDirsOfRoot(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	cfg := &conf.Config{DataDir: t.TempDir(), DataLogDir: t.TempDir()}
	assert.Equal(t, []string{cfg.DataDir, cfg.DataLogDir}, NewDirsOfRoot(cfg))
	require.NoError(t, os.Chown(cfg.DataDir, 1, 1))
	require.NoError(t, os.MkdirAll(cfg.DataLogDir+"/version-2/etcd", 0o700))
	assert.Empty(t, NewDirsOfRoot(cfg))
}
