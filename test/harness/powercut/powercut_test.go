package powercut

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// perform runs a step such as "rename a/x b/x".
func perform(dir, step string) error {
	words := strings.Fields(step)
	path := filepath.Join(dir, words[1])
	switch words[0] {
	case "write":
		return os.WriteFile(path, []byte("new"), 0o600)
	case "rename":
		return os.Rename(path, filepath.Join(dir, words[2]))
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	err = errors.Join(f.Sync(), f.Close())
	if words[0] == "try" {
		return nil
	}
	return err
}

// Each case begins with the file a/x, and lists the states that are possible after its success.
func TestStatesAfterSuccess(t *testing.T) {
	for steps, want := range map[string][]string{
		"write a/x":                                   {"a/x=new", "a/x=old"},
		"write a/x, sync a/x":                         {"a/x=new"},
		"write a/x, try a/x":                          {"a/x=new", "a/x=old"},
		"write b/y, sync b/y":                         {"a/x=old", "a/x=old b/y=new"},
		"write a/y, rename a/y a/x, sync a":           {"a/x=", "a/x=new"},
		"write a/y, sync a/y, rename a/y a/x, sync a": {"a/x=new"},
		"rename a/x b/x, sync a":                      {"a/x=old", "b/x=old"},
		"rename a/x b/x, sync b":                      {"a/x=old b/x=old", "b/x=old"},
		"rename a/x b/x, sync b, sync a":              {"b/x=old"},
		"rename a c":                                  {"a/x=old", "c/x=old"},
	} {
		t.Run(steps, func(t *testing.T) {
			dir, got := t.TempDir(), map[string]bool{}
			require.NoError(t, errors.Join(os.Mkdir(dir+"/a", 0o700), os.Mkdir(dir+"/b", 0o700),
				os.WriteFile(dir+"/a/x", []byte("old"), 0o600)))
			run := func(func(string)) error {
				for step := range strings.SplitSeq(steps, ",") {
					if err := perform(dir, step); err != nil {
						return err
					}
				}
				return nil
			}
			check := func(s State) {
				paths, _ := filepath.Glob(dir + "/*/*")
				for i, path := range paths {
					text, _ := os.ReadFile(path)
					paths[i] = strings.TrimPrefix(path, dir+"/") + "=" + string(text)
				}
				if s.Done {
					got[strings.Join(paths, " ")] = true
				}
			}
			Sweep(t, Command{Dir: dir, Run: run, Check: check})
			assert.Equal(t, want, slices.Sorted(maps.Keys(got)))
		})
	}
}
