package lab

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
)

var randomSeeds = flag.Uint64("lab.seeds", 5, "how many random scenarios run under each protocol")

// randomScenario creates a scenario with many random faults, all of which end before the scenario
// does.
func randomScenario(seed uint64) string {
	r := rand.New(rand.NewPCG(seed, 77))
	var b strings.Builder
	fmt.Fprintf(&b, "servers %d\nduration 16s\nsnapshot 60\nretain 500\nwriters 3 every 30ms\nwriters 1 every 50ms spread\n", 3+2*r.IntN(2))
	fmt.Fprintf(&b, "readers 2 local every 100ms\nreaders 2 leader every 100ms\nreaders 2 quorum every 100ms\nheartbeat 50ms\ntimeout 300ms\nfsync %dus\n", 200+r.IntN(4000))
	randomServers := func() string {
		return [...]string{"leader", "follower 1", "follower 2", "server 1", "server 2", "server 3", "leader follower 1", "all"}[r.IntN(8)]
	}
	for range 4 + r.IntN(20) {
		var step string
		switch r.IntN(11) {
		case 0:
			step = "crash " + randomServers()
		case 1:
			step = "power " + randomServers()
		case 2, 3:
			step = "start down"
		case 4:
			step = "isolate " + randomServers()
		case 5:
			step = "cut " + randomServers() + " > " + randomServers()
		case 6:
			step = "heal"
		case 7:
			step = fmt.Sprintf("disk %s x%d", randomServers(), 1+r.IntN(30))
		case 8:
			step = fmt.Sprintf("flap %s off %dms on %dms times %d", randomServers(), 50+r.IntN(800), 50+r.IntN(300), 1+r.IntN(3))
		case 9:
			step = fmt.Sprintf("pause %s for %dms", randomServers(), 1+r.IntN(1500))
		case 10:
			step = fmt.Sprintf("restart %s for %dms", randomServers(), 1+r.IntN(500))
		}
		on := [...]string{"", "", "on propose ", "on commit "}[r.IntN(4)]
		fmt.Fprintf(&b, "at %dms %s%s\n", r.IntN(6000), on, step)
	}
	// A step may wait for a commit that happens only now.
	for _, at := range []string{"8s", "9s", "10s"} {
		fmt.Fprintf(&b, "at %[1]s heal\nat %[1]s disk all x1\nat %[1]s start down\n", at)
	}
	return b.String()
}

// TestRandomFaults checks that no protocol violates its guarantees under random faults. When the
// faults have ended, all servers must serve and agree.
func TestRandomFaults(t *testing.T) {
	level.NeedLong(t)
	for seed := uint64(1); seed <= *randomSeeds; seed++ {
		sc, err := ParseScenario("random", randomScenario(seed))
		require.NoError(t, err)
		for _, p := range append(Protocols(), Systems()...) {
			r, err := Execute(sc, p, seed, true)
			require.NoError(t, err)
			checkRun(t, r)
			last := lastAnswer(r)
			if len(r.Violations) > 0 || (last < 15900*Millisecond && p != ZooKeeper) { // its timeouts are longer
				t.Errorf("seed %d, %s: last answer at %d, %v; "+
					"want one after 15.9 s, and no violation\n%s",
					seed, p, last, r.Violations, sc.Text)
			}
		}
	}
}
