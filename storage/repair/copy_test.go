package repair

import (
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/must"
	"zebu/test/harness/need"
)

func TestCopyHasEveryByteAndProtectsTheOriginal(t *testing.T) {
	need.Unix(t, "symbolic links")
	zeros := strings.Repeat("\x00", 128<<10)
	writable := map[string]string{
		"log.10":        "first" + zeros + "last" + zeros,
		"log.f":         "cut by a start if the last log is empty",
		"etcd/0/1.vlog": zeros + "value",
		"20":            "no log",
		"log.tmp":       "no log either",
		"voters":        "",
	}
	readOnly := map[string]string{"log.1": "a", "log.9": "b", "snapshot.9": "c"}
	from, to := t.TempDir(), t.TempDir()+"/copy"
	create(t, from, writable)
	create(t, from, readOnly)
	before := contents(t, from)
	require.NoError(t, copyHistory(t.Context(), from, to))
	for _, texts := range []map[string]string{writable, readOnly} {
		for name, want := range texts {
			assert.True(t, want == string(must.Get(os.ReadFile(to+"/"+name))(t)), name)
		}
	}
	for name := range writable {
		require.NoError(t, os.WriteFile(to+"/"+name, []byte("repaired"), 0o600))
	}
	assert.True(t, assert.ObjectsAreEqual(before, contents(t, from)), "the original has changed")
}

// Zeros or an early end would look like the regular end of a log.
func TestCopyOfABadSectorIsCorrupt(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs a file whose reads fail")
	}
	to := t.TempDir()
	require.NoError(t, copyFile(t.Context(), "/proc/self/mem", to+"/log.1")) // fails with EIO
	assert.NotEmpty(t, strings.Trim(contents(t, to)["log.1"], "\x00"))
	assert.Error(t, copyFile(t.Context(), t.TempDir(), to+"/log.2"), "any other failed read")
}
