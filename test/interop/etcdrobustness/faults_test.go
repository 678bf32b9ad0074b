package etcdrobustness

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"zebu/test/harness/peertest"
)

// fault is a fault that a test creates in an ensemble with traffic. do also ends the fault.
type fault struct {
	name string
	do   func(*ensemble)
}

var faults = []fault{
	{"kill the leader", func(e *ensemble) { e.restart(e.leader()) }},
	{"stop a follower", func(e *ensemble) { e.suspend(time.Second, e.follower()) }},
	{"stop the leader", func(e *ensemble) {
		// This is longer than syncLimit. So another leader is elected, while the old one still
		// considers itself the leader when it continues.
		e.suspend(3*time.Second, e.leader())
	}},
	{"stop all", func(e *ensemble) { e.suspend(3*time.Second, e.Members...) }},
	{"kill a follower", func(e *ensemble) { e.restart(e.follower()) }},
	{"kill one leader after the other", func(e *ensemble) {
		for range 3 {
			e.restart(e.leader())
		}
	}},
	{"kill all", func(e *ensemble) { e.restart(e.Members...) }},
	{"cut the leader off", func(e *ensemble) { e.cut(e.leader(), both) }},
	{"the leader sends nothing", func(e *ensemble) { e.cut(e.leader(), outbound) }},
	{"the leader receives nothing", func(e *ensemble) { e.cut(e.leader(), inbound) }},
	{"cut a follower off", func(e *ensemble) { e.cut(e.follower(), both) }},
	{"delete a follower's disk", func(e *ensemble) { e.removeFiles(e.follower(), "version-2") }},
	{"delete the leader's disk", func(e *ensemble) { e.removeFiles(e.leader(), "version-2") }},
	{"delete a follower's key space", func(e *ensemble) { e.removeFiles(e.follower(), "version-2/etcd") }},
	{"power loss", (*ensemble).powerLoss},
	{"move the leader", func(e *ensemble) {
		for range 3 {
			e.moveLeader()
		}
	}},
}

// restart kills servers and starts them again.
func (e *ensemble) restart(members ...*peertest.Member) {
	e.T.Helper()
	for _, m := range members {
		m.Server.Kill()
	}
	for _, m := range members {
		e.Launch(m.ID)
	}
	for _, m := range members {
		e.AwaitServing(m.ID)
	}
}

func (e *ensemble) suspend(d time.Duration, members ...*peertest.Member) {
	e.T.Helper()
	e.signal(syscall.SIGSTOP, members...)
	e.wait(d)
	e.signal(syscall.SIGCONT, members...)
	for _, m := range members {
		e.AwaitServing(m.ID)
	}
}

func (e *ensemble) signal(s syscall.Signal, members ...*peertest.Member) {
	e.T.Helper()
	for _, m := range members {
		require.NoError(e.T, m.Server.Signal(s))
	}
}

// cut disconnects a server from the others for longer than syncLimit. If it leads, the others elect
// another leader, while clients still use all servers.
func (e *ensemble) cut(m *peertest.Member, how cut) {
	e.T.Helper()
	e.net.cut(m.ID, how)
	e.wait(2500*time.Millisecond + rand.N(2*time.Second))
	e.net.heal()
	e.AwaitServing(m.ID)
}

// moveLeader transfers the leadership to another voter.
func (e *ensemble) moveLeader() {
	e.T.Helper()
	from := e.leader()
	to := from.ID%voters + 1
	for _, m := range e.Members {
		e.AwaitServing(m.ID)
	}
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{from.EtcdAddr()}, Logger: zap.NewNop()})
	require.NoError(e.T, err)
	defer c.Close()
	ctx, cancel := context.WithTimeout(e.T.Context(), 20*time.Second)
	defer cancel()
	if _, err := c.MoveLeader(ctx, uint64(to)); err != nil {
		e.T.Errorf("move the leader from %d to %d: %v", from.ID, to, err)
	}
	e.wait(300 * time.Millisecond)
}

// removeFiles deletes files of a server while it does not run. It first waits until the other
// servers serve. Then they have all committed transactions, and the deleted ones can be restored
// from them. It keeps the logs for [committed].
func (e *ensemble) removeFiles(m *peertest.Member, files string) {
	e.T.Helper()
	m.Server.Kill()
	e.leader()
	for _, o := range e.Members {
		if o != m {
			e.AwaitServing(o.ID)
		}
	}
	e.numDeletions[m.ID]++
	require.NoError(e.T, os.Rename(filepath.Join(m.DataDir(), files), filepath.Join(m.DataDir(), fmt.Sprint("lost.", e.numDeletions[m.ID]))))
	e.Launch(m.ID)
	e.AwaitServing(m.ID)
}

// powerLoss simulates a power failure of all servers. It restores an older copy of the etcd key
// space, unless the server has synced it since. It also adds a part of a transaction to the log.
func (e *ensemble) powerLoss() {
	kept := map[*peertest.Member]string{}
	for _, m := range e.Members {
		kept[m] = e.T.TempDir()
		e.signal(syscall.SIGSTOP, m) // so that all files are from the same time
		err := os.CopyFS(kept[m], os.DirFS(filepath.Join(m.DataDir(), "version-2", "etcd")))
		e.signal(syscall.SIGCONT, m)
		require.NoError(e.T, err)
	}
	e.wait(time.Second)
	for _, m := range e.Members {
		m.Server.Kill()
	}
	for _, m := range e.Members {
		own := filepath.Join(m.DataDir(), "version-2", "etcd")
		before, err := os.ReadFile(filepath.Join(kept[m], "CURRENT"))
		now, err2 := os.ReadFile(filepath.Join(own, "CURRENT"))
		require.NoError(e.T, err)
		require.NoError(e.T, err2)
		require.NoError(e.T, appendPartialRecord(m.DataDir()))
		if !bytes.Equal(before, now) {
			continue
		}
		require.NoError(e.T, os.RemoveAll(own))
		require.NoError(e.T, os.CopyFS(own, os.DirFS(kept[m])))
	}
	e.restart(e.Members...)
}
