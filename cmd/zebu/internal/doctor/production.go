package doctor

import (
	"fmt"
	"slices"
	"strings"

	"zebu/conf/checklist"
	"zebu/internal/monitor/journal"
	"zebu/internal/monitor/memberinfo"
)

// productionCheck is the check of the findings that only matter in production.
const productionCheck = "production"

var (
	sharedMachine = rule{Note, productionCheck,
		"One failure can stop the ensemble. Run each voter on a separate host."}
	openRoot = rule{Note, productionCheck, "One client can lock all others out, or with " +
		"zebu.admin.superOnly=false make itself an administrator. Remove the admin permission " +
		"(a), as in 'zebu cli setAcl / world:anyone:cdrw', and check the other entries."}
	settingsUnseen = rule{Note, "skipped", "For the checklist in docs/production.md, run the " +
		"command on each server's host, or add --config."}
)

// isOnChecklist reports whether a finding is about a row of docs/production.md.
func isOnChecklist(f Finding) bool {
	r := rule{Note, f.Check, f.Hint}
	return f.Check == productionCheck || r == tooFewVoters || r == evenVoters
}

// checkProduction reports the settings that are not fit for production. A zebu server has recorded
// those with which it runs. For others there are a zoo.cfg and the word conf.
func (all *findings) checkProduction(state *State) {
	reported := map[string]bool{}
	add := func(who string, row checklist.Row) {
		if row.Key != checklist.CompactionKey || !state.isCompacted() {
			all.add(rule{Note, productionCheck, row.Remedy}, "%s: %s", who, row.Problem)
		}
		reported[row.Key] = true
	}
	recorded := 0
	for _, start := range state.starts {
		text, ok := start.Facts[journal.UnfitFact]
		if ok {
			recorded++
		}
		for _, row := range checklist.Decode(text) {
			add(serverName(start), row)
		}
	}
	for _, s := range state.Servers {
		for _, row := range temporaryDirs(s) {
			add(s.Addr, row)
		}
	}
	for _, row := range state.Unfit {
		if !reported[row.Key] {
			add("zoo.cfg", row)
		}
	}
	if n := len(state.Servers) - recorded; n > 0 && !state.HasSettings {
		all.add(settingsUnseen, "the settings of %s are unknown", journal.Count(n, "server"))
	}
	if slices.ContainsFunc(state.Servers, func(s *Server) bool { return s.rootIsOpen }) {
		all.add(openRoot, "any client can change the ACL of /")
	}
	if i := slices.IndexFunc(state.Servers, func(s *Server) bool { return s.openQuotas != "" }); i >= 0 {
		all.add(openQuotas, "any client can change the children of %s", state.Servers[i].openQuotas)
	}
	all.checkMachines(state.Servers)
}

func serverName(e journal.Entry) string {
	if e.Server == 0 {
		return "the server"
	}
	return fmt.Sprint("server ", e.Server)
}

// isCompacted reports whether a client has compacted the history of the etcd keys.
func (state *State) isCompacted() bool {
	return slices.ContainsFunc(state.Servers, func(s *Server) bool {
		return s.metric("etcd_debugging_mvcc_compact_revision") > 0
	})
}

// temporaryDirs returns the rows that the directories of an Apache ZooKeeper server fail.
func temporaryDirs(s *Server) []checklist.Row {
	data, logs := s.settings[checklist.DataDirKey], s.settings[checklist.DataLogDirKey]
	switch {
	case s.isZebu():
	case checklist.IsTemporary(data):
		return checklist.Decode(checklist.DataDirKey)
	case checklist.IsTemporary(logs):
		return checklist.Decode(checklist.DataLogDirKey)
	}
	return nil
}

// checkMachines reports voters whose server lines have the same host.
func (all *findings) checkMachines(servers []*Server) {
	i := slices.IndexFunc(servers, func(s *Server) bool { return s.members != nil })
	if i < 0 {
		return
	}
	first := map[string]int64{}
	for _, m := range servers[i].members.Members {
		if m.Observer || len(m.Addrs) == 0 {
			continue
		}
		host := strings.ToLower(m.Addrs[0].Host)
		if memberinfo.IsLoopback(host) {
			host = "localhost"
		}
		if other, taken := first[host]; taken {
			all.add(sharedMachine, "servers %d and %d both run on %s", other, m.ID, host)
		} else {
			first[host] = int64(m.ID)
		}
	}
}

// checklistLine returns the line of the report that says how much of the checklist fails, or "".
func checklistLine(all []Finding) string {
	failed := slices.DeleteFunc(slices.Clone(all), func(f Finding) bool { return !isOnChecklist(f) })
	if len(failed) == 0 {
		return ""
	}
	line := "Not production-ready: " + journal.Count(len(failed), "finding") + "."
	if failed[0].Severity == Note {
		line += " With --production, they are warnings."
	}
	return line + "\n"
}
