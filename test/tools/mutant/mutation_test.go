package mutant

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/tools/mutant/switches"
)

const program = `package main

import (
	"errors"
	"slices"

	"zebu/proto"
)

type file struct{}

func (file) Sync(...int) error  { print("sync "); return errors.ErrUnsupported }
func (file) Close() error { print("close "); return nil }

func Permits(perm int32) bool { return perm&proto.PermAdmin != 0 && perm > 0 }

func save(f file) error {
	defer print("done")
	if Permits(proto.PermRead) {
		print("admitted ")
	}
	return errors.Join(f.Sync(), f.Close())
}

func clip(b []byte, n int) (c []byte) {
	const isBig = 2 > 1
	if n < 3 && isBig {
		c = slices.Clone(b)
	}
	switch {
	case n == 1:
	}
	panic(c)
}

func flush(f file) { _ = f.Sync() }

func main() {
	if err := save(file{}); err == nil {
		print(" saved")
	}
}
`

// A small program has exactly the expected mutations. They compile, and each has a switch of its
// own.
func TestMutations(t *testing.T) {
	root := t.TempDir()
	runtime, err := os.ReadFile("switches/switches.go")
	require.NoError(t, err)
	for name, text := range map[string]string{
		"go.mod":                          "module zebu\ngo 1.26\n",
		"p/p.go":                          program,
		"proto/p.go":                      "package proto\nconst PermRead, PermAdmin int32 = 1, 16",
		"test/tools/mutant/switches/s.go": string(runtime),
	} {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(root, name)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(root, name), []byte(text), 0o600))
	}
	mutations, err := Mutations(root, "./p", func(file string) bool { return file == "p/p.go" })
	require.NoError(t, err)
	overlay, err := WriteMutations(root, t.TempDir(), mutations)
	require.NoError(t, err)
	binary := filepath.Join(root, "mutated.exe")
	build := exec.Command("go", "build", "-C", root, "-overlay", overlay, "-o", binary, "./p")
	out, err := build.CombinedOutput()
	require.NoError(t, err, "%s", out)

	got := map[string]string{}
	for i, m := range mutations {
		run := exec.Command(binary)
		run.Env = append(os.Environ(), switches.ActiveVariable+"="+strings.Repeat("0", i)+"1")
		out, err := run.CombinedOutput()
		require.NoError(t, err, "%s", out)
		got[strings.TrimSpace(string(m.Kind)+" "+m.Change)] = string(out)
	}
	const same, admitted = "sync close done", "admitted sync close done"
	const check = "permission save: `Permits(proto.PermRead)` "
	assert.Equal(t, map[string]string{
		"Sync: `print(\"sync \")` is dropped":                     "close done",
		"Close: `print(\"close \")` is dropped":                   "sync done",
		"save: `defer print(\"done\")` is dropped":                "sync close ",
		"save: `Permits(proto.PermRead)` is false":                same,
		"save: `print(\"admitted \")` is dropped":                 same,
		"save: `f.Close()` is dropped":                            "sync done",
		"fsync save: `f.Sync()` is dropped":                       "close done saved",
		"fsync-error save: `f.Sync()` has its error ignored":      same + " saved",
		"fsync flush: `f.Sync()` is dropped":                      same,
		"permission Permits: `perm&proto.PermAdmin != 0` is true": admitted,
		"permission Permits: `perm > 0` is true":                  same,
		"Permits: `perm > 0` has >=":                              same,
		"clip: `n == 1` is false":                                 same,
		check + "always passes":                                   admitted,
		check + "also accepts WRITE":                              same,
		check + "also accepts CREATE":                             same,
		check + "also accepts DELETE":                             same,
		check + "also accepts ADMIN":                              admitted,
		"clip: `c = slices.Clone(b)` is dropped":                  same,
		"clip: `isBig` is true":                                   same,
		"clip: `n < 3 && isBig` is false":                         same,
		"clip: `n < 3` has <=":                                    same,
		"clip: `n < 3` is true":                                   same,
		"clip: `slices.Clone(b)` does not copy":                   same,
		"main: `save(file{})` is dropped":                         " saved",
		"main: `err == nil` is false":                             same,
		"main: `print(\" saved\")` is dropped":                    same,
	}, got)
}
