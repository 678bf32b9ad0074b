package main

import (
	"bytes"
	"os"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/internal/sys/exit"
	"zebu/test/harness/tooltest"
	"zebu/test/harness/zoocfg"
)

// programVariable makes this test program run as zebu, for tests that need zebu as a process. Its
// child processes run as zebu too.
const programVariable = "ZEBU_TEST_PROGRAM"

func TestMain(m *testing.M) {
	if os.Getenv(programVariable) != "" {
		main()
		os.Exit(0)
	}
	// The commands must not use the ZooKeeper settings of this machine.
	os.Setenv("ZOOCFGDIR", "testdata/missing")
	os.Unsetenv("ZOOCFG")
	os.Unsetenv("CLIENT_JVMFLAGS")
	for _, name := range []string{"SERVER", "AUTH", "ETCD_USER", "CACERT", "CERT", "KEY"} {
		os.Unsetenv("ZEBU_" + name)
	}
	os.Exit(m.Run())
}

// run runs zebu with the given arguments and returns its output and exit code.
func run(t *testing.T, args ...string) (string, int) {
	t.Helper()
	t.Setenv("SERVER_JVMFLAGS", "")
	t.Setenv("JVMFLAGS", "-Xmx512m -Dzookeeper.extendedTypesEnabled=true")
	out, err := runCommand(t, args...)
	if err != nil {
		return out + "zebu: " + err.Error() + "\n", exit.Code(err)
	}
	return out, 0
}

// runCommand runs zebu with the given arguments and returns its output and its error.
func runCommand(t *testing.T, args ...string) (string, error) {
	t.Helper()
	var out bytes.Buffer
	root := newRootCommand()
	root.SetArgs(args)
	root.SetOut(&out)
	root.SetErr(&out)
	err := root.Execute()
	return out.String(), err
}

// startServer runs 'zebu server' in this process until the test ends. Its zoo.cfg has the given
// lines, and myid is id. It returns the server's output.
func startServer(t *testing.T, id int, lines string) *tooltest.Transcript {
	t.Helper()
	dir := t.TempDir()
	file := zoocfg.WriteMember(t, dir, id, "dataDir="+dir+"\npreAllocSize=1024\n"+lines)
	root, output := newRootCommand(), tooltest.NewTranscript()
	root.SetArgs([]string{"server", file, "--log-level", "error"})
	root.SetOut(output)
	var running sync.WaitGroup
	running.Go(func() {
		assert.NoError(t, root.ExecuteContext(t.Context()))
	})
	t.Cleanup(running.Wait)
	return output
}

const loopback = "127.0.0.1"
