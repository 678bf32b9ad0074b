package inuse

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"zebu/internal/sys/vfs"
	"zebu/test/harness/must"
)

func TestOpenLog(t *testing.T) {
	for _, name := range []string{"version-2/log.1", "member/wal/0-0.wal"} {
		for flag, want := range map[int]bool{os.O_RDONLY: false, os.O_WRONLY: true} {
			dir, link := t.TempDir(), filepath.Join(t.TempDir(), "zk[1]")
			path := filepath.Join(dir, name)
			require.NoError(t, os.Symlink(dir, link))
			require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
			log, err := os.OpenFile(path, flag|os.O_CREATE, 0o600)
			require.NoError(t, err)
			if err := Check(dir+"/missing", link); (err != nil) != want {
				t.Errorf("%s with flag %d: got %v, want an error: %t", name, flag, err, want)
			}
			if has, known := hasWriter(path); known && has != want {
				t.Errorf("the lease shows a writer: %t, want %t", has, want)
			}
			self := process(fmt.Sprint(os.Getpid()))
			found := self.findWritten(map[string]string{filepath.Base(path): path})
			assert.Equal(t, want, found != "", "/proc shows a writer")
			require.NoError(t, log.Close())
			require.NoError(t, Check(link))
		}
	}
}

// No process shows the descriptor, as if the server ran in another container.
func TestOpenLogOfAnInvisibleProcess(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, versionDir, "log.1")
	require.NoError(t, os.Mkdir(filepath.Dir(path), 0o700))
	log := must.Get(os.Create(path))(t)
	mapped := must.Get(unix.Mmap(int(log.Fd()), 0, 1, unix.PROT_WRITE, unix.MAP_SHARED))(t)
	defer func() { assert.NoError(t, unix.Munmap(mapped)) }()
	require.NoError(t, log.Close())
	reader := must.Get(os.Open(path))(t)
	defer reader.Close()
	_, err := unix.FcntlInt(reader.Fd(), unix.F_SETLEASE, unix.F_RDLCK)
	if !errors.Is(err, unix.EAGAIN) || !isLocal(int(reader.Fd())) {
		t.Skip("needs a file system with leases")
	}
	assert.ErrorContains(t, Check(dir), "another process has")

	if os.Geteuid() != 0 || os.Chown(path, 4711, 4711) != nil {
		return
	}
	result := make(chan error)
	go func() { result <- withoutLeaseCapability(func() error { return Check(dir) }) }()
	assert.ErrorContains(t, <-result, "another process has", "for root in a container")
}

// withoutLeaseCapability changes the thread of its goroutine, which exits with it.
func withoutLeaseCapability(f func() error) error {
	runtime.LockOSThread()
	var sets [2]unix.CapUserData
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	if err := unix.Capget(&header, &sets[0]); err != nil {
		return err
	}
	sets[0].Effective &^= 1 << unix.CAP_LEASE
	if err := unix.Capset(&header, &sets[0]); err != nil {
		return err
	}
	return f()
}

// A named pipe has no leases, like a file on NFS.
func TestOpenLogWithoutLeases(t *testing.T) {
	used, unused := t.TempDir(), t.TempDir()
	for _, dir := range []string{used, unused} {
		require.NoError(t, os.Mkdir(filepath.Join(dir, versionDir), 0o700))
		require.NoError(t, unix.Mkfifo(filepath.Join(dir, versionDir, "log.1"), 0o600))
	}
	defer must.Get(os.OpenFile(filepath.Join(used, versionDir, "log.1"), os.O_RDWR, 0))(t).Close()
	assert.ErrorContains(t, Check(used), "open for writing")
	assert.NoError(t, Check(unused), "another log has the same name")
}

// startJava runs a program with the arguments of Java in dir. A copy of the shell stands for Java.
func startJava(t *testing.T, dir, program string, args ...string) int {
	path := filepath.Join(t.TempDir(), program)
	require.NoError(t, os.WriteFile(path, must.Get(os.ReadFile("/bin/sh"))(t), 0o700))
	java := exec.Command(path, append([]string{"-c", "echo; read line"}, args...)...)
	java.Args[0], java.Dir, java.Env = "sh", dir, []string{"JAVA_TOOL_OPTIONS=-Dfrom=environment"}
	input, output := must.Get(java.StdinPipe())(t), must.Get(java.StdoutPipe())(t)
	require.NoError(t, java.Start())
	t.Cleanup(func() { _, _ = input.Close(), java.Wait() })
	must.Get(output.Read(make([]byte, 1)))(t)
	return java.Process.Pid
}

const (
	memberClass     = "org.apache.zookeeper.server.quorum.QuorumPeerMain"
	standaloneClass = "org.apache.zookeeper.server.ZooKeeperServerMain"
)

func TestZooKeeperWithoutLog(t *testing.T) {
	dir := t.TempDir()
	settings := []byte("dataDir=data\ndataLogDir=" + dir + "/logs")
	require.NoError(t, os.WriteFile(dir+"/zoo.cfg", settings, 0o600))
	startJava(t, dir, "java", memberClass, "zoo.cfg")
	startJava(t, dir, "java", standaloneClass, "2181", "standalone")
	startJava(t, dir, "script", standaloneClass, "2181", "other")
	startJava(t, dir, "java", "AnotherClass", "2181", "other")
	used := map[string]bool{"data": true, "logs": true, "standalone": true, "other": false}
	for name, want := range used {
		require.NoError(t, os.MkdirAll(filepath.Join(dir, name, versionDir), 0o700))
		if err := Check(filepath.Join(dir, name)); (err != nil) != want {
			t.Errorf("%s: got %v, want an error: %t", name, err, want)
		}
	}
}

// 'zebu migrate' stops this process, and takes its settings from the properties.
func TestZooKeeperIsFoundByItsConfiguration(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"zoo.cfg", "other.cfg"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
	}
	pid := startJava(t, dir, "java", "-Dfrom=argument", memberClass, "zoo.cfg")
	found := FindZooKeeper(dir + "/zoo.cfg")
	require.NotNil(t, found)
	assert.Equal(t, pid, found.PID)
	assert.Equal(t, []string{"from=environment", "from=argument"}, found.Define)
	assert.Nil(t, FindZooKeeper(dir+"/other.cfg"))
}

func TestLockIsFoundWithoutWriteAccess(t *testing.T) {
	lock := must.Get(vfs.OS.Lock(filepath.Join(t.TempDir(), "lock")))(t).(*os.File)
	defer lock.Close()
	require.NoError(t, lock.Chmod(0o444))
	runtime.LockOSThread()   // the thread ends with the test
	_ = unix.Setfsuid(65534) // root could write anyway
	defer func() { _ = unix.Setfsuid(os.Geteuid()) }()
	// The other user may not enter the temporary directory.
	assert.ErrorIs(t, CheckLock(fmt.Sprint("/proc/thread-self/fd/", lock.Fd())), vfs.ErrLocked)
}
