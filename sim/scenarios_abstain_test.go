package sim

import "testing"

// The best candidate hears only one voter and an emptied server, which does not vote. It must stand
// back, or that voter keeps voting for it, and the other two are no quorum.
func emptiedServerIsNoSupporter(t testing.TB) {
	for seed := range uint64(3) {
		s := newPatientScript(t, seed, 5)
		for _, h := range s.hosts {
			h.Crash(false)
		}
		best := s.host(5)
		s.host(4).LoseDisk()
		for _, h := range s.hosts[:2] {
			s.Cut(best.node, h.node)
			s.Cut(h.node, best.node)
		}
		for _, h := range s.hosts {
			h.start()
		}
		s.requireCommit(5 * Second)
	}
}

func init() {
	scenarios = append(scenarios,
		scenario{"an emptied server is no supporter", emptiedServerIsNoSupporter, nil})
}
