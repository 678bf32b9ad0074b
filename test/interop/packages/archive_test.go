package packages

import (
	"debug/buildinfo"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestChecksums(t *testing.T) {
	cmd := exec.Command("sha256sum", "--check", "--strict", "SHA256SUMS")
	cmd.Dir = filepath.Dir(built(t, "SHA256SUMS"))
	contains(t, output(t, cmd), ".tar.gz: OK", ".deb: OK", ".rpm: OK", ".tar: OK", ".tgz: OK")
}

// requireLicenses checks that a file names every module in a binary.
func requireLicenses(t *testing.T, binary, licenses string) {
	t.Helper()
	info, err := buildinfo.ReadFile(binary)
	require.NoError(t, err)
	text := read(t, licenses)
	contains(t, text, "= Go: LICENSE", "Apache License")
	for _, module := range info.Deps {
		contains(t, text, "= "+module.Path+" "+module.Version+": ")
	}
}

func TestArchive(t *testing.T) {
	needInstalled(t, "groff")
	dir := t.TempDir()
	run(t, "tar", "-xzf", built(t, "*.tar.gz"), "-C", dir, "--strip-components=1")
	contains(t, run(t, dir+"/bin/zkServer.sh", "version"), "zebu "+version(t), "3.9.7")
	contains(t, run(t, dir+"/bin/zebu", "--version"), "zebu "+version(t))
	run(t, dir+"/bin/zebu", "config", "check", "--other-machine", dir+"/conf/zoo_sample.cfg")
	requireLicenses(t, dir+"/bin/zebu", dir+"/LICENSES.txt")
	run(t, "bash", "-c", `. "$0" && complete -p zebu`, dir+"/share/bash-completion/completions/zebu")

	groff := exec.Command("groff", "-k", "-man", "-Tutf8", "-P-cbu")
	groff.Stdin = strings.NewReader(run(t, "zcat", dir+"/share/man/man1/zebu-config-check.1.gz"))
	contains(t, output(t, groff), "ZEBU-CONFIG-CHECK(1)", "\nFLAGS\n", "--other-machine")
}

func TestWrongArgumentsWriteNothing(t *testing.T) {
	needInstalled(t)
	dir := t.TempDir()
	for variable, want := range map[string]string{
		"PLATFORMS=linux":         `unknown platform "linux"`,
		"FORMATS=msi":             `unknown format "msi"`,
		"SOURCE_DATE_EPOCH=today": "expected seconds since 1970",
	} {
		out, err := makePackages(dir, variable).CombinedOutput()
		contains(t, string(out), want)
		files, _ := os.ReadDir(dir)
		assert.Error(t, err, variable)
		assert.Empty(t, files, variable)
	}
}
