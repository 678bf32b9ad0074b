package platforms

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// buildsVariable names the folder for what the tests build from the source.
const buildsVariable = "PLATFORMS_BUILDS"

func installDebian(t *testing.T, packages ...string) {
	t.Helper()
	query := append([]string{"--show", "--showformat=${Status}\n"}, packages...)
	states, _ := try(exec.Command("dpkg-query", query...)) // it fails for a missing package
	if strings.Count(states, "ok installed") >= len(packages) {
		return
	}
	const apt = "env DEBIAN_FRONTEND=noninteractive apt-get -qq -o DPkg::Lock::Timeout=300 "
	run(t, strings.Fields(apt+"update")...)
	run(t, append(strings.Fields(apt+"install --no-install-recommends"), packages...)...)
}

// once calls create for a folder, unless an earlier call has completed it.
func once(t *testing.T, dir string, create func(dir string)) string {
	t.Helper()
	mark := filepath.Join(dir, ".complete")
	if _, err := os.Stat(mark); err != nil {
		step(t, "prepare "+dir)
		require.NoError(t, os.RemoveAll(dir))
		require.NoError(t, os.MkdirAll(dir, 0o755))
		create(dir)
		write(t, mark, "")
	}
	return dir
}

// cached returns a folder of the cache. It is created again when its recipe changes.
func cached(t *testing.T, name, recipe string, create func(dir string)) string {
	t.Helper()
	cache, err := peers.CacheDir()
	require.NoError(t, err)
	name = fmt.Sprintf("%s-%.6x", name, sha256.Sum256([]byte(recipe)))
	return once(t, filepath.Join(cache, "platforms", name), create)
}

// cachedScript returns the folder in which a script of testdata has run.
func cachedScript(t *testing.T, name string, args ...string) string {
	t.Helper()
	script := read(t, "testdata/"+name+".sh")
	return cached(t, name, fmt.Sprint(script, args), func(dir string) {
		cmd := exec.Command("bash", append([]string{"-c", script, name}, args...)...)
		cmd.Dir = dir
		output(t, cmd)
	})
}

// debianRoot returns a folder with the files of Debian 13.
func debianRoot(t *testing.T) string {
	t.Helper()
	installDebian(t, "mmdebstrap")
	return cachedScript(t, "debian") + "/root"
}

// installKubernetes adds the programs of Kubernetes, CoreDNS and Helm to PATH, and returns their
// folder. Debian lacks most of them.
func installKubernetes(t *testing.T) string {
	t.Helper()
	const packages = "kubernetes-server=1.34 kubernetes-node=1.34 kubernetes-client=1.34 " +
		"kubernetes-helm=4 coredns"
	dir := cached(t, "kubernetes", packages, func(dir string) {
		if _, err := exec.LookPath("micromamba"); err != nil {
			peertest.RequirePeer(t, &peers.Missing{What: "micromamba", Why: "it is not in PATH"})
		}
		create := strings.Fields("micromamba create -q -y -c conda-forge " + packages)
		run(t, append(create, "-p", dir+"/env")...)
	})
	t.Setenv("PATH", dir+"/env/bin:"+os.Getenv("PATH"))
	return dir + "/env/bin"
}

// built returns a folder that all tests of one run share.
func built(t *testing.T, name string, create func(dir string)) string {
	t.Helper()
	if os.Getenv(buildsVariable) == "" {
		dir, err := os.MkdirTemp("", "zebu-platforms-")
		require.NoError(t, err)
		peertest.AtExit(func() { os.RemoveAll(dir) })
		os.Setenv(buildsVariable, dir)
	}
	return once(t, filepath.Join(os.Getenv(buildsVariable), name), create)
}

// goFor runs the go command in zebu's source, for another platform.
func goFor(t *testing.T, system, arch string, args ...string) {
	t.Helper()
	cmd := exec.Command("go", args...)
	cmd.Dir = source
	cmd.Env = append(cmd.Environ(), "CGO_ENABLED=0", "GOOS="+system, "GOARCH="+arch)
	output(t, cmd)
}

// zebuFor returns the path of zebu's program for a platform.
func zebuFor(t *testing.T, system, arch string) string {
	t.Helper()
	dir := built(t, system+"-"+arch, func(dir string) {
		goFor(t, system, arch, "build", "-trimpath", "-ldflags=-s -w", "-o", dir, "./cmd/zebu")
	})
	return only(t, dir+"/zebu*")
}

// packaged returns the path of a result of "make packages".
func packaged(t *testing.T, format string) string {
	t.Helper()
	dir := built(t, format, func(dir string) {
		run(t, "make", "-C", source, "packages", "PLATFORMS=linux/amd64", "FORMATS="+format,
			"OUT="+dir)
	})
	return only(t, dir+"/zebu*")
}

func etcdProgram(t *testing.T, name string) string {
	t.Helper()
	path, err := peers.Etcd(t.Context(), name)
	peertest.RequirePeer(t, err)
	return path
}

func only(t *testing.T, pattern string) string {
	t.Helper()
	names, err := filepath.Glob(pattern)
	if err != nil || len(names) != 1 {
		t.Fatalf("%s matches %v, want one file: %v", pattern, names, err)
	}
	return names[0]
}
