package doctor

import "zebu/internal/access/guard"

// exposure is one way in which an AdminServer gives data away.
type exposure struct {
	rule    rule
	metric  string
	problem string
}

var (
	toOtherMachines = exposure{
		rule:    rule{Warning, "access", guard.OpenRemedy + "."},
		metric:  "zebu_admin_open",
		problem: guard.OpenProblem,
	}
	toLocalUsers = exposure{
		rule:    rule{Warning, "access", guard.LocalRemedy + "."},
		metric:  "zebu_admin_open_locally",
		problem: guard.LocalProblem,
	}
)

// checkAdminServers reports AdminServers that are open to other machines or to local users.
func (all *findings) checkAdminServers(state *State) {
	all.checkExposure(state, toOtherMachines, state.ConfigAdminOpen)
	all.checkExposure(state, toLocalUsers, state.ConfigAdminOpenLocally)
}

// checkExposure reports the servers that have an exposure. A zebu server knows its ACLs, so zoo.cfg
// counts only if no server has answered.
func (all *findings) checkExposure(state *State, e exposure, byConfig bool) {
	answered := false
	for _, s := range state.Servers {
		open, ok := s.metrics.Int(e.metric)
		answered = answered || ok
		if open > 0 {
			all.add(e.rule, "%s: %s", s.Addr, e.problem)
		}
	}
	if byConfig && !answered {
		all.add(e.rule, "with this zoo.cfg and the default ACL of /, %s", e.problem)
	}
}
