package server

import (
	"testing"

	"zebu/conf"
)

func TestLargeTreeNeedsOneToTwoTimesItsSizeInLog(t *testing.T) {
	const size = smallTree + 200<<20
	cfg := conf.Default()
	for range 100 {
		if trigger := newSnapTrigger(cfg); trigger.due(1e6, 199<<20, size) || !trigger.due(1e6, 400<<20, size) {
			t.Fatalf("%+v", trigger)
		}
	}
}

func TestSnapshotIsDue(t *testing.T) {
	trigger := snapTrigger{txns: 100, share: .5, bytes: 1 << 30}
	for name, c := range map[string]struct {
		txns         int
		logged, size int64
		due          bool
	}{
		"small tree, few transactions":  {100, 1 << 20, 1000, false},
		"small tree, many transactions": {101, 1000, smallTree, true},
		"large tree, short log":         {1e6, 99 << 20, smallTree + 200<<20, false},
		"large tree, long log":          {101, 100 << 20, smallTree + 200<<20, true},
		"log above its limit":           {1, 1<<30 + 1, 1 << 40, true},
	} {
		if got := trigger.due(c.txns, c.logged, c.size); got != c.due {
			t.Errorf("%s: due is %t", name, got)
		}
	}
}
