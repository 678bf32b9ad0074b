package lab

import "slices"

// uncomparable has the steps and modes that no run on real servers can check, with the reasons. All
// others occur in scenarios/measured or in test/harness/failover/steps.
var uncomparable = map[string]string{
	"clock":            "a process cannot be given a clock with its own rate",
	string(Equivocate): "real servers do not lie",
	string(Forge):      "real servers do not lie",
	string(Mute):       "a real server that sends nothing also stops receiving",
	"cold":             "a real process takes longer to start than an election",
	"on":               "a real fault cannot hit one event",
	"zookeeper quorum": "ZooKeeper has no such reads",
}

// features returns the scenario's verbs and read modes, "cold" if it has that setting, and "on" if
// a step waits for an event.
func (sc *Scenario) features() (all []string) {
	if sc.Cold {
		all = append(all, "cold")
	}
	for _, st := range sc.Steps {
		all = append(all, st.Verb)
		if st.On != "" {
			all = append(all, "on")
		}
	}
	for _, g := range sc.Groups {
		if !g.Writers {
			all = append(all, string(g.Read))
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// uncompared returns the features of the scenario that are uncomparable for a system.
func (sc *Scenario) uncompared(system string) (all []string) {
	if _, isSystem := systems[system]; !isSystem {
		return nil
	}
	for _, f := range sc.features() {
		if reason := uncomparable[f] + uncomparable[system+" "+f]; reason != "" {
			all = append(all, `"`+f+`" (`+reason+")")
		}
	}
	return all
}
