package inuse

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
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

// A copy of the shell stands for Java.
func TestZooKeeperWithoutLog(t *testing.T) {
	dir := t.TempDir()
	shell, err := os.ReadFile("/bin/sh")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(dir+"/java", shell, 0o700))
	require.NoError(t, os.WriteFile(dir+"/zoo.cfg", []byte("dataDir=data\ndataLogDir="+dir+"/logs"), 0o600))
	java := exec.Command(dir+"/java", "-c", "echo; read line",
		"org.apache.zookeeper.server.quorum.QuorumPeerMain", "zoo.cfg")
	java.Args[0], java.Dir = "sh", dir
	input, err := java.StdinPipe()
	require.NoError(t, err)
	output, err := java.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, java.Start())
	defer func() { _, _ = input.Close(), java.Wait() }()
	_, err = output.Read(make([]byte, 1))
	require.NoError(t, err)

	for name, want := range map[string]bool{"data": true, "logs": true, "other": false} {
		require.NoError(t, os.MkdirAll(filepath.Join(dir, name, versionDir), 0o700))
		if err := Check(filepath.Join(dir, name)); (err != nil) != want {
			t.Errorf("%s: got %v, want an error: %t", name, err, want)
		}
	}
}
