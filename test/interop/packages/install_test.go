package packages

import (
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	unitFile   = "/usr/lib/systemd/system/zebu.service"
	backupUnit = "/usr/lib/systemd/system/zebu-backup"
	configFile = "/etc/zebu/zoo.cfg"
)

// TestInstall installs, upgrades and removes the packages.
func TestInstall(t *testing.T) {
	needInstalled(t, "root", "dpkg", "rpm", "systemd-analyze", "setpriv")
	for _, path := range []string{"/etc/zebu", "/var/lib/zebu", "/usr/bin/zebu"} {
		_, err := os.Lstat(path)
		require.Error(t, err, "%s exists, and the test would delete it", path)
	}
	_, err := user.Lookup("zebu")
	require.Error(t, err, "the user zebu exists, and the test would delete it")
	old := t.TempDir()
	output(t, makePackages(old, "FORMATS=deb rpm", "SOURCE_DATE_EPOCH=1700000000"))
	t.Run("deb", func(t *testing.T) {
		testPackage(t, only(t, old+"/*.deb"), built(t, "*.deb"), "/usr/share/doc/zebu/copyright",
			[]string{"dpkg", "--path-include=*", "--refuse-downgrade", "--install"},
			[]string{"dpkg", "--purge", "zebu"})
	})
	t.Run("rpm", func(t *testing.T) {
		db := "--dbpath=" + t.TempDir()
		testPackage(t, only(t, old+"/*.rpm"), built(t, "*.rpm"), "/usr/share/licenses/zebu/LICENSES.txt",
			[]string{"rpm", db, "--force-debian", "--nodeps", "--upgrade"},
			[]string{"rpm", db, "--force-debian", "--erase", "zebu"})
	})
}

func testPackage(t *testing.T, older, newer, licenses string, install, remove []string) {
	cleanUpMachine(t, remove)
	run(t, install[0], append(install[1:], older)...)
	contains(t, run(t, "stat", "-c", "%n %U %a", "/etc/zebu", configFile, "/var/lib/zebu"),
		"/etc/zebu zebu 755", "zoo.cfg zebu 640", "/var/lib/zebu zebu 750")
	requireLicenses(t, "/usr/bin/zebu", licenses)
	run(t, "systemd-analyze", "verify", "--man=no", "--recursive-errors=no",
		unitFile, backupUnit+".service", backupUnit+".timer", backupUnit+"-follow.service")
	run(t, "systemd-analyze", "security", "--offline=yes", "--threshold=20",
		unitFile, backupUnit+".service", backupUnit+"-follow.service")

	checkManualLinks(t)

	clientPort := port(t)
	addr := "127.0.0.1:" + clientPort
	config := strings.NewReplacer("=2181", "="+clientPort, "=8080", "="+port(t)).Replace(read(t, configFile))
	write(t, configFile, config)
	server := startUnit(t, addr)
	run(t, "/usr/share/zebu/bin/zkCli.sh", "-server", addr, "create", "/kept", "before the upgrade")

	run(t, install[0], append(install[1:], newer)...)
	if info, err := os.Stat("/usr/bin/zebu"); err != nil || info.ModTime().Unix() == 1700000000 {
		t.Errorf("the upgrade has not replaced the program: %v", err)
	}
	require.Equal(t, config, read(t, configFile), "the upgrade has changed zoo.cfg")
	server.stop()
	server = startUnit(t, addr)
	contains(t, run(t, "/usr/bin/zebu", "cli", "-server", addr, "get", "/kept"), "before the upgrade")
	server.stop()

	data := func() string { return run(t, "find", "/var/lib/zebu", "-printf", `%p %u %m %s %C@\n`) }
	before := data()
	run(t, remove[0], remove[1:]...)
	if after := data(); after != before {
		t.Errorf("the removal has changed the data from\n%sto\n%s", before, after)
	}
	for _, path := range []string{"/usr/bin/zebu", "/usr/share/zebu", "/usr/share/doc/zebu", unitFile} {
		_, err := os.Lstat(path)
		assert.Error(t, err, "%s exists after the removal", path)
	}
}

// checkManualLinks checks that the installed manual links only to installed files.
func checkManualLinks(t *testing.T) {
	link, count := regexp.MustCompile(`\]\(([^:#)\s]+)[#)]`), 0
	for page := range strings.FieldsSeq(run(t, "find", "/usr/share/doc/zebu", "-name", "*.md")) {
		for _, match := range link.FindAllStringSubmatch(read(t, page), -1) {
			_, err := os.Stat(filepath.Join(filepath.Dir(page), match[1]))
			assert.NoError(t, err, "a link of %s", page)
			count++
		}
	}
	assert.Greater(t, count, 100, "links in the manual")
}

// cleanUpMachine removes the package at the end of the test, and all that a removal keeps.
func cleanUpMachine(t *testing.T, remove []string) {
	var newDirs []string
	for _, name := range []string{
		"licenses", "fish/vendor_completions.d", "fish", "zsh/site-functions", "zsh", "man/man1", "man",
		"bash-completion/completions", "bash-completion",
	} {
		if _, err := os.Stat("/usr/share/" + name); err != nil {
			newDirs = append(newDirs, "/usr/share/"+name)
		}
	}
	t.Cleanup(func() {
		exec.Command(remove[0], remove[1:]...).Run()
		exec.Command("userdel", "zebu").Run()
		exec.Command("groupdel", "zebu").Run()
		os.RemoveAll("/etc/zebu")
		os.RemoveAll("/var/lib/zebu")
		for _, dir := range newDirs {
			os.Remove(dir)
		}
	})
}

// startUnit runs the unit's command as the unit's user, and waits until the server answers.
func startUnit(t *testing.T, addr string) *process {
	t.Helper()
	unit := map[string]string{}
	var env []string
	for line := range strings.SplitSeq(read(t, unitFile), "\n") {
		key, value, _ := strings.Cut(line, "=")
		unit[key] = value
		if key == "Environment" {
			env = append(env, value)
		}
	}
	cmd := exec.Command("setpriv", "--reuid", unit["User"], "--regid", unit["User"], "--clear-groups",
		"--no-new-privs", "/bin/sh", "-c", "exec "+unit["ExecStart"])
	cmd.Dir, cmd.Env = "/", env
	p := start(t, cmd)
	await(t, func() *exec.Cmd { return exec.Command("/usr/bin/zebu", "status", addr) })
	return p
}
