package etcdrobustness

import (
	"math/rand/v2"
	"testing"
	"time"

	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// voters is the number of voters in an ensemble.
const voters = 3

// ensemble has three voters and sometimes an observer. They run until the end of the test.
type ensemble struct {
	*peertest.Ensemble
	net          network
	numDeletions map[int]int // by id, how often the files of a member were deleted
}

func start(t *testing.T, z *peers.Zebu, observers int) *ensemble {
	t.Helper()
	e := &ensemble{
		Ensemble:     peertest.NewEmptyEnsemble(t, "tickTime=200", "initLimit=50", "syncLimit=10", "snapCount=1000"),
		numDeletions: map[int]int{},
	}
	e.Lines = append(e.Lines, peers.EarlyCommitLine(rand.IntN(2) == 0))
	for range voters + observers {
		m := e.AddServer(z)
		m.EtcdPort = peertest.FreePort(t)
		if m.ID > voters {
			m.Observer, m.Lines = true, []string{"peerType=observer"}
		}
	}
	// In half of the runs, one voter has only a long syncLimit to notice silence. If it is
	// disconnected as the leader, it continues to lead while the others elect another leader.
	if rand.IntN(2) == 0 {
		e.Members[rand.IntN(voters)].Lines = []string{"syncLimit=30", "zebu.fastFailover=false"}
	}
	for _, m := range e.Members {
		for _, o := range e.Members {
			if o != m { // each pair of servers has its own proxies
				m.Proxies[o.ID] = peertest.ProxyPorts{
					Quorum:   e.net.startProxy(t, m.ID, o.ID, o.QuorumPort),
					Election: e.net.startProxy(t, m.ID, o.ID, o.ElectionPort),
				}
			}
		}
		e.Launch(m.ID)
	}
	e.AwaitServing(e.Running()...)
	return e
}

func (e *ensemble) leader() *peertest.Member {
	e.T.Helper()
	return e.AwaitLeader(time.Minute)
}

// follower returns a random member that does not lead, perhaps the observer. It waits until this
// member serves.
func (e *ensemble) follower() *peertest.Member {
	e.T.Helper()
	leader := e.leader()
	for {
		if m := e.Members[rand.IntN(len(e.Members))]; m != leader {
			e.AwaitServing(m.ID)
			return m
		}
	}
}

func (e *ensemble) wait(d time.Duration) {
	select {
	case <-time.After(d):
	case <-e.T.Context().Done():
	}
}

func (e *ensemble) endpoints() (list []string) {
	for _, m := range e.Members {
		list = append(list, m.EtcdAddr())
	}
	return list
}
