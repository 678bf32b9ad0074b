package status_test

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/internal/monitor/status"
	"zebu/internal/monitor/status/statustest"
	"zebu/proto"
)

var members = []status.Mode{status.Leader, status.Follower, status.Observer}

var (
	anyConn   = regexp.MustCompile(`(?m)^ /\S+\n`)
	emptySets = regexp.MustCompile(`(?m)^0 expire at .*\n`)
	latencies = regexp.MustCompile(`(?m)^(Latency|Received|Sent|Connections|Outstanding).*$`)
	dirSize   = regexp.MustCompile(`(dataDirSize|dataLogSize)=\d+`)
	// there is a key for each learner
	handlers   = regexp.MustCompile(`(?m)^zk_\w+_\d_learner_handler_\w+\t.*\n`)
	namespaces = regexp.MustCompile(`(?m)^zk_\w+_per_namespace\t.*\n`)
)

func sortedLines(s string) string {
	lines := strings.SplitAfter(s, "\n")
	slices.Sort(lines)
	return strings.Join(lines, "")
}

// TestMembersAsApache compares the four-letter words with the answers of a leader, a follower and
// an observer of Apache ZooKeeper 3.9.5.
func TestMembersAsApache(t *testing.T) {
	withoutConns := func(s string) string { return anyConn.ReplaceAllString(s, "") }
	for word, norm := range map[string]func(string) string{
		"isro": func(s string) string { return s },
		"conf": func(s string) string { return dirSize.ReplaceAllString(s, "$1=N") },
		"srvr": func(s string) string { return latencies.ReplaceAllString(s, "$1") },
		"stat": func(s string) string { return withoutConns(latencies.ReplaceAllString(s, "$1")) },
		"dump": func(s string) string { // Apache also prints empty buckets, and it does not sort
			s = date.ReplaceAllString(emptySets.ReplaceAllString(s, ""), "DATE")
			connections := strings.Index(s, "Connections dump:")
			return sortedLines(setCount.ReplaceAllString(s[:connections], "Sets"))
		},
		"mntr": func(s string) string { // compare only the names and the types of numbers
			s = zebuOnly.ReplaceAllString(handlers.ReplaceAllString(namespaces.ReplaceAllString(s, ""), ""), "")
			s = regexp.MustCompile(`(?m)\t-?\d+$`).ReplaceAllString(s, "\tINTEGER")
			return sortedLines(regexp.MustCompile(`(?m)\t\d+\.\d{1,4}$`).ReplaceAllString(s, "\tFLOAT"))
		},
	} {
		for _, mode := range members {
			got := norm(version.ReplaceAllString(run(t, statustest.NewMember(mode).Report(), word), "VERSION"))
			want := norm(version.ReplaceAllString(golden(t, filepath.Join(string(mode), word)), "VERSION"))
			if got != want {
				t.Errorf("%s of a %s:\n%s\nApache:\n%s", word, mode, got, want)
			}
		}
	}
}

// TestMemberValues checks numbers that the comparison with Apache omits.
func TestMemberValues(t *testing.T) {
	leader := run(t, statustest.NewMember(status.Leader).Report(), "mntr")
	for _, want := range []string{
		"zk_peer_state\tleading - broadcast", "zk_quorum_size\t3", "zk_learners\t3", "zk_synced_followers\t2",
		"zk_synced_non_voting_followers\t0", "zk_synced_observers\t1", "zk_pending_syncs\t0", "zk_last_proposal_size\t73",
		"zk_max_proposal_size\t113", "zk_min_proposal_size\t48",
	} {
		assert.Contains(t, leader, want+"\n", "no %q", want)
	}
	got := run(t, statustest.NewMember(status.Observer).Report(), "mntr")
	assert.Contains(t, got, "zk_observer_master_id\t3\n", "no observer_master_id")
	f := statustest.NewMember(status.Follower)
	f.Member.Stage, f.Member.State = status.Election, proto.Looking
	got = f.Member.PeerState()
	assert.Equal(t, "looking", got)
}

// TestReadOnlyMember checks that a server without a quorum reports nothing about the ensemble.
func TestReadOnlyMember(t *testing.T) {
	f := statustest.NewMember(status.Follower)
	f.Now.Mode = status.ReadOnly
	got := run(t, f.Report(), "mntr")
	assert.NotContains(t, got, "peer_state", "mntr reports a quorum")
	assert.NotContains(t, got, "quorum_size", "mntr reports a quorum")
	got = run(t, f.Report(), "conf")
	assert.Regexp(t, `quorumPort=29121\npeerType=0\n$`, got)
}

// TestLocalSessions checks that dump lists local and global sessions separately.
func TestLocalSessions(t *testing.T) {
	f := statustest.NewMember(status.Follower)
	f.Member.LocalSessions = true
	got := run(t, f.Report(), "dump")
	if want := "SessionTracker dump:\nLocal Session Sets (0)/(0):\nGlobal Sessions(3):\n0x10000d297fd0000\t30000ms\n"; !strings.HasPrefix(got, want) {
		t.Errorf("follower: want the prefix %q in\n%s", want, got)
	}
	f = statustest.NewMember(status.Leader)
	f.Member.LocalSessions = true
	got = run(t, f.Report(), "dump")
	assert.Contains(t, got,
		"Local Session Sets (0)/(0):\nGlobal Session Sets (1)/(3):\n3 expire at", "leader")
}
