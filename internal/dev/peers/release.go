package peers

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// previousCommit is zebu 0.1.0.
const previousCommit = "684963d3c5e788297c2d23e771d3523716593635"

// PreviousZebu returns the previous release. The first call builds it from the history of this
// repository, and keeps it in the cache. It needs git and tar.
func PreviousZebu(ctx context.Context) (*Zebu, error) {
	cache, err := CacheDir()
	if err != nil {
		return nil, err
	}
	previous := &Zebu{Binary: filepath.Join(cache, "zebu-"+previousCommit)}
	if _, err := os.Stat(previous.Binary); err == nil {
		return previous, nil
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
		{"git", "-C", root, "archive", "-o", source, previousCommit},
		{"tar", "-C", tmp, "-xf", source},
		{"go", "build", "-C", tmp, "-buildvcs=false", "-ldflags=-s -w", "-o", built, "./cmd/zebu"},
	} {
		if text, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput(); err != nil {
			return nil, &Missing{What: "zebu 0.1.0", Why: fmt.Sprintf("%v\n%s", err, text)}
		}
	}
	// If another process was faster, this replaces an equal file.
	if err := os.Rename(built, previous.Binary); err != nil {
		return nil, fmt.Errorf("keep zebu 0.1.0: %w", err)
	}
	return previous, nil
}
