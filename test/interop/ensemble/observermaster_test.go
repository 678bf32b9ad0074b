package ensemble

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/need"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// TestObserverMasters tests an observer that learns from a follower instead of the leader
// (observerMasterPort), in ensembles of zebu and Apache ZooKeeper. It runs typical client
// operations, and then kills the follower. The third member leads.
func TestObserverMasters(t *testing.T) {
	t.Parallel()
	combinations := [][]string{
		{"zebu", "zebu", "zebu", "zebu+o"},
		{"zebu", "zebu", "3.9", "zebu+o"},
		{"zebu", "zebu", "3.9", "3.9+o"},
		{"3.9", "3.9", "zebu", "zebu+o"},
	}
	for _, kinds := range level.Cases(combinations, 1) {
		t.Run(strings.Join(kinds, "_"), func(t *testing.T) {
			t.Parallel()
			e := peertest.NewEnsemble(t, kinds...)
			enableObserverMasters(e)
			e.StartWithLeader(3)
			o := e.Member(4)
			awaitObserverMaster(e, o)
			all := e.Connect(10 * time.Second)
			checkNodes(t, all)
			checkErrors(t, all)
			checkMulti(t, all)
			checkEphemerals(t, all, e)
			checkSessionMove(t, all, e)
			checkExpiry(t, all, e)
			checkSync(t, all)
			peertest.CreateNodes(t, all, "/load", 300)
			e.RequireSameData()

			// A session at the observer must survive the end of this follower, together with its
			// ephemeral node.
			c := peertest.Connect(t, 30*time.Second, o.Addr())
			c.MustCreate("/stays", "", zk.FlagEphemeral)
			session := c.SessionID()
			before := awaitObserverMaster(e, o)
			e.Kill(before)
			after := 0
			wait.Until(t, "other master", func() bool { after = master(e, o); return after != before && after != 0 })
			wait.Until(t, "client", func() bool { _, err := c.Sync("/"); return err == nil })
			c.MustCreate("/after", "", 0)
			if _, st, err := c.Get("/stays"); err != nil || st.EphemeralOwner != session || c.SessionID() != session || c.Expired() {
				t.Errorf("of session %x, now %x: %+v %v; want the same live session as the owner",
					session, c.SessionID(), st, err)
			}
			e.Start(before)
			e.RequireSameData()
		})
	}
}

// TestObserverMasterIsMissing tests an observer that finds no follower with an observerMasterPort.
// It must use the leader.
func TestObserverMasterIsMissing(t *testing.T) {
	t.Parallel()
	e := peertest.NewEnsemble(t, "zebu", "zebu", "zebu", "zebu+o")
	e.StartWithLeader(3)
	e.Stop(4)
	e.Lines = append(e.Lines, fmt.Sprintf("observerMasterPort=%d", peertest.FreePort(e.T)))
	e.Start(4)
	peertest.Connect(t, 10*time.Second, e.Member(4).Addr()).MustCreate("/node", "", 0)
	e.RequireSameData()
}

// TestObserversCatchUp restarts an observer while clients write. The observer has missed many or
// few transactions.
func TestObserversCatchUp(t *testing.T) {
	t.Parallel()
	e := peertest.NewEnsemble(t, "zebu", "zebu", "zebu", "zebu+o")
	enableObserverMasters(e)
	e.StartWithLeader(3)
	c := e.Connect(10 * time.Second)[:3]
	for i, n := range []int{2000, 200} { // 2000 are more than the leader keeps in memory
		awaitObserverMaster(e, e.Member(4))
		e.Stop(4)
		peertest.CreateNodes(t, c, fmt.Sprintf("/away%d", i), n)
		done := make(chan struct{})
		go func() {
			defer close(done)
			peertest.CreateNodes(t, c, fmt.Sprintf("/meanwhile%d", i), n)
		}()
		e.Start(4)
		<-done
		e.RequireSameData()
	}
}

// enableObserverMasters gives every member its own address, because all use the same
// observerMasterPort.
func enableObserverMasters(e *peertest.Ensemble) {
	need.Loopbacks(e.T)
	for _, m := range e.Members {
		m.Host = fmt.Sprintf("127.0.0.%d", 1+m.ID)
	}
	e.Lines = append(e.Lines, fmt.Sprintf("observerMasterPort=%d", peertest.FreePort(e.T)))
}

// checkSync writes through one member and reads through another after a sync. The read must see the
// write.
func checkSync(t *testing.T, all []*peertest.Client) {
	t.Helper()
	all[0].MustCreate("/syncs", "", 0)
	for i := range 20 * len(all) {
		c, other := all[i%len(all)], all[(i/len(all)+1)%len(all)]
		st, err := other.Set("/syncs", nil, -1)
		require.NoError(t, err)
		c.MustSync()
		if _, seen, err := c.Get("/syncs"); err != nil || seen.Version < st.Version {
			t.Fatalf("through %s after a sync: %+v %v, want version %d", c.Server(), seen, err, st.Version)
		}
	}
}

// awaitObserverMaster waits until an observer learns from a follower, and returns the follower's
// id.
func awaitObserverMaster(e *peertest.Ensemble, o *peertest.Member) (id int) {
	e.T.Helper()
	wait.Until(e.T, "observer master", func() bool { id = master(e, o); return id != 0 })
	return id
}

// master returns the id of the follower from which an observer learns, or 0.
func master(e *peertest.Ensemble, o *peertest.Member) int {
	id, err := strconv.Atoi(peertest.WordField(o.Addr(), "mntr", "zk_observer_master_id"))
	if err != nil || id < 1 || e.Member(id).Server == nil || e.Member(id).Mode() != "follower" {
		return 0
	}
	return id
}
