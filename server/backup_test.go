package server

import (
	"bytes"
	"fmt"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// snapshotOf returns a snapshot of the current state.
func snapshotOf(t *testing.T, s *Server) ([]byte, proto.Zxid) {
	t.Helper()
	var b bytes.Buffer
	z, err := s.WriteSnapshot(&b)
	require.NoError(t, err)
	return b.Bytes(), z
}

func TestRestoreSnapshot(t *testing.T) {
	other, _ := startServer(t, zktest.Config(t)) // its zxid is much higher
	o := newClient(t, other)
	for i := range int32(50) {
		o.Must(i, proto.OpCreate, zktest.Create(fmt.Sprintf("/other%d", i), 0))
	}
	newer, newerZxid := snapshotOf(t, other)

	cfg := zktest.Config(t)
	s, stop := startServer(t, cfg)
	r := zktest.Dial(t, s)
	resp := r.Connect(20_000)
	r.Must(1, proto.OpCreate, zktest.Create("/old", 0))
	r.Must(2, proto.OpCreate, zktest.Create("/e", proto.Ephemeral))
	older, olderZxid := snapshotOf(t, s)
	r.Must(3, proto.OpCreate, zktest.Create("/new", 0))
	r.Must(4, proto.OpExists, zktest.Read("/new", true))

	for name, bad := range map[string][]byte{
		"empty":     nil,
		"cut short": older[:len(older)-30],
		"garbage":   bytes.Repeat([]byte{7}, 1000),
		"bit flip":  flipBit(older, len(older)/2),
	} {
		z, err := s.RestoreSnapshot(bytes.NewReader(bad))
		assert.Error(t, err, "%s: restored at %v", name, z)
	}
	// the state has not changed, and clients are still connected
	r.Must(5, proto.OpSetData, zktest.Set("/new", nil))

	at, err := s.RestoreSnapshot(bytes.NewReader(older))
	require.NoError(t, err)
	require.Greater(t, at, olderZxid)
	for _, _, ok := r.Next(); ok; _, _, ok = r.Next() {
	}
	r = zktest.Dial(t, s)
	got, ok := r.Resume(resp.SessionID, resp.Passwd, at)
	require.True(t, ok)
	require.Zero(t, got.SessionID, "a client can keep locks and watches that the restore has undone")
	assert.False(t, s.exists("/new"), "/new")
	assert.False(t, s.exists("/e"), "the ephemeral node of an ended session")
	r = newClient(t, s)
	r.Must(2, proto.OpSetData, zktest.Set("/old", nil))
	if zxid := lastZxid(r); zxid <= at {
		t.Errorf("zxid %v after a restore at %v", zxid, at)
	}

	at, err = s.RestoreSnapshot(bytes.NewReader(newer))
	require.NoError(t, err)
	require.Greater(t, at, newerZxid)
	require.Equal(t, newerZxid.Epoch()+1, at.Epoch())
	r.Closed()
	r = zktest.Dial(t, s)
	got, ok = r.Resume(resp.SessionID, resp.Passwd, 0)
	require.True(t, ok, "a session that is not in the snapshot was resumed")
	require.Zero(t, got.SessionID, "a session that is not in the snapshot was resumed")
	r = newClient(t, s)
	r.Must(1, proto.OpCreate, zktest.Create("/after", 0))
	require.NoError(t, stop())

	s, _ = startServer(t, cfg)
	for path, want := range map[string]bool{"/old": false, "/e": false, "/other0": true, "/other49": true, "/after": true} {
		assert.Equal(t, want, s.exists(path), "%s after a restart", path)
	}
	assert.Zero(t, s.loop.replica.Counts().DigestMismatches, "digests do not agree")
}

func TestRestoredSessionsStayEndedAfterARestart(t *testing.T) {
	cfg := zktest.Config(t)
	s, stop := startServer(t, cfg)
	holder := zktest.Dial(t, s)
	session := holder.Connect(20_000)
	holder.Must(1, proto.OpCreate, zktest.Create("/released", proto.Ephemeral))
	snapshot, _ := snapshotOf(t, s)
	require.NoError(t, errorOnly(s.RestoreSnapshot(bytes.NewReader(snapshot))))
	newClient(t, s).Must(1, proto.OpCreate, zktest.Create("/after", 0))
	require.NoError(t, stop())

	s, _ = startServer(t, cfg)
	got, _ := zktest.Dial(t, s).Resume(session.SessionID, session.Passwd, 0)
	assert.Zero(t, got.SessionID)
	assert.False(t, s.exists("/released"))
	assert.Zero(t, s.loop.replica.Counts().DigestMismatches, "digests do not agree")
}

func flipBit(b []byte, at int) []byte {
	b = bytes.Clone(b)
	b[at] ^= 1
	return b
}

// lastZxid returns the zxid in the reply to a ping.
func lastZxid(r *zktest.Client) proto.Zxid {
	r.T.Helper()
	r.Send(zktest.Request(proto.XidPing, proto.OpPing, nil))
	hdr, _ := r.Reply()
	return hdr.Zxid
}

// TestRestoreDropsPendingRequests checks that pending requests are not executed
// after a restore.
func TestRestoreDropsPendingRequests(t *testing.T) {
	s, _ := startServer(t, zktest.Config(t))
	for range 10 {
		r := newClient(t, s)
		snap, _ := snapshotOf(t, s)
		s.state.RLock()
		restored := make(chan error, 1)
		go func() {
			_, err := s.RestoreSnapshot(bytes.NewReader(snap))
			restored <- err
		}()
		wait.Until(t, "the restore waits for the state", func() bool {
			free := s.state.TryRLock() != nil
			if free {
				s.state.RUnlock()
			}
			return !free
		})
		r.Send(zktest.Request(1, proto.OpCreate, zktest.Create("/x", 0)))
		wait.Until(t, "the request is in the inbox", func() bool { return s.inFlight() == 1 })
		s.state.RUnlock()
		require.NoError(t, <-restored)
		wait.Until(t, "the connection is gone", func() bool { return s.Server().Connections == 0 && s.inFlight() == 0 })
		require.False(t, s.exists("/x"), "a request from before the restore was executed")
	}
}

// TestRestoreUnderLoad restores and writes snapshots while clients write. Afterwards, the state
// on disk must be equal to that in memory.
func TestRestoreUnderLoad(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Log.ForceSync = false
	cfg.Snapshot.Count = 30
	s, stop := startServer(t, cfg)
	newClient(t, s).Must(1, proto.OpCreate, zktest.Create("/base", 0))
	snap, _ := snapshotOf(t, s)
	quit := make(chan struct{})
	var all sync.WaitGroup
	for id := range 3 {
		all.Go(func() {
			for n := 0; ; n++ {
				r := zktest.Dial(t, s)
				r.Send((&proto.ConnectRequest{Timeout: 5000}).Append(nil))
				r.Recv()
				for i := 0; ; i++ {
					select {
					case <-quit:
						r.Conn.Close()
						return
					default:
					}
					b := zktest.Request(1, proto.OpCreate, zktest.Create(fmt.Sprintf("/w%d-%d-%d", id, n, i), proto.CreateMode(i%2)))
					if _, err := r.Conn.Write(append(proto.AppendInt32(nil, int32(len(b))), b...)); err != nil {
						break
					}
					if r.Recv() == nil {
						break
					}
				}
			}
		})
	}
	all.Go(func() {
		for {
			select {
			case <-quit:
				return
			default:
			}
			if _, err := s.TakeSnapshot(); err != nil {
				t.Error(err)
				return
			}
		}
	})
	for range 20 {
		if _, err := s.RestoreSnapshot(bytes.NewReader(snap)); err != nil {
			t.Error(err)
			break
		}
	}
	close(quit)
	all.Wait()
	require.NoError(t, stop())
	assert.Zero(t, s.loop.replica.Counts().DigestMismatches, "digests do not agree")
	want, _ := s.loop.replica.Tree().Digest()
	again, err := New(Options{Config: cfg, Log: s.env.Log})
	require.NoError(t, err)
	defer again.Close()
	if got, _ := again.loop.replica.Tree().Digest(); got != want || again.loop.replica.Counts().DigestMismatches != 0 {
		t.Errorf("digest %#x after a restart, %#x before", got, want)
	}
}

// TestSnapshotStreamIsExact checks that a snapshot that is taken during writes contains exactly the
// state at its zxid. Its digest must be equal to that in the log at this zxid.
func TestSnapshotStreamIsExact(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Log.ForceSync = false
	s, _ := startServer(t, cfg)
	var writers sync.WaitGroup
	for i := range 3 {
		r := newClient(t, s)
		writers.Go(func() { zktest.Flood(t, r, fmt.Sprintf("w%d-", i), 600) })
	}
	target, _ := startServer(t, zktest.Config(t))
	last := proto.Zxid(0)
	for range 10 {
		b, z := snapshotOf(t, s)
		if z < last {
			t.Fatalf("snapshot at %v after one at %v", z, last)
		}
		last = z
		_, err := target.RestoreSnapshot(bytes.NewReader(b)) // checks the digest
		require.NoError(t, err)
		want := 0
		for i := range 3 {
			n := 0
			for target.exists(fmt.Sprintf("/w%d-%d", i, n)) {
				n++
			}
			want += n
		}
		if got := target.Server().NodeCount - 5; got != want {
			t.Fatalf("%d nodes in the snapshot, %d of them in sequence", got, want)
		}
	}
	writers.Wait()
}
