package dist

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestTools checks which zebu command each replacement for a tool of ZooKeeper runs.
func TestTools(t *testing.T) {
	b := install(t, "")
	for _, tt := range []struct {
		script string
		args   []string
		want   string
		code   int
	}{
		{"zkCleanup.sh", []string{"-n", "5"}, "arg<datadir>\narg<purge>\narg<--config>\narg<" + b.bin + "/../conf/zoo.cfg>\narg<-n>\narg<5>\n", 0},
		{"zkSnapShotToolkit.sh", []string{"snapshot.1"}, "arg<snapshot>\narg<dump>\narg<-->\narg<snapshot.1>\n", 0},
		{"zkSnapShotToolkit.sh", []string{"-d", "-json", "a b"}, "arg<--data>\narg<--output>\narg<json>\narg<-->\narg<a b>\n", 0},
		{"zkSnapShotToolkit.sh", nil, "Usage: ", 2},
		{"zkTxnLogToolkit.sh", []string{"log.1"}, "arg<txnlog>\narg<dump>\narg<-->\narg<log.1>\n", 0},
		{"zkTxnLogToolkit.sh", []string{"-d", "-v", "log.1"}, "arg<dump>\narg<--data>\narg<-->\narg<log.1>\n", 0},
		{"zkTxnLogToolkit.sh", []string{"-dv", "log.1"}, "arg<dump>\narg<--data>\narg<-->\narg<log.1>\n", 0},
		{"zkTxnLogToolkit.sh", []string{"-r", "log.1"}, "Error: -r is not supported: ", 2},
		{"zkTxnLogToolkit.sh", []string{"--chop", "--zxid=5", "log.1"}, "Error: --chop is not supported: ", 2},
		{"zkTxnLogToolkit.sh", []string{"-h"}, "Usage: ", 2},
		{"zkSnapshotComparer.sh", []string{"-l", "a", "-r", "b", "-b", "2", "-n", "1", "-d"},
			"arg<snapshot>\narg<compare>\narg<--bytes>\narg<2>\narg<--nodes>\narg<1>\narg<-->\narg<a>\narg<b>\n", 0},
		{"zkSnapshotComparer.sh", []string{"--left=a", "--right", "b", "--bytes=0", "--nodes=0"}, "arg<-->\narg<a>\narg<b>\n", 0},
		{"zkSnapshotComparer.sh", []string{"-l", "a", "-r", "b"}, "Usage: ", 2},
		{"zkSnapshotComparer.sh", []string{"-i"}, "Error: -i is not supported", 2},
		{"zkSnapshotRecursiveSummaryToolkit.sh", []string{"f", "/a", "2"}, "arg<snapshot>\narg<summary>\narg<--depth>\narg<2>\narg<-->\narg<f>\narg</a>\n", 0},
		{"zkSnapshotRecursiveSummaryToolkit.sh", []string{"f"}, "Usage: ", 2},
	} {
		out, code := b.run(t, tt.script, tt.args...)
		want(t, out, tt.want)
		if code != tt.code {
			t.Errorf("%s %q: exit code %d, want %d", tt.script, tt.args, code, tt.code)
		}
	}
}

func TestInitialize(t *testing.T) {
	b := install(t, "")
	b.write(t, b.cfg, "dataDir="+b.dir+"/data\ndataLogDir="+b.dir+"/log\\:s\n")
	out, code := b.run(t, "zkServer-initialize.sh", "--configfile="+b.cfg, "--myid", "3")
	want(t, out, "myid is 3.")
	assert.Zero(t, code)
	for _, name := range []string{"data/version-2", "data/initialize", "log:s/version-2"} {
		_, err := os.Stat(filepath.Join(b.dir, name))
		assert.NoError(t, err)
	}
	id, err := os.ReadFile(filepath.Join(b.dir, "data", "myid"))
	assert.NoError(t, err)
	assert.Equal(t, "3\n", string(id))
	snapshot := filepath.Join(b.dir, "data", "version-2", "snapshot.1")
	b.write(t, snapshot, "")
	out, code = b.run(t, "zkServer-initialize.sh")
	want(t, out, b.dir+"/data/version-2 already exists.")
	_, err = os.Stat(snapshot)
	assert.NoError(t, err)
	assert.Equal(t, 1, code)
	out, code = b.run(t, "zkServer-initialize.sh", "--force")
	want(t, out, "No myid was written.")
	if _, err := os.Stat(snapshot); err == nil || code != 0 {
		t.Errorf("--force: exit code %d, and the data is still there", code)
	}
}

func TestInitializeBesideRunningServer(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux shows which files are open")
	}
	b := install(t, "")
	b.write(t, b.cfg, "dataDir="+b.dir+"/new\n")
	b.run(t, "zkServer-initialize.sh")
	log, err := os.Create(b.dir + "/new/version-2/log.1")
	require.NoError(t, err)
	defer log.Close()
	out, code := b.run(t, "zkServer-initialize.sh", "--force")
	want(t, out, "a server is running")
	if _, err := os.Stat(log.Name()); err != nil || code != 1 {
		t.Errorf("got exit code %d and %v, want 1 and the log", code, err)
	}
}

// TestUserWithoutName runs a script as a user without a name, as in some containers.
func TestUserWithoutName(t *testing.T) {
	b := install(t, "clientPort=2181\n")
	noName := filepath.Join(b.dir, "path")
	require.NoError(t, os.Mkdir(noName, 0o755))
	b.write(t, filepath.Join(noName, "id"), "#!/bin/sh\n[ \"$1\" = -u ] && echo 123456\n")
	b.env = append(b.env, "USER=", "PATH="+noName+":"+os.Getenv("PATH"))
	out, code := b.run(t, "zkServer.sh", "print-cmd")
	want(t, out, "zookeeper-123456-server-host.out")
	assert.Zero(t, code)
}
