package replica

import (
	"testing"

	"zebu/proto"
)

func TestEphemeralPause(t *testing.T) {
	f := newFixture(t)
	first, second := f.connect("a"), f.connect("b")
	pauseAfter := func(c *Conn, nodes int) proto.Millis {
		for range nodes {
			f.submit(c, 1, proto.OpCreate, create("/n", proto.EphemeralSequential))
		}
		f.commit()
		return f.r.EphemeralPause(c, f.now)
	}
	if d := pauseAfter(first, 10) + pauseAfter(first, 2*manyEphemerals); d != 0 {
		t.Errorf("a pause of %d ms before any session has ended", d)
	}
	f.submit(first, 2, proto.OpCloseSession, nil)
	if d := pauseAfter(second, 10) + pauseAfter(second, manyEphemerals-10); d != 0 {
		t.Errorf("a pause of %d ms for a session with few nodes", d)
	}
	if d := pauseAfter(second, 100); d != 100/ephemeralsPerMilli {
		t.Errorf("a pause of %d ms for 100 nodes", d)
	}
	if d := pauseAfter(second, 0); d != 0 {
		t.Errorf("a pause of %d ms without new nodes", d)
	}
	f.advance((2*manyEphemerals + 10) / ephemeralsPerMilli)
	if d := pauseAfter(second, 100); d != 0 {
		t.Errorf("a pause of %d ms long after the end", d)
	}
}

func TestEphemeralPauseCountsOnlyNewNodesWhileThePaceLasts(t *testing.T) {
	f := newFixture(t)
	c := f.connect("a")
	pauseAfter := func(nodes int) int {
		for range nodes {
			f.submit(c, 1, proto.OpCreate, create("/n", proto.EphemeralSequential))
		}
		f.commit()
		return int(f.r.EphemeralPause(c, f.now))
	}
	f.r.notePace(manyEphemerals)
	f.equal("pause after a small session", pauseAfter(manyEphemerals+1)+pauseAfter(10), 0)
	f.r.notePace(2 * manyEphemerals)
	f.r.notePace(manyEphemerals + 1) // does not shorten the pace
	f.equal("pause for earlier nodes", pauseAfter(10), 0)
	f.equal("pause for 3 nodes", pauseAfter(3), 1)
	f.equal("pause for the rest and 1 node", pauseAfter(1), 1)
	for _, path := range []string{"/n0000000000", "/n0000000001"} {
		f.submit(c, 1, proto.OpDelete, &proto.PathVersion{Path: path, Version: -1})
	}
	f.equal("pause after deletions", pauseAfter(0), 0)
	f.equal("pause for 4 nodes", pauseAfter(4), 2)
	f.advance(2*manyEphemerals/ephemeralsPerMilli - 3)
	f.equal("pause near the end", pauseAfter(20), 3)
	f.advance(3)
	f.equal("pause at the end", pauseAfter(20), 0)
	f.r.notePace(2 * manyEphemerals)
	f.equal("pause for nodes from between two paces", pauseAfter(20), 0)
}
