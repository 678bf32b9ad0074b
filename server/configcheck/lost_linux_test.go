package configcheck

import (
	"errors"
	"os"
	"os/exec"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
)

// A copy of the shell stands for Java.
func TestOptionsOfRunningZooKeeper(t *testing.T) {
	dir := t.TempDir()
	shell, err := os.ReadFile("/bin/sh")
	err = errors.Join(err,
		os.WriteFile(dir+"/java", shell, 0o700),
		os.WriteFile(dir+"/environment", []byte("JAVA_OPTS=-Dzookeeper.snapCount=9"), 0o600),
		os.WriteFile(dir+"/zoo.cfg", []byte("dataDir=/d\nclientPort=1\nforceSync=yes"), 0o600))
	java := exec.Command(dir+"/java", "-c", "echo; read line",
		"-Djute.maxbuffer=4194304", "-Dzookeeper.snapCount=9", "-Dzookeeper.superUser=joe",
		"-Dzookeeper.log.dir=/l", "-Dzookeeper.forceSync=no", "-Dzookeeper.digest.enabled=true",
		"-Dzookeeper.preAllocSize=64",
		"org.apache.zookeeper.server.quorum.QuorumPeerMain", "zoo.cfg")
	java.Args[0], java.Dir = "sh", dir
	java.Env = []string{"JAVA_TOOL_OPTIONS=-Xmx1g -Dzookeeper.extendedTypesEnabled=true"}
	input, inputErr := java.StdinPipe()
	output, outputErr := java.StdoutPipe()
	require.NoError(t, errors.Join(err, inputErr, outputErr, java.Start()))
	defer func() { _, _ = input.Close(), java.Wait() }()
	_, err = output.Read(make([]byte, 1))
	require.NoError(t, err)

	c, _ := conf.Inspect(conf.Options{
		File:   dir + "/zoo.cfg",
		Define: []string{"zookeeper.preAllocSize=64"},
		Env:    func(string) string { return "" },
	})
	WarnOfLostOptions(c)
	var got []string
	for _, w := range c.Warnings() {
		if IsLost(w) {
			got = append(got, w.Key)
		}
	}
	slices.Sort(got)
	want := []string{"extendedTypesEnabled", "jute.maxbuffer", "superUser", "zookeeper.snapCount"}
	assert.Equal(t, want, got, "lost settings")
}
