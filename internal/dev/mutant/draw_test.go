package mutant

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// A small function has exactly the expected mutations, and each gets a switch of its own.
func TestDraw(t *testing.T) {
	const source = `package p

func f(a, b []byte, n int) []byte {
	const isBig = 2 > 1
	c := a
	if n < 3 && isBig {
		c = slices.Clone(b)
	}
	panic(c)
}
`
	root := t.TempDir()
	if err := os.WriteFile(filepath.Join(root, "p.go"), []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}
	mutations, err := Draw(root, []string{"."}, 1, 100)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, m := range mutations {
		got = append(got, m.Change)
	}
	slices.Sort(got)
	want := []string{
		"`c = slices.Clone(b)` is dropped",
		"`isBig` is true",
		"`n < 3 && isBig` is false",
		"`n < 3` has <=",
		"`n < 3` is true",
		"`slices.Clone(b)` does not copy",
	}
	if !slices.Equal(got, want) {
		t.Fatalf("mutations = %q, want %q", got, want)
	}

	dir := t.TempDir()
	if _, err := WriteMutations(root, dir, mutations); err != nil {
		t.Fatal(err)
	}
	patched, err := os.ReadFile(filepath.Join(dir, ".-p.go"))
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(patched), "slices.Clone, b)") {
		t.Errorf("got a file that does not pass the argument of Clone on once:\n%s", patched)
	}
	for _, number := range "012345" {
		if call := "mutant.On(" + string(number) + ")"; !strings.Contains(string(patched), call) {
			t.Errorf("got a file without %s:\n%s", call, patched)
		}
	}
}
