package ensemble

import (
	"context"
	"errors"
	"fmt"
	"hash/adler32"
	"math"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/sleep"
	"zebu/proto"
	"zebu/test/harness/must"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/tcpproxy"
	"zebu/test/harness/wait"
)

// acknowledgedWrites is the number of znodes that writeAcknowledged creates. They fill 16 KiB of
// the log or more.
const acknowledgedWrites = 16

func writeAcknowledged(t *testing.T, m *peertest.Member) {
	c := peertest.Connect(t, time.Minute, m.Addr())
	defer c.Close()
	c.MustCreate("/acknowledged", "", 0)
	for range acknowledgedWrites {
		c.MustCreate("/acknowledged/", strings.Repeat("x", 1024), zk.FlagSequence)
	}
}

// stateAfterStart waits until a member exits, asks for the recovery command, or serves.
func stateAfterStart(t *testing.T, m *peertest.Member, mayWait bool) (state string) {
	wait.Until(t, "the end of the startup", func() bool {
		select {
		case <-m.Server.Done():
			state = "exits"
		default:
			if mayWait && strings.Contains(m.LogSinceStart(), "zebu recover --accept-loss") {
				state = "waits"
			}
		}
		return state != "" || strings.Contains(peers.Srvr(m.Addr()), "Mode: ")
	})
	if state != "" {
		return state
	}
	names, _, err := peertest.Connect(t, time.Minute, m.Addr()).Children("/acknowledged")
	if len(names) == acknowledgedWrites {
		return "has all writes"
	}
	require.Contains(t, []error{nil, zk.ErrNoNode}, err)
	return "loses writes"
}

// wipeBesideLag leaves member 2 with the only copy of the writes, and starts it last.
func wipeBesideLag(t *testing.T, onZebu bool) string {
	e, _ := defaultEnsemble(t, onZebu, 3)
	e.Start(1, 2, 3)
	peertest.Connect(t, time.Minute, e.Member(1).Addr()).Close() // so member 1 is not empty
	e.Stop(1)
	writeAcknowledged(t, e.Member(2))
	e.Kill(2)
	e.Kill(3)
	require.NoError(t, os.RemoveAll(filepath.Join(e.Member(3).DataDir(), "version-2")))
	e.Launch(1, 3)
	state := stateAfterStart(t, e.Member(1), true)
	e.Start(2)
	final := map[string]string{"waits": "has all writes", "loses writes": "loses writes"}
	require.Equal(t, final[state], stateAfterStart(t, e.Member(1), false), "after %q", state)
	return state
}

func damageAlone(damage func(log string) error) func(*testing.T, bool) string {
	return func(t *testing.T, onZebu bool) string {
		e, _ := defaultEnsemble(t, onZebu, 1)
		e.Start(1)
		writeAcknowledged(t, e.Member(1))
		e.Kill(1)
		log, _ := findInLogs(t, e.Member(1), "/acknowledged")
		require.NoError(t, damage(log))
		e.Launch(1)
		state := stateAfterStart(t, e.Member(1), false)
		if onZebu {
			require.Contains(t, e.Member(1).LogSinceStart(), "zebu recover --accept-loss")
		}
		return state
	}
}

func zeroBlock(log string) error {
	b, err := os.ReadFile(log)
	if err != nil {
		return err
	}
	clear(b[4096:8192])
	return os.WriteFile(log, b, 0o600)
}

func flipBitOfMember(t *testing.T, onZebu bool) string {
	e, _ := defaultEnsemble(t, onZebu, 3)
	e.Start(1, 2, 3)
	writeAcknowledged(t, e.Member(1))
	e.Stop(1)
	corruptLog(t, e.Member(1), "/acknowledged")
	e.Launch(1)
	state := stateAfterStart(t, e.Member(1), false)
	require.Regexp(t, "CRC check failed|history is corrupt", e.Member(1).LogSinceStart())
	return state
}

// silentConn blocks until the end of the test once it has been closed on this side.
type silentConn struct {
	net.Conn
	test context.Context
}

func (c silentConn) Read(b []byte) (int, error)  { return c.silence(c.Conn.Read(b)) }
func (c silentConn) Write(b []byte) (int, error) { return c.silence(c.Conn.Write(b)) }

func (c silentConn) silence(n int, err error) (int, error) {
	if errors.Is(err, net.ErrClosed) {
		<-c.test.Done()
	}
	return n, err
}

// resetOnlyDialers puts a firewall before each quorum port. When it drops a connection, the side
// that has accepted it learns nothing.
func resetOnlyDialers(e *peertest.Ensemble) map[int]*tcpproxy.Proxy {
	firewalls := map[int]*tcpproxy.Proxy{}
	for _, m := range e.Members {
		firewalls[m.ID] = tcpproxy.Start(e.T, func(ctx context.Context, dialer net.Conn) {
			// A ZooKeeper server opens that port only after it has won the election.
			addr, conn := fmt.Sprint("127.0.0.1:", m.QuorumPort), silentConn{dialer, e.T.Context()}
			for tcpproxy.Forward(e.T.Context(), conn, addr) != nil {
				if !sleep.For(ctx, 20*time.Millisecond) {
					return
				}
			}
		})
		e.ProxyQuorumPort(m.ID, firewalls[m.ID].Port())
	}
	return firewalls
}

// syncAtReplacedLeader suspends the leader until its successor has acknowledged a write. A leader
// may notice that before it reads the requests, so there are several rounds.
func syncAtReplacedLeader(t *testing.T, onZebu bool) string {
	e, _ := defaultEnsemble(t, onZebu, 3)
	firewalls := resetOnlyDialers(e)
	e.Launch(1, 2, 3)
	for round := range 5 {
		e.AwaitServing(1, 2, 3)
		old, path := e.Member(e.Leader()), fmt.Sprint("/round", round)
		reader := must.Get(peertest.ConnectRaw(old.Addr(), time.Minute))(t)
		t.Cleanup(func() { reader.Close() })
		require.NoError(t, old.Server.Signal(peers.SIGSTOP))
		firewalls[old.ID].Disconnect()
		next := e.AwaitLeader(wait.Limit, e.Member(old.ID%3+1), e.Member((old.ID+1)%3+1))
		peertest.Connect(t, time.Minute, next.Addr()).MustCreate(path, "", 0)
		must.Get(reader.Send(proto.OpSync, &proto.PathRequest{Path: path}))(t)
		must.Get(reader.Send(proto.OpExists, &proto.PathWatchRequest{Path: path}))(t)
		require.NoError(t, old.Server.Signal(peers.SIGCONT))
		synced, syncErr := reader.ReadReply()
		read, readErr := reader.ReadReply()
		require.NotErrorIs(t, errors.Join(syncErr, readErr), os.ErrDeadlineExceeded)
		if syncErr == nil && synced.Err == proto.OK && read.Err == proto.ErrNoNode {
			return "stale"
		}
		e.AwaitMode(old.ID, "follower")
		later := peertest.Connect(t, time.Minute, old.Addr())
		must.Get(later.Sync(path))(t)
		_, _, err := later.Get(path)
		require.NoError(t, err, "a read after sync, once the server follows")
	}
	return "never stale"
}

// lockWithoutNumbers starts from a snapshot in which /lock has had 2^31-1 children.
func lockWithoutNumbers(t *testing.T, onZebu bool) string {
	b := proto.AppendInt64([]byte("ZKSN\x00\x00\x00\x02"), -1)
	b = append(b, make([]byte, 8)...) // no sessions and no ACLs
	for _, path := range []string{"", "/zookeeper", "/zookeeper/quota", "/lock"} {
		stat := proto.StatPersisted{Cversion: math.MaxInt32}
		b = stat.Append(proto.AppendInt64(proto.AppendStr(proto.AppendStr(b, path), ""), -1))
	}
	b = proto.AppendStr(b, "/")
	b = proto.AppendStr(proto.AppendInt64(b, int64(adler32.Checksum(b))), "/")
	e, _ := defaultEnsemble(t, onZebu, 1)
	dir := filepath.Join(e.Member(1).DataDir(), "version-2")
	require.NoError(t, os.MkdirAll(dir, 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "snapshot.10"), b, 0o644))
	e.Start(1)
	holders := 0
	for range 2 {
		c := peertest.Connect(t, time.Minute, e.Member(1).Addr())
		defer time.AfterFunc(wait.Limit, c.Close).Stop() // ends a Lock that waits
		if err := zk.NewLock(c.Conn, "/lock", peertest.WorldACL).Lock(); err != nil {
			require.ErrorIs(t, err, zk.ErrBadArguments)
			continue
		}
		holders++
	}
	return fmt.Sprint(holders, " holders")
}
