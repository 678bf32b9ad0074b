package server

import (
	"bytes"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/storage/filenames"
	"zebu/test/harness/memnet"
	"zebu/test/harness/must"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// startBroken starts a member on which an operation fails for the files with a name, once it has
// read its data. awaitFailure waits until it has stopped for that reason.
func (m *restorable) startBroken(failing vfs.Op, name string) (awaitFailure func()) {
	var started atomic.Bool
	fsys := vfs.NewFaulty(unsynced, func(op vfs.Op, path string) *vfs.Fault {
		isNamed := strings.HasPrefix(filenames.Original(filepath.Base(path)), name)
		if started.Load() && op == failing && isNamed {
			return &vfs.Fault{Err: syscall.EIO}
		}
		return nil
	})
	s, failed := startFailing(m.t, m.cfg, fsys)
	started.Store(true)
	m.Server = s
	return func() {
		wait.Until(m.t, "the shutdown", s.env.Stopping)
		require.ErrorIs(m.t, failed(), syscall.EIO)
		m.Server = nil
	}
}

// grantsSession reports whether a client gets a session, which needs a commit.
func (m *restorable) grantsSession() bool {
	_, ok := zktest.Dial(m.t, m.Server).Resume(0, make([]byte, 16), 0)
	return ok
}

// Only two of three members run, so each commit needs both.
func TestMemberAcknowledgesNothingThatItCannotStore(t *testing.T) {
	for role, tt := range map[string]struct {
		index int // the higher id wins the election
		file  string
	}{"follower": {0, "snapshot."}, "leader": {1, "voters"}} {
		for _, file := range []string{"acceptedEpoch", "currentEpoch", "log.", tt.file} {
			memnet.Run(t, file+" of the "+role, func(t *testing.T) {
				all := newRestorables(t, fmt.Sprint("forceSnapshotSync=", file == "snapshot."))
				broken, healthy := all[tt.index], all[1-tt.index]
				afterFirstStart(t, broken.cfg, healthy.cfg)
				awaitFailure := broken.startBroken(vfs.OpWrite, file)
				healthy.start()
				wait.Until(t, "the shutdown", func() bool {
					require.False(t, healthy.grantsSession())
					return broken.env.Stopping()
				})
				awaitFailure()
			})
		}
	}
}

// leaveUncommitted pauses a leader that is the only member with the node /uncommitted in its log.
// The others continue with the node /new0.
func leaveUncommitted(t *testing.T) (former *restorable, resume func(...func(loopState))) {
	all := newRestorables(t, "")
	restartAll(all...)
	createOn(all, "base", 1)
	former, others := splitLeader(t, all)
	c, loseLink := newClient(t, former.Server), loseLinkTo(former.Server)
	resumeA, resumeB := others[0].pauseLoop(t), others[1].pauseLoop(t)
	c.Send(zktest.Request(1, proto.OpCreate, zktest.Create("/uncommitted", proto.Persistent)))
	wait.Until(t, "the proposal", func() bool { return former.filesHave("log.*", "/uncommitted") })
	require.NoError(t, c.Conn.Close()) // or the member would repeat the request at the next leader
	resume = former.pauseLoop(t)
	resumeA(loseLink)
	resumeB(loseLink)
	wait.Until(t, "a new leader", func() bool { return others[0].leads() || others[1].leads() })
	createOn(others, "new", 1)
	return former, resume
}

// Otherwise a restart, or a learner of this member, would apply a write that was never committed.
func TestMemberRejoinsOnlyWithATruncatedLog(t *testing.T) {
	for _, name := range []string{"while it runs", "after a failed truncation"} {
		memnet.Run(t, name, func(t *testing.T) {
			former, resume := leaveUncommitted(t)
			resume()
			if name == "after a failed truncation" {
				former.stop()
				former.startBroken(vfs.OpTruncate, "log.")()
				former.start()
			}
			wait.Until(t, "the new history", func() bool { return former.has("/new0") })
			createOn([]*restorable{former}, "rejoined", 1)
			assert.False(t, former.has("/uncommitted"))
			assert.False(t, former.filesHave("log.*", "/uncommitted"))
			assert.Empty(t, former.problems())
		})
	}
}

// A member that has forgotten a configuration can form a quorum without the new voters.
func TestConfigurationIsStoredFromItsProposal(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		leader, a, b := startHangingEnsemble(t, "reconfigEnabled=true")
		file, resume := leader.env.Config.File, a.pauseLoop(t)
		done := make(chan error, 1)
		go func() { done <- errorOnly(leader.Reconfigure(t.Context(), "", fmt.Sprint(b.id()))) }()
		memnet.Sleep(10 * memnet.Latency)
		require.Empty(t, done, "it needs the follower that remains")
		assert.FileExists(t, file+".dynamic.next")
		resume()
		require.NoError(t, <-done)
		awaitIdleLog(t, leader.loop)
		assert.Nil(t, must.Get(conf.Load(conf.Options{File: file}))(t).Quorum.Config.Member(b.id()))
	})
}

func TestMemberRejectsACorruptSnapshotOfItsLeader(t *testing.T) {
	for part, marker := range map[string]string{"tree": "BenWasHere", "keys": "the value"} {
		memnet.Run(t, part, func(t *testing.T) {
			configs := hangingConfigs(t, 3, "forceSnapshotSync=true")
			var transfers atomic.Int64 // of the marker, once the member has restarted
			var restarted atomic.Bool
			for id := proto.ServerID(2); id <= 3; id++ {
				port := &configs[0].Quorum.Config.Member(id).Addrs[0].Quorum
				*port = startRelay(t, *port, func(data []byte) {
					at := bytes.Index(data, []byte(marker))
					if at >= 0 && restarted.Load() && transfers.Add(1) == 1 {
						data[at] ^= 1
					}
				})
			}
			leader, _ := startHangingMembers(t, afterFirstStart(t, configs[1:]...))
			s := startHanging(t, configs[0])
			awaitServing(t, s.Server)
			leader.mustPut(t, "key", "old") // the first one needs all members
			require.NoError(t, s.stop())
			leader.mustPut(t, "key", "the value")
			restarted.Store(true)
			s = startHanging(t, configs[0])
			awaitServing(t, s.Server)
			assert.EqualValues(t, 2, transfers.Load(), "it serves after the second transfer")
			assert.Equal(t, leader.etcdDump(t), s.etcdDump(t))
		})
	}
}
