package freeport

import (
	"context"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// releaseBlocks leaves the blocks to other processes, and to repetitions of the tests.
func releaseBlocks() {
	for _, l := range pool.owned {
		l.Close()
	}
	pool.owned, pool.next = nil, 0
}

// TestNext gets ports in two processes, in each more than a block has. All ports must be different
// and free. The kernel must not use them for outgoing connections.
func TestNext(t *testing.T) {
	const n = 3 * block
	if os.Getenv("FREEPORT_CHILD") != "" {
		for range n {
			port, err := Next()
			require.NoError(t, err)
			t.Log("port", port)
		}
		return
	}
	t.Cleanup(releaseBlocks)
	seen := map[int]bool{}
	record := func(port int) {
		if seen[port] {
			t.Errorf("port %d twice", port)
		}
		seen[port] = true
		if port < first || port >= end {
			t.Errorf("port %d, want %d to %d", port, first, end-1)
		}
	}
	for range n {
		port, err := Next()
		require.NoError(t, err)
		record(port)
		l, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
		require.NoError(t, err)
		l.Close()
	}
	child := exec.Command(os.Args[0], "-test.run=^TestNext$", "-test.v")
	child.Env = append(os.Environ(), "FREEPORT_CHILD=1")
	out, err := child.CombinedOutput()
	require.NoError(t, err, "out: %s", out)
	for line := range strings.Lines(string(out)) {
		if _, number, ok := strings.Cut(line, ": port "); ok {
			port, err := strconv.Atoi(strings.TrimSpace(number))
			require.NoError(t, err)
			record(port)
		}
	}
	assert.Len(t, seen, 2*n, "ports")
}

// TestNextBesideNewProcesses listens on each port at once, while other goroutines start processes.
// A new process has copies of all sockets until it runs its program. They must not occupy a port.
func TestNextBesideNewProcesses(t *testing.T) {
	t.Cleanup(releaseBlocks)
	ctx, cancel := context.WithCancel(t.Context())
	var starters sync.WaitGroup
	defer starters.Wait()
	defer cancel()
	for range 4 {
		starters.Go(func() {
			for ctx.Err() == nil {
				if err := exec.Command("true").Run(); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for range 8 * block {
		port, err := Next()
		require.NoError(t, err)
		l, err := listen(port)
		require.NoError(t, err)
		l.Close()
	}
}

func TestNextSkipsPortInUse(t *testing.T) {
	t.Cleanup(releaseBlocks)
	port, err := NextRange(2)
	require.NoError(t, err)
	l, err := listen(port)
	require.NoError(t, err)
	defer l.Close()
	pool.next = port // as if another program had been there first
	if got, err := Next(); err != nil || got != port+1 {
		t.Errorf("got port %d and error %v, want port %d", got, err, port+1)
	}
}
