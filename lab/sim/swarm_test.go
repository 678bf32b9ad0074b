package sim

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
)

// The numbers of seeds that TestSeeds runs at the levels short, all and long. CI has the level all.
const shortSeeds, seedsOfCI, longSeeds = 6, 100, 1000

// switches are the settings that change the protocol, and the conditions under which it runs.
var switches = []struct {
	name string
	isOn func(o *Options) bool
}{
	{"etcd's flags", func(o *Options) bool { return o.allEtcd }},
	{"the etcd API", func(o *Options) bool { return o.EtcdUsers > 0 }},
	{"reconfiguration", func(o *Options) bool { return o.Reconfigure > 0 }},
	{"ZooKeeper's timing", func(o *Options) bool { return !o.allFailOverFast() }},
	{"an election timeout", func(o *Options) bool { return o.minSilence != 0 }},
	{"priorities", func(o *Options) bool { return o.priorities != 0 }},
	{"early commit", func(o *Options) bool { return o.earlyCommit != 0 }},
	{"an oracle", func(o *Options) bool { return o.Oracle }},
	{"groups", func(o *Options) bool { return o.Groups != 0 }},
	{"observers", func(o *Options) bool { return o.Observers > 0 }},
	{"observer masters", func(o *Options) bool { return o.ObserverMasters }},
	{"read-only mode", func(o *Options) bool { return o.ReadOnly }},
	{"local sessions", func(o *Options) bool { return o.LocalSessions }},
	{"secret passwords", func(o *Options) bool { return o.passwords != derivedPasswords }},
	{"synchronisation from the log", func(o *Options) bool { return o.LogSync }},
	{"forced snapshots", func(o *Options) bool { return o.SnapSync }},
	{"one synchronisation at a time", func(o *Options) bool { return o.OneSync }},
	{"a limited wait for epochs", func(o *Options) bool { return o.EpochWait != 0 }},
	{"short epochs", func(o *Options) bool { return o.LastCounter != 0 }},
	{"Keeper's dialect", func(o *Options) bool { return o.Keeper != 0 }},
	{"containers and TTL nodes", func(o *Options) bool { return o.Reaping }},
	{"congested links", func(o *Options) bool { return o.CongestEvery != 0 }},
	{"a directory for logs", func(o *Options) bool { return o.OwnLogDir }},
	{"compression", func(o *Options) bool { return o.Compression != "" }},
	{"slow disks", func(o *Options) bool { return o.slowestDisk >= Second }},
	{"slow links", func(o *Options) bool { return o.slowestLink >= Second }},
}

// excludedPairs are the combinations that no seed has. The first switch is the earlier one.
var excludedPairs = []string{
	// "zebu etcd" always has the etcd API, and its flags cannot ask for the others.
	"with etcd's flags, without the etcd API",
	"with etcd's flags, with an oracle",
	"with etcd's flags, with groups",
	// A configuration with both is refused.
	"with priorities, with forced snapshots",
	// The simulated oracle is for exactly two equal servers.
	"with reconfiguration, with an oracle",
	"with an oracle, with groups",
	"with an oracle, with observers",
}

func TestSeedsHaveAllPairsOfSwitches(t *testing.T) {
	if forcedEarlyCommit != 0 {
		t.Skip("no seed is without early commit")
	}
	var options []*Options
	for seed := uint64(1); seed <= longSeeds; seed++ {
		options = append(options, &NewPlan(seed).Options)
	}
	word := map[bool]string{true: "with ", false: "without "}
	for i, a := range switches {
		for _, b := range switches[i+1:] {
			for _, on := range [][2]bool{{false, false}, {false, true}, {true, false}, {true, true}} {
				pair := word[on[0]] + a.name + ", " + word[on[1]] + b.name
				got := slices.ContainsFunc(options, func(o *Options) bool {
					return a.isOn(o) == on[0] && b.isOn(o) == on[1]
				})
				assert.Equal(t, !slices.Contains(excludedPairs, pair), got, "a seed %s", pair)
			}
		}
	}
}

func TestSeedsHaveAllPairsOfFaults(t *testing.T) {
	var together [kinds][kinds]bool
	for seed := uint64(1); seed <= longSeeds; seed++ {
		var drawn []Kind
		for _, f := range NewPlan(seed).Faults {
			if !slices.Contains(drawn, f.Kind) {
				drawn = append(drawn, f.Kind)
			}
		}
		for _, a := range drawn {
			for _, b := range drawn {
				together[a][b] = true
			}
		}
	}
	for a := range kinds {
		for b := range a {
			ends := []Kind{OldQuorum, Survivor, editedLines} // a run has only one
			isExcluded := slices.Contains(ends, a) && slices.Contains(ends, b)
			isExcluded = isExcluded || (a == editedLines && b == Reconfiguration)
			if !together[a][b] && !isExcluded {
				t.Errorf("got no seed in which %v and %v, want one", a, b)
			}
		}
	}
}

// rareStates are the counts of a run that the seeds of CI must reach. A plan may draw a fault that
// never has an effect, so the plans alone do not show that.
//
// A change of the servers changes all runs. So that this does not fail the test by chance, about 8
// or more of 300 seeds should reach each state. If fewer do, make the plans aim at it.
var rareStates = []string{
	"faults in an election",
	"faults in a discovery",
	"faults in a synchronisation",
	"faults in a snapshot",
	"faults in the start of an epoch",
	"faults in the start of service",
	"faults in a reconfiguration",
	"syncs of a second",
	"messages of a second",
	"disks lost while members change",
	"disks wiped",
	"several disks lost",
	"server lines edited",
	"followers with other server lines",
	"several disks lost between edits",
	"disks restored",
	"old configurations restored",
	"damage noticed",
	"unreadable files",
	"destroyed files",
	"damaged epochs",
	"keys refused",
	"leaders without keys",
	"old keys caught up",
	"quorums restored",
	"zxids used again",
	"trees replaced",
	"members outside",
	"survivors recovered",
	"losses accepted",
	"etcd survivors recovered",
	"reconfig OK",
	"etcd members added",
	"etcd members removed",
	"second voters promoted",
	"truncations",
	"truncations of the tail",
	"impossible truncations",
	"snapshots installed",
	"log sync",
	"congested links",
	"early commits",
	"observer masters",
	"oracle's grants",
	"read-only sessions",
	"sessions expired",
	"sessions expired under several leaders",
	"leaders resumed",
	"etcd writes found after an election",
	"etcd writes to repeat after an election",
	"etcd writes lost with a link",
	"etcd results hidden by a snapshot",
	"etcd transactions sent after an image",
	"progress during a fault",
}

func requireRareStates(t *testing.T, counts map[string]int) {
	t.Helper()
	for _, name := range rareStates {
		if counts[name] == 0 {
			t.Errorf("%s: got none, want at least one", name)
		}
	}
}
