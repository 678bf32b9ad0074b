package peers

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// Release is a released version of zebu.
type Release struct{ Version, Commit string }

// Releases lists the released versions, the oldest first.
var Releases = []Release{
	{"0.1.0", "684963d3c5e788297c2d23e771d3523716593635"},
	{"0.2.0", "807bde7aca6e897723b9758bcc948435ff2fde0a"},
	{"0.3.0", "a93f458946e5eb5d6433603a6652089d1878c17e"},
	{"0.4.0", "39fc8deb09fce458e3db8751b92048f83d0348ea"},
	{"0.5.0", "fcb7ccfe475221b5736b707eac4a3197324e9f30"},
	{"0.6.0", "becf8bc961ee78c4796e7eb16cb497c75afd0da4"},
	{"0.7.0", "01a1438b337779cb8bd037fc4fc7c4a5eb9441b2"},
	{"0.8.0", "70f51f556a8013de311e7db1f48bd32833061e28"},
	{"0.9.0", "86b7fbfb718f63aee70c313ab127b86799d411b1"},
	{"0.10.0", "eff70d988df5cbedc437402e9dd1ecac48dac9fe"},
}

// Build returns the program of the release. The first call builds it from the history of this
// repository, and keeps it in the cache. It needs git and tar.
func (r Release) Build(ctx context.Context) (*Zebu, error) {
	cache, err := CacheDir()
	if err != nil {
		return nil, err
	}
	program := &Zebu{Binary: filepath.Join(cache, "zebu-"+r.Commit)}
	if _, err := os.Stat(program.Binary); err == nil {
		return program, nil
	}
	root, err := SourceDir(ctx)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return nil, fmt.Errorf("make the cache directory: %w", err)
	}
	tmp, err := os.MkdirTemp(cache, "zebu-tmp-")
	if err != nil {
		return nil, fmt.Errorf("make the cache directory: %w", err)
	}
	defer os.RemoveAll(tmp)
	source, built := filepath.Join(tmp, "source.tar"), filepath.Join(tmp, "zebu")
	for _, args := range [][]string{
		{"git", "-C", root, "archive", "-o", source, r.Commit},
		{"tar", "-C", tmp, "-xf", source},
		{"go", "build", "-C", tmp, "-buildvcs=false", "-ldflags=-s -w", "-o", built, "./cmd/zebu"},
	} {
		if text, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput(); err != nil {
			return nil, &Missing{What: "zebu " + r.Version, Why: fmt.Sprintf("%v\n%s", err, text)}
		}
	}
	// If another process was faster, this replaces an equal file.
	if err := os.Rename(built, program.Binary); err != nil {
		return nil, fmt.Errorf("keep zebu %s: %w", r.Version, err)
	}
	return program, nil
}
