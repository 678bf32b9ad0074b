package doctor

import "zebu/internal/access/guard"

var openAdmin = rule{Warning, "access", guard.OpenRemedy + "."}

// checkAdminServers reports AdminServers that are open to other machines. A zebu server knows its
// ACLs, so zoo.cfg counts only if no server has answered.
func (all *findings) checkAdminServers(state *State) {
	answered := false
	for _, s := range state.Servers {
		open, ok := s.metrics.Int("zebu_admin_open")
		answered = answered || ok
		if open > 0 {
			all.add(openAdmin, "%s: %s", s.Addr, guard.OpenProblem)
		}
	}
	if state.ConfigAdminOpen && !answered {
		all.add(openAdmin, "with this zoo.cfg and the default ACL of /, %s", guard.OpenProblem)
	}
}
