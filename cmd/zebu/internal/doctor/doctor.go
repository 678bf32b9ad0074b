// Package doctor examines an ensemble of zebu or Apache ZooKeeper servers for 'zebu doctor'.
// [Collector] reads the state without changing a node, and [Check] turns it into findings.
package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"zebu/cmd/zebu/internal/connect"
	"zebu/cmd/zebu/internal/statusreport"
	"zebu/cmd/zebu/internal/timeline"
	"zebu/conf"
	"zebu/conf/checklist"
	"zebu/internal/client/fourletter"
	"zebu/internal/monitor/journal"
	"zebu/internal/monitor/memberinfo"
	"zebu/internal/monitor/status"
	"zebu/proto"
	"zebu/quorum"
)

// State is what is known about an ensemble.
type State struct {
	Servers []*Server // those that serve clients
	Named   int       // number of servers that were asked
	// Members are all servers that were found, and Target connects to them.
	Members []connect.Member
	Target  *connect.Target
	// Problems and Warnings are those of 'zebu status'.
	Problems, Warnings []string
	Loopbacks          []conf.Warning // about the server lines on this machine
	// ConfigErrors and ConfigWarnings are those of 'zebu config check'.
	ConfigErrors, ConfigWarnings []string
	HasConfig                    bool // a zoo.cfg was checked
	// LostSettings are the warnings about settings that ZooKeeper has and zebu would not.
	LostSettings []string
	MaxBuffer    int // jute.maxbuffer, as zebu would have it

	// Unfit has the rows of the checklist that a zoo.cfg fails, if HasSettings is true. That can
	// also be the file of this machine.
	Unfit       []checklist.Row
	HasSettings bool
	Production  bool // the rows of the checklist are warnings

	config *conf.Config          // the zoo.cfg that was checked, or nil
	absent []statusreport.Server // those that are down or looking

	tree    *tree // nil if it was not read
	treeErr error

	timeline timeline.Timeline
	starts   []journal.Entry // the last one of each server
}

// Server is a server that serves clients. The exported fields come from srvr.
type Server struct {
	Addr        string
	Version     string // such as "3.9.5" or "zebu 0.1.0"
	Mode        status.Mode
	Zxid        proto.Zxid
	Lag         int64 // transactions behind the leader
	Outstanding int64

	id                *int64 // nil if it is unknown
	isVendorBuild     bool
	metrics, settings fourletter.Values
	members           *quorum.Config
	connections       map[string]int               // the key is the client's IP address
	watchers          map[string][]proto.SessionID // the key is a path
	clock             *clockOffset
	rootIsOpen        bool               // any client can change the ACL of /
	openQuotas        string             // a node through which any client can change quotas, or ""
	roster            *memberinfo.Roster // nil if it is unknown
	keeperFlags       proto.KeeperFlags
	failures          map[string]error // the key is a word, or says what was being read
}

// clockOffset is the range in which the server's time minus this machine's time lies.
type clockOffset struct{ min, max time.Duration }

// Severity says how urgent a finding is.
type Severity string

// Severities.
const (
	Problem Severity = "problem" // clients or data are affected
	Warning Severity = "warning" // they can be affected later
	Note    Severity = "note"
)

// Finding is a set of observations with the same remedy. Scripts read it as JSON.
type Finding struct {
	Severity Severity `json:"severity"`
	Check    string   `json:"check"`
	Details  []string `json:"details"`
	Omitted  int      `json:"omitted,omitempty"` // number of further details
	Hint     string   `json:"advice"`
}

const maxDetails = 10

// rule is a kind of finding.
type rule struct {
	severity    Severity
	check, hint string
}

type findings []Finding

func (all *findings) add(r rule, format string, args ...any) {
	i := slices.IndexFunc(*all, func(f Finding) bool {
		return r == rule{f.Severity, f.Check, f.Hint}
	})
	if i < 0 {
		i = len(*all)
		*all = append(*all, Finding{Severity: r.severity, Check: r.check, Hint: r.hint})
	}
	if f := &(*all)[i]; len(f.Details) < maxDetails {
		f.Details = append(f.Details, fmt.Sprintf(format, args...))
	} else {
		f.Omitted++
	}
}

// Check returns the findings, the most urgent first.
func Check(state *State) []Finding {
	all := findings{}
	all.checkQuorum(state)
	all.checkVersions(state.Servers)
	all.checkClocks(state.Servers)
	all.checkSettings(state.Servers)
	for _, s := range state.Servers {
		all.checkReplication(s)
		all.checkDisk(s)
		all.checkLimits(s)
		all.checkCertificates(s)
		all.checkWatches(s)
	}
	if state.tree != nil {
		all = append(all, state.tree.findings...)
		all.checkKafka(state.tree)
		all.checkClickHouse(state.tree, state.Servers)
	}
	all.checkDrops(state.timeline.Entries)
	all.checkEvents(state.timeline.Entries)
	all.checkRefusedResponses(state.timeline.Entries)
	all.checkTimelineGaps(state)
	all.checkMigration(state)
	all.checkProduction(state)
	all.checkPasswords(state)
	all.checkCoverage(state)
	for i := range all {
		hint, hasMarker := all[i].Hint, state.tree != nil && state.tree.hasMarker
		isUnchecked := hint == settingsUnseen.hint || hint == treeDenied.hint ||
			(hint == treeTooLarge.hint && hasMarker)
		if state.Production && (isOnChecklist(all[i]) || isUnchecked) {
			all[i].Severity = Warning
		}
	}
	order := []Severity{Problem, Warning, Note}
	slices.SortStableFunc(all, func(a, b Finding) int {
		return cmp.Compare(slices.Index(order, a.Severity), slices.Index(order, b.Severity))
	})
	return all
}

// Nodes returns the number of nodes that were examined.
func (state *State) Nodes() int {
	if state.tree == nil {
		return 0
	}
	return state.tree.nodes
}
