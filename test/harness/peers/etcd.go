package peers

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
)

// etcdPackages has the packages of etcd's programs. The module in the folder etcd requires them as
// tools.
var etcdPackages = map[string]string{
	"etcd":    "go.etcd.io/etcd/server/v3",
	"etcdctl": "go.etcd.io/etcd/etcdctl/v3",
	"etcdutl": "go.etcd.io/etcd/etcdutl/v3",
}

// etcdBuilt has the paths of the programs that were returned in this process.
var etcdBuilt = struct {
	sync.Mutex
	paths map[string]string
}{paths: map[string]string{}}

// Etcd returns the path of a program of etcd 3.6: "etcd", "etcdctl" or "etcdutl". The first call
// builds it, which takes about a minute, and keeps it in the cache. The name in the cache depends
// on the versions of etcd's modules. Several processes may call Etcd at the same time.
//
// The build is fastest if that module has the same versions of gRPC and others as zebu.
func Etcd(ctx context.Context, program string) (string, error) {
	pkg, ok := etcdPackages[program]
	if !ok {
		return "", fmt.Errorf("etcd has no program %q", program)
	}
	return cachedEtcd(ctx, "etcd", program, pkg)
}

// Etcd37 returns the path of etcd 3.7, with which the measurements compare zebu. It is built like
// the programs of [Etcd].
func Etcd37(ctx context.Context) (string, error) {
	return cachedEtcd(ctx, "etcd37", "etcd", etcdPackages["etcd"])
}

// Etcd35 returns the path of etcd 3.5.16, which Debian 13 ships. It accepts requests that later
// releases refuse.
func Etcd35(ctx context.Context) (string, error) {
	return cachedEtcd(ctx, "etcd35", "etcd", etcdPackages["etcd"])
}

// cachedEtcd returns a program that is built by the module in a folder of this package.
func cachedEtcd(ctx context.Context, folder, program, pkg string) (string, error) {
	key := folder + "/" + program
	b := &etcdBuilt
	b.Lock()
	defer b.Unlock()
	if path, ok := b.paths[key]; ok {
		return path, nil
	}
	path, err := buildEtcd(ctx, folder, program, pkg)
	if err == nil {
		b.paths[key] = path
	}
	return path, err
}

func buildEtcd(ctx context.Context, folder, program, pkg string) (string, error) {
	root, err := SourceDir(ctx)
	if err != nil {
		return "", err
	}
	module := filepath.Join(root, "test", "harness", "peers", folder)
	versions, err := os.ReadFile(filepath.Join(module, "go.mod"))
	if err != nil {
		return "", fmt.Errorf("find the versions of etcd's modules: %w", err)
	}
	cache, err := CacheDir()
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256(append(versions, runtime.Version()...))
	dir := filepath.Join(cache, "etcd-"+hex.EncodeToString(sum[:6]))
	out := filepath.Join(dir, program)
	if runtime.GOOS == "windows" {
		out += ".exe"
	}
	if _, err := os.Stat(out); err == nil {
		return out, nil
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", fmt.Errorf("make the cache directory: %w", err)
	}
	tmp, err := os.MkdirTemp(cache, "etcd-tmp-")
	if err != nil {
		return "", fmt.Errorf("make the cache directory: %w", err)
	}
	defer os.RemoveAll(tmp)
	built := filepath.Join(tmp, filepath.Base(out))
	cmd := exec.CommandContext(ctx, "go", "build", "-C", module, "-ldflags=-s -w", "-o", built, pkg)
	if text, err := cmd.CombinedOutput(); err != nil {
		return "", &Missing{What: "etcd's " + program, Why: fmt.Sprintf("%v\n%s", err, text)}
	}
	// If another process was faster, this replaces an equal file.
	if err := os.Rename(built, out); err != nil {
		return "", fmt.Errorf("keep etcd's %s: %w", program, err)
	}
	return out, nil
}
