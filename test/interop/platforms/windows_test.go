package platforms

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestWindows runs the program and the examples of zebutest under Wine.
func TestWindows(t *testing.T) {
	needInstalled(t)
	root, zebu := debianRoot(t), zebuFor(t, "windows", "amd64")
	tests := built(t, "windows-tests", func(dir string) {
		goFor(t, "windows", "amd64", "test", "-c", "-vet=off",
			"-o", dir+"/zebutest.exe", "./zebutest")
	})
	isolate(t, func() {
		wine, dir := startWine(t, root)
		run(t, "cp", zebu, tests+"/zebutest.exe", dir)
		write(t, dir+"/zoo.cfg", serverConfig(1, "C:/zebu/data"))
		write(t, dir+"/other.cfg", serverConfig(2, "C:/zebu/data"))

		step(t, "zebu server and zebu etcd keep their data over a kill")
		server := wine("zebu.exe server zoo.cfg")
		etcd := wine("zebu.exe etcd --data-dir C:/zebu/etcd")
		ledgers := append(bothAPIs("127.0.0.1", 1), &ledger{dial: dialKeys, addr: "127.0.0.1:2379"})
		first, second := start(t, server...), start(t, etcd...)
		crashUnderLoad(t, ledgers, func() {
			first.kill()
			second.kill()
		})
		start(t, server...)
		start(t, etcd...)
		requireNoLoss(t, ledgers)

		step(t, "a second server finds the directory locked")
		other := start(t, wine("zebu.exe server other.cfg")...)
		if other.wait() == nil {
			t.Error("the second server has ended with 0, want a failure")
		}
		contains(t, read(t, other.log), "locked by another process")

		step(t, "zebu ensemble and the shell")
		start(t, wine("zebu.exe ensemble --base-port 3181")...)
		await(t, wine("zebu.exe cli --server 127.0.0.1:3181 create /kept znode-data")...)
		contains(t, await(t, wine("zebu.exe cli --server 127.0.0.1:3183 get /kept")...),
			"znode-data")

		step(t, "zebutest")
		contains(t, run(t, wine("zebutest.exe -test.v -test.run Client|Failover|Restart")...),
			"PASS: TestWholeEnsembleRestarts")
	})
}

// startWine returns a function that makes commands for Windows, and their working directory.
func startWine(t *testing.T, root string) (wine func(command string) []string, dir string) {
	// The mounts end with the test's namespace, so the cached files stay as they are.
	run(t, "mount", "-t", "proc", "-o", "ro", "proc", root+"/proc")
	run(t, "mount", "-t", "tmpfs", "tmpfs", root+"/tmp")
	run(t, "mkdir", root+"/tmp/.wine")
	enter := []string{
		"chroot", root, "env", "-i", "-C", "/tmp", "HOME=/tmp",
		"WINEDEBUG=-all,err+module", "WINEDLLOVERRIDES=mscoree,mshtml=",
	}
	wine = func(command string) []string {
		return slices.Concat(enter, strings.Fields("/usr/lib/wine/wine64 "+command))
	}
	step(t, "start Wine")
	require.NoError(t, start(t, append(enter, "/usr/lib/wine/wineserver64", "--persistent")...).wait())
	require.NoError(t, start(t, wine("wineboot")...).wait())
	return wine, root + "/tmp"
}
