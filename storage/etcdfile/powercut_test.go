package etcdfile

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/mvcc"
	"zebu/test/harness/must"
	"zebu/test/harness/powercut"
)

// The caller of Create syncs the directory. Nothing must be left for a later fsync of the file.
func TestCreateSyncsTheFile(t *testing.T) {
	create := func(dir string) error { return Create(dir+"/db", (&mvcc.Memory{}).View()) }
	dir, other := t.TempDir(), t.TempDir()
	require.NoError(t, create(other))
	want := must.Get(os.ReadFile(other + "/db"))(t)
	powercut.Sweep(t, powercut.Command{
		Dir: dir,
		Run: func(func(string)) error { return create(dir) },
		Check: func(s powercut.State) {
			got, err := os.ReadFile(dir + "/db")
			if err == nil && s.Done {
				require.Equal(t, want, got)
			}
		},
	})
}
