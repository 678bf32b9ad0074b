package vfs

import (
	"os"
	"runtime"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/powercut"
)

func TestPowerCutInReplace(t *testing.T) {
	for _, fsys := range []FS{OS, Guarded} {
		root := t.TempDir()
		dir := root + "/a/b"
		powercut.Sweep(t, powercut.Command{
			Dir: root,
			Run: func(func(string)) error {
				if err := MkdirAllDurably(fsys, dir, dirMode); err != nil {
					return err
				}
				return ReplaceFile(fsys, dir+"/file", []byte("text"))
			},
			Check: func(s powercut.State) {
				if text, err := os.ReadFile(dir + "/file"); s.Done || err == nil {
					require.Equal(t, "text", string(text))
				}
			},
		})
	}
}

// The server warns of such a file system, and runs on it.
func TestDirectoryThatCannotBeSynced(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs /proc")
	}
	assert.NoError(t, OS.SyncDir("/proc"))
	assert.Error(t, osFS{}.CheckSyncDir("/proc"))
	assert.NoError(t, osFS{}.CheckSyncDir(t.TempDir()))
}
