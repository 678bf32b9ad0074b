package sim

import (
	"flag"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/quorum"
	"zebu/test/harness/level"
)

var carelessFlag = flag.Uint64("sim.careless", 0, "number of seeds for TestCarelessOperator")

// carelessSteps is how often the careless operator visits the servers in one run.
const carelessSteps = 14

// editCarelessly gives any server any lines at any time, and wipes up to the given number of disks.
// It only keeps one copy of each commit, and gives no server lines whose voters are all empty.
func (e *editor) editCarelessly(wipes int) {
	w, r, next := e.w, e.r, e.drawLines()
	w.hooks.role = w.crashNewRole
	for step := 0; step < carelessSteps && w.failure == ""; step++ {
		if r.chance(4) {
			w.config, next = next, e.drawLines()
		}
		for _, h := range w.hosts {
			lines := []*quorum.Config{w.config, next, next}[r.intn(3)]
			hasData := func(o *Host) bool { return lines.Voters().Has(o.id) && o.entered > 0 }
			switch action := r.intn(6); {
			case action == 0:
				e.stop(h)
				if wipes > 0 && r.chance(3) && e.keepsCommits(w.check.config, h) {
					wipes--
					h.LoseDisk()
					h.diskReplaced = false
				}
			case action > 3, lines.Member(h.id) == nil, !slices.ContainsFunc(w.hosts, hasData):
			case h.keptOff || r.chance(2):
				e.stop(h)
				w.tracef("%d gets the server lines of %v", h.id, lines.Rule())
				e.start(h, lines)
			}
		}
		if r.chance(3) {
			w.crashNewRolesUntil = w.now + Second
		}
		w.RunUntil(w.now + Second/2 + Time(r.intn(int(e.electionTime()))))
	}
	w.crashNewRolesUntil = 0
	w.RunUntil(w.now + 3*Second)
}

func runCareless(t testing.TB, seed uint64) {
	r := newRandom(seed, 0x636c)
	s := newScript(t, seed, func(o *Options) {
		o.Voters, o.Observers, o.Think = 3+r.intn(4), r.oneOf(0, 0, 1), 200*Millisecond
		o.Clients, o.Locking = 2, true
		if r.chance(2) {
			o.Groups = seed + 1
		}
		if r.chance(4) {
			o.SlowFailover = r.Uint64()
		}
		if seed%4 == 3 { // each edit then replaces the dynamic configuration
			o.Reconfigure = Second
		}
	})
	w, wipes := s.World, int(seed%3)
	e := w.newEditor(r)
	e.editCarelessly(wipes)
	require.NoError(t, s.Err())

	// If all servers are voters and have kept their disks, nobody's consent is missing.
	e.stop(w.hosts...)
	w.config = &quorum.Config{}
	for _, h := range w.hosts {
		m := w.newMember(h.index)
		m.Observer = false
		w.config.Members = append(w.config.Members, m)
	}
	for _, h := range w.hosts {
		e.start(h, w.config)
	}
	w.RunUntil(w.now + Second)
	hasLeader := w.Await(w.recoveryTimeout(), func() bool { return w.newestLeader() != nil })
	require.NoError(t, s.Err())
	require.True(t, hasLeader || wipes > 0, "no leader: %s", w.describe())
}

func TestCarelessOperator(t *testing.T) {
	t.Parallel()
	seeds := uint64(4)
	if level.Long() {
		seeds = 500
	}
	if *carelessFlag != 0 {
		seeds = *carelessFlag
	}
	for seed := *fromFlag; seed < *fromFlag+seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { runCareless(t, seed) })
	}
}
