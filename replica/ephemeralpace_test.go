package replica

import (
	"testing"

	"zebu/proto"
)

func TestEphemeralPause(t *testing.T) {
	const manyEphemerals, ephemeralsPerMilli = 2000, 2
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
