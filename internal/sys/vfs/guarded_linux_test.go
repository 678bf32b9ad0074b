package vfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const otherUser = 4711

// scene has a directory of another user, and one that only root can change. Each has a "file".
type scene struct {
	*testing.T
	users, roots string
}

func newScene(t *testing.T) scene {
	if os.Geteuid() != 0 {
		t.Skip("only root can give files away")
	}
	s := scene{t, t.TempDir(), t.TempDir()}
	for _, dir := range []string{s.users, s.roots} {
		require.NoError(s, os.Chmod(dir, 0o755))
		require.NoError(s, os.WriteFile(dir+"/file", []byte("old"), 0o600))
	}
	require.NoError(s, ChownAll(s.users, otherUser, otherUser))
	return s
}

// link makes a symbolic link as the other user would.
func (s scene) link(target, path string) string {
	s.Helper()
	require.NoError(s, errors.Join(os.Symlink(target, path), os.Lchown(path, otherUser, otherUser)))
	return path
}

// describe returns the mode, the owner and the contents of everything in a directory.
func (s scene) describe(dir string) map[string]string {
	all := map[string]string{}
	require.NoError(s, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		require.NoError(s, err)
		text, _ := os.ReadFile(path)
		all[path] = fmt.Sprint(info.Mode(), info.Sys().(*syscall.Stat_t).Uid, " ", string(text))
		return nil
	}))
	return all
}

// spareRoot runs a change, and checks that it leaves root's directory alone.
func (s scene) spareRoot(change func() error) error {
	s.Helper()
	before := s.describe(s.roots)
	err := change()
	if after := s.describe(s.roots); !maps.Equal(before, after) {
		s.Errorf("root's files are %v, want %v", after, before)
	}
	return err
}

func closeAfter[F io.Closer](f F, err error) error {
	if err != nil {
		return err
	}
	return f.Close()
}

func overwrite(f File, err error) error {
	if err != nil {
		return err
	}
	return errors.Join(Content([]byte("new"))(f), f.Close())
}

// changes are all ways to change the file at a path.
var changes = map[string]func(path string) error{
	"Create":          func(p string) error { return overwrite(Guarded.Create(p)) },
	"OpenWrite":       func(p string) error { return overwrite(Guarded.OpenWrite(p)) },
	"Lock":            func(p string) error { return closeAfter(Guarded.Lock(p)) },
	"Remove":          Guarded.Remove,
	"RemoveAll":       RemoveAll,
	"Rename":          func(p string) error { return Guarded.Rename(p, p+".old") },
	"WriteFile":       func(p string) error { return WriteFile(p, []byte("new"), 0o644) },
	"Chmod":           func(p string) error { return Chmod(p, 0o644) },
	"ChownAll":        func(p string) error { return ChownAll(p, otherUser, otherUser) },
	"MkdirAll":        func(p string) error { return Guarded.MkdirAll(p + ".d/sub") },
	"MkdirAllDurably": func(p string) error { return MkdirAllDurably(Guarded, p+".d/sub", 0o755) },
	"Replace": func(p string) error {
		return Replace(Guarded, Replacement{Path: p + ".new", Temp: p, Perm: 0o644, Write: Content(nil)})
	},
}

func TestLinksDoNotLeadToRootsFiles(t *testing.T) {
	plants := map[string]func(s scene) string{
		"to a file":      func(s scene) string { return s.link(s.roots+"/file", s.users+"/link") },
		"to no file":     func(s scene) string { return s.link(s.roots+"/missing", s.users+"/link") },
		"to a directory": func(s scene) string { return s.link(s.roots, s.users+"/link") + "/file" },
		"out of the user's directory": func(s scene) string {
			return s.link(s.users+"/../"+filepath.Base(s.roots), s.users+"/link") + "/file"
		},
		"past the user's directory": func(s scene) string {
			require.NoError(s, errors.Join(os.Mkdir(s.roots+"/own", 0o755), os.Chown(s.roots+"/own", otherUser, 0)))
			s.link(s.roots, s.users+"/mount")
			return s.link("mount/own/..", s.users+"/link") + "/file"
		},
		"to the parent of root's directory": func(s scene) string {
			return s.link(filepath.Dir(s.roots), s.users+"/link") + "/" + filepath.Base(s.roots) + "/file"
		},
		"behind root's link": func(s scene) string {
			require.NoError(s, os.Symlink(s.link(s.roots, s.users+"/link")+"/file", s.users+"/first"))
			return s.users + "/first"
		},
		"hard": func(s scene) string {
			require.NoError(s, os.Link(s.roots+"/file", s.users+"/link"))
			return s.users + "/link"
		},
		"hard in a directory for all": func(s scene) string {
			require.NoError(s, errors.Join(os.Chown(s.users, 0, 0), os.Chmod(s.users, 0o777|fs.ModeSticky)))
			require.NoError(s, os.Link(s.roots+"/file", s.users+"/link"))
			return s.users + "/link"
		},
	}
	for kind, plant := range plants {
		for name, change := range changes {
			t.Run(kind+"/"+name, func(t *testing.T) {
				s := newScene(t)
				path := plant(s)
				err := s.spareRoot(func() error { return change(path) })
				if err != nil && !errors.Is(err, ErrForeignLink) && !errors.Is(err, fs.ErrNotExist) {
					t.Errorf("got %v, want success or %v", err, ErrForeignLink)
				}
			})
		}
	}
}

func TestOrdinaryLinksWork(t *testing.T) {
	habits := map[string]func(s scene) string{
		"no link":             func(s scene) string { return s.users + "/file" },
		"the user's own file": func(s scene) string { return s.link("file", s.users+"/link") },
		"the user's own directory": func(s scene) string {
			return s.link(s.users, s.users+"/link") + "/file"
		},
		"the user's directory on root's mount point": func(s scene) string {
			return s.link(filepath.Dir(s.users), s.users+"/link") + "/" + filepath.Base(s.users) + "/file"
		},
		"root's link": func(s scene) string {
			require.NoError(s, os.Symlink(s.roots, s.users+"/link"))
			return s.users + "/link/file"
		},
		"a link in root's directory": func(s scene) string {
			return s.link(s.roots, s.roots+"/link") + "/file"
		},
		"a relative path": func(s scene) string {
			s.Chdir(s.users)
			return "../" + filepath.Base(s.roots) + "//file"
		},
		"a copy with hard links": func(s scene) string {
			require.NoError(s, os.Link(s.users+"/file", s.roots+"/copy"))
			return s.users + "/file"
		},
	}
	for kind, prepare := range habits {
		for name, change := range changes {
			t.Run(kind+"/"+name, func(t *testing.T) {
				s := newScene(t)
				require.NoError(s, change(prepare(s)))
			})
		}
	}
}

// TestServerChecksOnlyFiles covers a server that runs as root.
func TestServerChecksOnlyFiles(t *testing.T) {
	s := newScene(t)
	s.link(s.roots+"/file", s.users+"/epoch.tmp")
	require.NoError(s, s.spareRoot(func() error { return ReplaceFile(OS, s.users+"/epoch", nil) }))
	link := s.link(s.roots+"/file", s.users+"/link")
	for name, err := range map[string]error{
		"OpenWrite":     closeAfter(OS.OpenWrite(link)),
		"Lock":          closeAfter(OS.Lock(link)),
		"CheckFiles":    CheckFiles(OS, s.users),
		"OpenForServer": closeAfter(OpenForServer(link, os.O_WRONLY|os.O_APPEND, 0)),
	} {
		assert.ErrorIs(t, err, ErrForeignLink, name)
	}
	dataDir := s.link(s.roots, s.users+"/data")
	require.NoError(s, overwrite(OS.OpenWrite(dataDir+"/file")))
	require.NoError(s, closeAfter(OpenForServer(dataDir+"/file", os.O_WRONLY, 0)))
	require.NoError(s, CheckFiles(OS, dataDir))
	assert.ErrorIs(t, CheckDir(dataDir+"/missing"), ErrForeignLink, "CheckDir")
}

func TestChownLeavesHardLinks(t *testing.T) {
	s := newScene(t)
	require.NoError(s, os.Link(s.roots+"/file", s.users+"/link"))
	require.NoError(s, s.spareRoot(func() error { return Chown(s.users+"/link", otherUser, otherUser) }))
}

func TestWriteFileToDescriptor(t *testing.T) {
	r, w, err := os.Pipe()
	require.NoError(t, err)
	defer r.Close()
	err = errors.Join(WriteFile(fmt.Sprint("/dev/fd/", w.Fd()), []byte("new"), 0o600), w.Close())
	if got, _ := io.ReadAll(r); err != nil || string(got) != "new" {
		t.Errorf("got %q and %v, want the text", got, err)
	}
}

func TestLoopOfLinks(t *testing.T) {
	s := newScene(t)
	assert.ErrorIs(t, WriteFile(s.link("loop", s.users+"/loop"), nil, 0o600), syscall.ELOOP)
}

func TestCheckRead(t *testing.T) {
	for _, c := range []struct {
		dir, file fs.FileMode
		gid       int
		want      error
	}{
		{0o755, 0o644, 0, nil},
		{0o755, 0o640, otherUser, nil},
		{0o755, 0o640, 0, ErrForeignLink},
		{0o700, 0o644, 0, ErrForeignLink},
	} {
		s := newScene(t)
		file := s.roots + "/file"
		require.NoError(s, errors.Join(os.Chmod(filepath.Dir(s.roots), 0o755), os.Chmod(s.roots, c.dir),
			os.Chmod(file, c.file), os.Chown(file, 0, c.gid), CheckRead(file)))
		toFile, toDir := s.link(file, s.users+"/link"), s.link(s.roots, s.users+"/dir")
		for _, path := range []string{toFile, toDir + "/file"} {
			assert.ErrorIs(t, CheckRead(path), c.want, "%s with %+v", path, c)
		}
	}
	s := newScene(t)
	require.NoError(s, os.WriteFile(s.users+"/of root", nil, 0o600))
	require.NoError(s, CheckRead(s.link(s.users, s.users+"/own")+"/of root"))
	require.NoError(s, os.Link(s.roots+"/file", s.users+"/hard"))
	assert.ErrorIs(t, CheckRead(s.users+"/hard"), ErrForeignLink, "hard link")
}
