package daemon

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/conf/etcdflags"
	"zebu/internal/sys/exit"
	"zebu/test/harness/freeport"
	"zebu/test/harness/zoocfg"
)

const onLoopback = "clientPortAddress=127.0.0.1\nadmin.enableServer=false\n"

func listFiles(t *testing.T, dir string) (list string) {
	t.Helper()
	err := filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil {
			list += fmt.Sprintln(path, info.Size(), info.ModTime())
		}
		return err
	})
	require.NoError(t, err)
	return list
}

// requireRefusal checks that start fails with an exit code, and changes nothing in dir.
func requireRefusal(t *testing.T, dir string, code int, start func() error) {
	t.Helper()
	before := listFiles(t, dir)
	if err := start(); exit.Code(err) != code {
		t.Errorf("got exit code %d (%v), want %d", exit.Code(err), err, code)
	}
	assert.Equal(t, before, listFiles(t, dir), "got the files")
}

// startAndStop returns a function that starts a server with dir and more lines of zoo.cfg.
func startAndStop(t *testing.T, dir, lines string) func() error {
	cfg := zoocfg.LoadMember(t, dir, 1, "dataDir="+dir+"\n"+onLoopback+lines)
	return func() error {
		d, err := Open(Options{Config: cfg, Log: zap.NewNop()})
		if err != nil {
			return err
		}
		stopped, stop := context.WithCancel(t.Context())
		stop()
		return d.Run(stopped)
	}
}

func memberLines(t *testing.T, electionPort, tries int) string {
	t.Helper()
	quorumPort, err := freeport.NextRange(1)
	require.NoError(t, err)
	return fmt.Sprintf("clientPort=0\ninitLimit=10\nsyncLimit=5\nstandaloneEnabled=false\n"+
		"electionPortBindRetry=%d\nserver.1=127.0.0.1:%d:%d\n", tries, quorumPort, electionPort)
}

func TestTakenPortChangesNoFile(t *testing.T) {
	taken := takenPort(t)
	for name, lines := range map[string]string{
		"client":   fmt.Sprint("clientPort=", taken),
		"etcd":     fmt.Sprint("clientPort=0\netcd.clientPort=", taken),
		"election": memberLines(t, taken, 1),
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			requireRefusal(t, dir, exit.Port, startAndStop(t, dir, lines))
		})
	}
}

func TestTakenURLChangesNoFile(t *testing.T) {
	taken := takenPort(t)
	free, err := freeport.NextRange(1)
	require.NoError(t, err)
	for client, peer := range map[int]int{taken: free, free: taken} {
		dir := t.TempDir()
		flags, err := etcdflags.Parse([]string{
			"--data-dir=" + dir,
			"--auto-tls",
			fmt.Sprint("--listen-client-urls=https://127.0.0.1:", client),
			fmt.Sprint("--advertise-client-urls=https://127.0.0.1:", client),
			fmt.Sprint("--listen-peer-urls=http://127.0.0.1:", peer),
		}, nil)
		require.NoError(t, err)
		requireRefusal(t, dir, exit.Port, func() error {
			_, err := OpenEtcdMember(t.Context(), flags, zap.NewNop())
			return err
		})
	}
}

func TestOpenLogChangesNoFile(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux shows which files are open")
	}
	dir := t.TempDir()
	require.NoError(t, os.MkdirAll(dir+"/logs/version-2", 0o700))
	log, err := os.Create(dir + "/logs/version-2/log.1")
	require.NoError(t, err)
	defer log.Close()
	start := startAndStop(t, dir, "clientPort=0\ndataLogDir="+dir+"/logs")
	requireRefusal(t, dir, exit.DataDir, start)
}

func TestInterruptEndsWaitForElectionPort(t *testing.T) {
	dir := t.TempDir()
	text := "dataDir=" + dir + "\n" + onLoopback + memberLines(t, takenPort(t), 0)
	cfg := zoocfg.LoadMember(t, dir, 1, text)
	interrupt := make(chan struct{})
	close(interrupt)
	requireRefusal(t, dir, exit.Port, func() error {
		_, err := Open(Options{Config: cfg, Log: zap.NewNop(), Interrupt: interrupt})
		return err
	})
}
