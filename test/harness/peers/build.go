package peers

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
)

var buildOnce = struct {
	sync.Once
	root, path string
	err        error
}{}

// BuildZebu compiles cmd/zebu once per process. The first call decides about the race detector. If
// $ZEBU_BINARY is set, BuildZebu returns that binary instead, for example a release.
//
// The compiler gets the environment of the caller, so it reuses what was compiled for the tests.
//
// A test that calls BuildZebu runs again when the binary has changed. A call in TestMain does not
// have this effect, because go test records only what happens while the tests run.
func BuildZebu(ctx context.Context, race bool) (*Zebu, error) {
	if binary := os.Getenv("ZEBU_BINARY"); binary != "" {
		// Go test keeps a result until a file changes that the test has looked at.
		if _, err := os.Stat(binary); err != nil {
			return nil, fmt.Errorf("ZEBU_BINARY: %w", err)
		}
		return &Zebu{Binary: binary}, nil
	}
	b := &buildOnce
	b.Do(func() {
		b.root, b.err = SourceDir(ctx)
		if b.err == nil {
			b.path, b.err = build(ctx, b.root, race)
		}
	})
	if b.err != nil {
		return nil, b.err
	}
	dependOnSource(b.root)
	return &Zebu{Binary: b.path}, nil
}

func build(ctx context.Context, root string, race bool) (string, error) {
	cache, err := CacheDir()
	if err != nil {
		return "", err
	}
	// Each test process has its own file, because packages are tested at the same time.
	dir := filepath.Join(cache, "bin")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", fmt.Errorf("make %s: %w", dir, err)
	}
	out := filepath.Join(dir, fmt.Sprintf("zebu-%d", os.Getpid()))
	if runtime.GOOS == "windows" {
		out += ".exe"
	}
	cmd := exec.CommandContext(ctx, "go", "build", "-C", root, "-ldflags=-s -w", "-o", out)
	if race {
		cmd.Args = append(cmd.Args, "-race")
		cmd.Env = append(cmd.Environ(), "CGO_ENABLED=1")
	}
	cmd.Args = append(cmd.Args, "./cmd/zebu")
	if text, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build cmd/zebu: %w\n%s", err, text)
	}
	return out, nil
}

// dependOnSource reads all folders of the source. Go test keeps a result until a file or folder
// changes that the test has read, and does not know what the compiler has read for the test.
func dependOnSource(dir string) {
	entries, _ := os.ReadDir(dir) // a folder that cannot be read is not a part of the build
	for _, e := range entries {
		if e.IsDir() && !strings.HasPrefix(e.Name(), ".") {
			dependOnSource(filepath.Join(dir, e.Name()))
		}
	}
}

// SourceDir returns the folder of zebu's main module. It also works in the nested modules.
func SourceDir(ctx context.Context) (string, error) {
	root, err := exec.CommandContext(ctx, "go", "list", "-m", "-f={{.Dir}}", "zebu").Output()
	if err != nil {
		return "", fmt.Errorf("find zebu's module: %w", err)
	}
	return strings.TrimSpace(string(root)), nil
}

// RemoveBuild deletes the binary that [BuildZebu] has built. TestMain calls it at the end.
func RemoveBuild() {
	if buildOnce.path != "" {
		_ = os.Remove(buildOnce.path) // a file left in the cache does no harm
	}
}
