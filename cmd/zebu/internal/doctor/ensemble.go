package doctor

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"zebu/cmd/zebu/internal/connect"
	"zebu/conf/zkreleases"
	"zebu/internal/client/fourletter"
	"zebu/internal/monitor/status"
	"zebu/proto"
	"zebu/quorum"
)

const maxClockDifference = time.Second

// Limits34 says what clients must avoid during a migration from ZooKeeper 3.4.
const Limits34 = "ZooKeeper 3.4 cannot handle create2 requests, container nodes or TTL nodes, " +
	"but zebu accepts them from clients. They break the members that still run 3.4, and prevent " +
	"a rollback. See docs/reference/migration.md#zookeeper-34"

var (
	unhealthy = rule{Problem, "quorum",
		"Check that you specified all servers of one ensemble. Start those that are down, and " +
			"read the logs of those that are looking. Do not stop any other server."}
	differingData    = rule{Problem, "data", "Follow the steps in that section of the manual."}
	missingFollowers = rule{Problem, "quorum", "Start the missing followers, or repair their " +
		"connections to the leader. Do not stop any other server."}
	reportedProblem = rule{Warning, "server", "See the server log for details."}
	tooFewVoters    = rule{Note, "quorum", "Use three or five voters if clients must survive the " +
		"failure of a server."}
	loopbackLine = rule{Note, "quorum", "Debian and Ubuntu map the hostname to 127.0.1.1 in " +
		"/etc/hosts. Restart the server after a change."}
	evenVoters    = rule{Note, "quorum", "Add a voter, or make one an observer."}
	mixedVersions = rule{Note, "versions", "This is normal during a rolling upgrade or " +
		"migration. Complete it one server at a time, with the leader last."}
	oldVersion = rule{Warning, "versions", "Releases before 3.4.6 cannot share an ensemble with " +
		"zebu. Migrate offline: 1. Stop ZooKeeper on all hosts. 2. Copy each dataDir and " +
		"dataLogDir. 3. Start 'zebu server ZOO.CFG' on all hosts, as ZooKeeper's user. See " +
		"docs/reference/migration.md#offline."}
	version34        = rule{Note, "versions", Limits34 + "."}
	changedBehaviour = rule{Note, "migration", "Check that clients and monitoring do not depend " +
		"on the old behaviour. See docs/reference/migration.md#differences-by-release."}
	stricterExists = rule{Note, "migration", "'zebu migrate' keeps the old behaviour. For a " +
		"manual migration, add " + zkreleases.ExistsKey + "=true to zoo.cfg."}
	newerSetting = rule{Warning, "migration", "These settings affect access or membership. " +
		"Remove them before the migration, and add them afterwards if you want them."}
	vendorSetting = rule{Warning, "migration", "These settings affect access or membership, so " +
		"keep them. Check that the vendor's build applies them, and then migrate by hand."}
	clockSkew = rule{Warning, "clocks",
		"Synchronise the clocks with NTP. TTL nodes, node timestamps, certificates and Kerberos " +
			"depend on them."}
	settingsMismatch = rule{Warning, "settings",
		"Use the same value in every zoo.cfg, and do a rolling restart of the changed servers."}
	membersMismatch = rule{Problem, "settings",
		"Unless a reconfiguration is in progress, give all " +
			"servers the same server lines. Different lists can lead to two leaders."}
	configError   = rule{Problem, "migration", "zebu does not start with this zoo.cfg. Correct it."}
	configWarning = rule{Note, "migration", "Check that you do not depend on these settings. " +
		"docs/reference/compatibility.md lists all differences between zebu and ZooKeeper."}
	lostSetting = rule{Warning, "migration", "zebu would run without these settings. Add them to " +
		"SERVER_JVMFLAGS in java.env, next to zoo.cfg. forceSync and skipACL belong in zoo.cfg."}
	smallBuffer = rule{Warning, "migration", "Clients would be unable to rewrite this node. Add " +
		"ZooKeeper's -Djute.maxbuffer to SERVER_JVMFLAGS in java.env, next to zoo.cfg."}
	noConfig = rule{Note, "skipped",
		"Add --config with a server's zoo.cfg, to see what zebu would " +
			"do differently."}
	notAllowed = rule{Note, "skipped",
		"Add these commands to 4lw.commands.whitelist: mntr for disks, limits and watches, and " +
			"conf for settings."}
	clientsUnseen = rule{Note, "skipped", connect.AccessAdvice}
	notRead       = rule{Note, "skipped", "Some checks are incomplete. For a slow server raise " +
		"--timeout, and for a refused session check --auth and maxClientCnxns."}
	notNamed     = rule{Note, "skipped", "Specify all servers of the ensemble."}
	treeTooLarge = rule{Note, "skipped", "Raise --max-nodes to examine all nodes."}
	treeDenied   = rule{Note, "skipped", "Use an identity that has read permission: a SASL user " +
		"with CLIENT_JVMFLAGS, or a digest user with --auth."}
)

func (all *findings) checkQuorum(state *State) {
	for _, text := range state.Problems {
		if strings.Contains(text, "docs/recovery.md#") { // it has its own advice
			all.add(differingData, "%s", text)
		} else {
			all.add(unhealthy, "%s", text)
		}
	}
	missing := state.missingVoters()
	for _, text := range state.Warnings {
		if slices.Contains(missing, text) {
			all.add(unhealthy, "%s", text)
		} else if !slices.ContainsFunc(state.Servers, func(s *Server) bool { return s.repeats(text) }) {
			all.add(reportedProblem, "%s", text)
		}
	}
	for _, w := range state.Loopbacks {
		all.add(loopbackLine, "%v", w)
	}
	for _, s := range state.Servers {
		if s.Mode == status.Standalone {
			all.add(tooFewVoters, "%s is a standalone server", s.Addr)
		}
		if s.Mode != status.Leader || s.members == nil {
			continue
		}
		voters := s.members.Voters().Len()
		if n := s.unsyncedFollowers(); n > len(missing) {
			synced := voters - 1 - n
			all.add(missingFollowers, "%s has %d of %d followers in sync", s.Addr, synced, voters-1)
		}
		switch {
		case s.members.Hierarchical():
		case voters < 3:
			all.add(tooFewVoters, "the ensemble has fewer than three voters")
		case voters%2 == 0:
			all.add(evenVoters, "%d voters tolerate no more failures than %d", voters, voters-1)
		}
	}
}

// unsyncedFollowers returns how many voters a leader is known to lack.
func (s *Server) unsyncedFollowers() int {
	synced, ok := s.metrics.Int("synced_followers")
	if !ok || s.Mode != status.Leader || s.members == nil {
		return 0
	}
	return s.members.Voters().Len() - 1 - int(synced)
}

// missingVoters returns the lines of 'zebu status' that explain why a leader lacks followers.
func (state *State) missingVoters() (lines []string) {
	i := slices.IndexFunc(state.Servers, func(s *Server) bool { return s.unsyncedFollowers() > 0 })
	if i < 0 {
		return nil
	}
	voters := state.Servers[i].members.Voters()
	for _, s := range state.absent {
		isVoter := s.ID == nil || voters.Has(proto.ServerID(*s.ID))
		line := s.Absence()
		if isVoter && slices.Contains(slices.Concat(state.Problems, state.Warnings), line) {
			lines = append(lines, line)
		}
	}
	return lines
}

// differences describes which servers have which value. It returns "" if all values are the same.
// It ignores empty values.
func differences(servers []*Server, value func(*Server) string) string {
	addrs := map[string][]string{}
	for _, s := range servers {
		if v := value(s); v != "" {
			addrs[v] = append(addrs[v], s.Addr)
		}
	}
	if len(addrs) < 2 {
		return ""
	}
	var parts []string
	for _, v := range slices.Sorted(maps.Keys(addrs)) {
		parts = append(parts, v+" on "+strings.Join(addrs[v], ", "))
	}
	return strings.Join(parts, "; ")
}

func (all *findings) checkVersions(servers []*Server) {
	if text := differences(servers, func(s *Server) string { return s.Version }); text != "" {
		all.add(mixedVersions, "%s", text)
	}
	for _, s := range servers {
		if fourletter.IsBefore(s.Version, 4, 6) {
			all.add(oldVersion, "%s runs ZooKeeper %s", s.Addr, s.Version)
		} else if fourletter.IsBefore(s.Version, 5, 0) {
			all.add(version34, "%s runs ZooKeeper %s", s.Addr, s.Version)
		}
	}
}

// checkClocks reports only differences that network delays cannot explain.
func (all *findings) checkClocks(servers []*Server) {
	for _, a := range servers {
		for _, b := range servers {
			if a.clock != nil && b.clock != nil && a.clock.min-b.clock.max > maxClockDifference {
				all.add(clockSkew, "the clock of %s is at least %v ahead of that of %s",
					a.Addr, (a.clock.min - b.clock.max).Truncate(100*time.Millisecond), b.Addr)
			}
		}
	}
}

func (all *findings) checkSettings(servers []*Server) {
	for _, key := range []string{
		"tickTime", "initLimit", "syncLimit", "minSessionTimeout", "maxSessionTimeout",
		"maxClientCnxns",
	} {
		text := differences(servers, func(s *Server) string { return s.settings[key] })
		if text != "" {
			all.add(settingsMismatch, "%s is %s", key, text)
		}
	}
	// Addresses are not compared, because a server's own line often has the host 0.0.0.0.
	if text := differences(servers, (*Server).voterIDs); text != "" {
		all.add(membersMismatch, "the voters are %s", text)
	}
}

func (s *Server) voterIDs() string {
	if s.members == nil {
		return ""
	}
	var ids []string
	for _, m := range s.members.Members {
		if !m.Observer {
			ids = append(ids, fmt.Sprint(m.ID))
		}
	}
	return strings.Join(ids, ",")
}

func (all *findings) checkMigration(state *State) {
	for _, text := range state.ConfigErrors {
		all.add(configError, "%s", text)
	}
	for _, text := range state.ConfigWarnings {
		all.add(configWarning, "%s", text)
	}
	for _, text := range state.LostSettings {
		all.add(lostSetting, "%s", text)
	}
	all.checkReleases(state)
	if !state.HasConfig && state.hasApache() {
		all.add(noConfig, "zoo.cfg was not examined")
	}
	if t := state.tree; t != nil && state.HasConfig && t.largestSize > state.MaxBuffer {
		all.add(smallBuffer, "%s has %d bytes, but jute.maxbuffer would be %d",
			t.largest, t.largestSize, state.MaxBuffer)
	}
}

// checkReleases reports what changes when zebu replaces the servers.
func (all *findings) checkReleases(state *State) {
	var versions, texts []string
	hasVendorBuild := false
	for _, s := range state.Servers {
		versions = append(versions, s.Version)
		hasVendorBuild = hasVendorBuild || s.isVendorBuild
	}
	slices.Sort(versions)
	for _, version := range slices.Compact(versions) {
		for _, c := range zkreleases.ChangesAfter(version) {
			switch {
			case slices.Contains(texts, c.Text):
			case c.Name != zkreleases.ExistsChange.Name:
				all.add(changedBehaviour, "unlike in %s, %s", version, c.Text)
			case state.config == nil || !state.config.Tree.SkipExistsACL:
				all.add(stricterExists, "unlike in %s, %s", version, c.Text)
			}
			texts = append(texts, c.Text)
		}
		if state.config == nil {
			continue
		}
		for _, s := range zkreleases.NewerSettings(state.config, version) {
			switch {
			case s.Effect == zkreleases.OnTuning:
				all.add(configWarning, "%v", s)
			case hasVendorBuild: // the members share their settings
				all.add(vendorSetting, "%s", s.ForVendor())
			default:
				all.add(newerSetting, "%v", s)
			}
		}
	}
}

// unseenVoters returns how many voters did not report their version.
func (state *State) unseenVoters() int {
	var unseen quorum.Set
	if state.config != nil && state.config.Distributed() {
		unseen = state.config.Quorum.Config.Voters()
	}
	var ids []proto.ServerID // a server can respond at several addresses
	withoutID := 0
	for _, s := range state.Servers {
		if s.members != nil {
			unseen = s.members.Voters() // zoo.cfg may be out of date
		}
		if s.id != nil && s.Mode != status.Standalone {
			ids = append(ids, proto.ServerID(*s.id))
		} else if s.Mode != status.Observer {
			withoutID++
		}
	}
	for _, id := range ids {
		unseen.Remove(id)
	}
	return max(0, unseen.Len()-withoutID)
}

func (s *Server) isZebu() bool { return strings.HasPrefix(s.Version, "zebu") }

func (state *State) hasApache() bool {
	return slices.ContainsFunc(state.Servers, func(s *Server) bool { return !s.isZebu() })
}

// checkCoverage reports what could not be examined.
func (all *findings) checkCoverage(state *State) {
	members := 0
	for _, s := range state.Servers {
		var refused []string
		for _, what := range slices.Sorted(maps.Keys(s.failures)) {
			err := s.failures[what]
			if denied, ok := errors.AsType[*connect.AccessError](err); ok {
				all.add(clientsUnseen, "%s: %s not checked: %s", s.Addr, what, denied.Reason)
			} else if errors.Is(err, fourletter.ErrNotAllowed) {
				refused = append(refused, what)
			} else {
				all.add(notRead, "%s: %s: %v", s.Addr, what, err)
			}
		}
		if len(refused) > 0 {
			all.add(notAllowed, "%s does not allow %s", s.Addr, strings.Join(refused, ", "))
		}
		if s.members != nil {
			members = max(members, len(s.members.Members))
		}
	}
	if members > state.Named {
		all.add(notNamed, "you specified %d of %d servers", state.Named, members)
	}
	if state.treeErr != nil {
		all.add(notRead, "read the tree: %v", state.treeErr)
	}
	if state.tree != nil && state.tree.incomplete {
		all.add(treeTooLarge, "the tree is larger than the limit of %d", state.tree.nodes)
	}
	if state.tree != nil && state.tree.forbidden > 0 {
		all.add(treeDenied, "ACLs deny reading %d of the nodes, and their descendants",
			state.tree.forbidden)
	}
}
