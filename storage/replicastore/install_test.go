package replicastore

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/replica"
	"zebu/test/harness/level"
)

// leadersSnapshot returns the data after a SNAP packet, and its zxid. The key a is in the image of
// the key space, and b in the transactions after it.
func leadersSnapshot(t *testing.T) ([]byte, proto.Zxid) {
	t.Helper()
	return newServer(t, true).snapshotData()
}

func (s *server) snapshotData() ([]byte, proto.Zxid) {
	s.Helper()
	require.NoError(s, s.recover())
	defer s.stop()
	s.do("a", "session")
	s.log("b")
	view, rep := s.r.Keys.Storage.View(), s.r.Replica
	defer view.Close()
	var b bytes.Buffer
	require.NoError(s, errors.Join(SendTree(&b, rep.Image()), SendKeys(&b, view, rep.EtcdTail())))
	return b.Bytes(), rep.Applied()
}

// install receives a snapshot and a transaction that puts the key c, and installs both.
func (s *server) install(data []byte, z proto.Zxid) error {
	rep := replica.New(s.h.Replica)
	l := rep.Loader()
	received, err := s.h.Receive(bufio.NewReaderSize(bytes.NewReader(data), 64<<10), l, z, true, nil)
	if err != nil {
		return err
	}
	defer func() { require.NoError(s, received.Close()) }()
	require.NoError(s, errors.Join(l.Finish(z), rep.Replay(transaction(s.T, z+1, "c"))))
	_, err = s.h.Install(rep.Image(), received, rep.EtcdTail())
	return err
}

// TestKillDuringInstall ends a member before each change of its files in turn. It must then start
// with its old tree and its old keys, or with the leader's tree and the leader's keys.
func TestKillDuringInstall(t *testing.T) {
	level.NeedAll(t)
	data, z := leadersSnapshot(t)
	for name, tt := range map[string]struct {
		steps   []string
		release bool // the files are those of a release
	}{
		"behind":            {steps: []string{"old"}},
		"behind, a release": {steps: []string{"old"}, release: true},
		"at the same zxid":  {steps: []string{"old", "session", "session", "session"}},
		"ahead":             {steps: []string{"old", "epoch", "snapshot", "session"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newServer(t, true)
			s.run(tt.steps...)
			old := fmt.Sprint("old ", s.r.Replica.Sessions().Len())
			restore := s.backUp("*")
			outcomes := map[string]int{}
			for changes, killed := 0, true; killed; changes++ {
				s.remove("*")
				restore(s)
				killed = s.installUntil(changes, data, z)
				if tt.release {
					s.downgrade()
				}
				require.NoError(s, s.recover())
				if s.r.Disk.Lost {
					t.Fatalf("after %d changes: %s", changes, verdict(s.r, nil))
				}
				outcomes[fmt.Sprint(s.keys(), " ", s.r.Replica.Sessions().Len())]++
				s.stop()
				if dirs := s.files("etcd/[0-9]*"); len(dirs) != 1 {
					t.Errorf("after %d changes there are %v", changes, dirs)
				}
			}
			if len(outcomes) != 2 || outcomes[old] == 0 || outcomes["a b c 1"] == 0 {
				t.Errorf("keys and number of sessions: %v, "+
					"want both %q and \"a b c 1\", and no other", outcomes, old)
			}
		})
	}
}

// installUntil installs a snapshot, but stops after some changes of directories. It reports whether
// there were more.
func (s *server) installUntil(changes int, data []byte, z proto.Zxid) (killed bool) {
	s.Helper()
	started := false
	s.fs = vfs.NewFaulty(vfs.OS, func(op vfs.Op, _ string) *vfs.Fault {
		if started && (op == vfs.OpRename || op == vfs.OpRemove) {
			changes--
		}
		if changes < 0 {
			return &vfs.Fault{Err: syscall.EIO}
		}
		return nil
	})
	require.NoError(s, s.recover())
	started, s.fs = true, vfs.OS
	err := s.install(data, z)
	killed = changes < 0
	if !killed {
		require.NoError(s, err)
	}
	require.NoError(s, s.r.Keys.Close())
	_ = s.h.Store.Close() // its file system may have failed
	return killed
}

// TestReceiveReportsProgress checks that a learner does not seem to hang while it indexes the keys.
func TestReceiveReportsProgress(t *testing.T) {
	data, z := leadersSnapshot(t)
	s := newServer(t, true)
	require.NoError(s, s.recover())
	defer s.stop()
	calls := 0
	r, l := bufio.NewReaderSize(bytes.NewReader(data), 64<<10), replica.New(s.h.Replica).Loader()
	received, err := s.h.Receive(r, l, z, true, func() { calls++ })
	require.NoError(s, err)
	defer func() { require.NoError(s, received.Close()) }()
	assert.Equal(t, "a b", keysOf(t, received.Store))
	assert.Same(t, received.Store, l.Etcd)
	before := calls
	_, err = received.Store.HashKV(0)
	if err != nil || before == 0 || calls != before {
		t.Errorf("%d calls while it was received, %d afterwards: %v; "+
			"want some, and none afterwards", before, calls-before, err)
	}
}

func TestIncompleteSnapshotLeavesNothing(t *testing.T) {
	data, z := leadersSnapshot(t)
	s := newServer(t, true)
	s.run("old")
	require.NoError(s, s.recover())
	keys := bytes.Index(data, []byte(signature)) + len(signature)
	for _, n := range []int{keys - 1, keys, (keys + len(data)) / 2, len(data) - 20, len(data) - 1} {
		if err := s.install(data[:n], z); err == nil {
			t.Fatalf("%d of %d bytes are accepted", n, len(data))
		}
	}
	s.stop()
	dirs := s.files("etcd/[0-9]*")
	require.Len(t, dirs, 1)
	assert.Regexp(t, "0$", dirs[0])
	s.requireKeys("old")
}

// The member ends after it has made space, and before the leader's keys have arrived.
func TestEmptyUnusableKeys(t *testing.T) {
	data, z := leadersSnapshot(t)
	s := newServer(t, true)
	s.run("old", "snapshot")
	s.remove("etcd/0/MANIFEST")
	for range 2 {
		require.NoError(s, s.recover())
		if s.r.BadKeys == nil || s.r.Disk.Lost {
			t.Fatalf("got %v, lost: %t; want bad keys and a vote", s.r.BadKeys, s.r.Disk.Lost)
		}
		require.NoError(s, s.h.EmptyUnusableKeys())
		if left, err := os.ReadDir(s.path("etcd/0")); err != nil || len(left) > 0 {
			t.Fatalf("got %v and %v, want an empty directory", left, err)
		}
		s.stop()
	}
	require.NoError(s, s.recover())
	require.NoError(s, s.install(data, z))
	s.stop()
	s.requireKeys("a b c")
}

// An operator accepts a loss on the leader twice, although another member has good keys.
func TestInstallKeepsKeysFromBeforeAnAcceptedLoss(t *testing.T) {
	leader, member := newServer(t, true), newServer(t, true)
	member.run("good")
	requireKept := func(s *server, want int) {
		t.Helper()
		require.NoError(s, s.recover())
		require.NoError(s, s.install(leader.snapshotData()))
		s.stop()
		s.requireOnly("a b c")
		if kept, err := s.h.Keys.ReplacedDirs(); len(kept) != want || err != nil {
			t.Fatalf("got %v and the error %v, want %d kept directories", kept, err, want)
		}
	}
	requireKept(member, 0)
	for losses := 1; losses <= 2; losses++ {
		require.NoError(leader, os.WriteFile(leader.path("etcd/0/ID"), []byte("foreign\n"), 0o600))
		leader.requireRefusal("another history")
		leader.createAcceptFile()
		requireKept(member, losses)
		requireKept(member, losses) // it has the record now
	}
	requireKept(newServer(t, true), 0)
}
