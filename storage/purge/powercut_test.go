package purge

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/internal/text/ui"
	"zebu/storage"
	"zebu/storage/filenames"
	"zebu/storage/timetravel/timetraveltest"
	"zebu/test/harness/must"
	"zebu/test/harness/powercut"
)

func TestPowerCutInPurge(t *testing.T) {
	d := timetraveltest.New(t)
	for _, path := range []string{"/a", "/b", "/c", "/d", "/e"} {
		d.Create(1, path, false)
		d.Snapshot()
	}
	dir, opt := filenames.Dir(d.Path), storage.DefaultOptions(d.Path)
	out := ui.Results{W: io.Discard}
	opt.LogDir = opt.DataDir
	require.NoError(t, os.Mkdir(dir+"/"+filenames.BeforeRecovery+"7", 0o700))
	timetraveltest.Write(t, dir+"/"+filenames.BeforeRecovery+"7/log.1", "")
	history := func() (names []string) {
		for _, path := range must.Get(filepath.Glob(dir + "/*.[0-9]"))(t) {
			names = append(names, filepath.Base(path))
		}
		return names
	}
	sweep := func(purge func() error, want ...string) {
		powercut.Sweep(t, powercut.Command{
			Dir: d.Path,
			Run: func(func(string)) error { return purge() },
			Check: func(s powercut.State) {
				if !s.Done {
					require.NoError(t, purge(), "the second run")
				}
				require.Equal(t, want, history())
				require.NoError(t, storage.VerifySnapshot(vfs.OS, dir+"/snapshot.3"))
			},
		})
	}
	needed := []string{"log.3", "log.4", "log.5", "snapshot.3", "snapshot.4", "snapshot.5"}
	sweep(func() error { return Snapshots(out, opt, storage.MinRetain, false) },
		append([]string{filenames.BeforeRecovery + "7"}, needed...)...)
	sweep(func() error { return Kept(out, opt, false) }, needed...)
}
