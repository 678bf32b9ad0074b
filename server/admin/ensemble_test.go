package admin

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/monitor/status"
	"zebu/internal/monitor/status/statustest"
)

var (
	emptyList  = regexp.MustCompile(`(?m)^.*"\d+" : \[ \],?\n`)
	expiryTime = regexp.MustCompile(`"\d{8,13}" : \[ (\d+), (\d+), (\d+) \]`)
	fields     = regexp.MustCompile(`: -?\d+(\.\d+)?`)
	keyed      = regexp.MustCompile(`(?m)^  "\w+_\d_learner_handler_\w+" : .*\n`)
	perName    = regexp.MustCompile(`(?m)^  "\w+_per_namespace" : .*\n`)
)

// TestMembersAsApache compares the commands with the answers of a leader, a follower and an
// observer of Apache ZooKeeper 3.9.5.
func TestMembersAsApache(t *testing.T) {
	g := startGuarded(t, allowAnonymous)
	// compare only names and their order
	names := func(s string) string { return fields.ReplaceAllString(s, ": N") }
	unordered := func(s string) string {
		lines := strings.Split(strings.ReplaceAll(names(s), ",\n", "\n"), "\n")
		slices.Sort(lines)
		return strings.Join(lines, "\n")
	}
	for command, norm := range map[string]func(string) string{
		"configuration":                  nil,
		"is_read_only":                   nil,
		"leader":                         nil,
		"observers":                      nil,
		"observer_connection_stat_reset": nil,
		"voting_view":                    nil,
		"zabstate":                       nil,
		"dump": func(s string) string { // the keys are times, and Apache does not sort
			return expiryTime.ReplaceAllString(emptyList.ReplaceAllString(s, ""), `"TIME" : [ $1, $2, $3 ]`)
		},
		"server_stats": unordered,
		"stats": func(s string) string {
			return unordered(regexp.MustCompile(`"127\.0\.0\.1:\d+"`).ReplaceAllString(s, "ADDRESS"))
		},
		"monitor": func(s string) string {
			return unordered(zebuOnly.ReplaceAllString(perName.ReplaceAllString(keyed.ReplaceAllString(s, ""), ""), ""))
		},
	} {
		for _, mode := range []status.Mode{status.Leader, status.Follower, status.Observer} {
			b, err := os.ReadFile(filepath.Join("testdata", "apache-3.9.5", string(mode), command+".txt"))
			require.NoError(t, err)
			_, want, _ := strings.Cut(string(b), "\n")
			h := g.with(Options{Report: statustest.NewMember(mode).Report()})
			got := get(t, h, "/commands/"+command)
			if command == "dump" {
				want, got = unorderedIDs(want), unorderedIDs(got)
			}
			got, want = version.ReplaceAllString(got, "VERSION"), version.ReplaceAllString(want, "VERSION")
			if norm != nil {
				got, want = norm(got), norm(want)
			}
			if got != want {
				t.Errorf("%s of a %s:\n%s\nApache:\n%s", command, mode, got, want)
			}
		}
	}
}

// unorderedIDs sorts sessions in lists of three, and objects by session.
func unorderedIDs(s string) string {
	s = expiryTime.ReplaceAllStringFunc(s, func(m string) string {
		head, list, _ := strings.Cut(m, "[ ")
		ids := strings.Split(strings.TrimSuffix(list, " ]"), ", ")
		slices.Sort(ids)
		return head + "[ " + strings.Join(ids, ", ") + " ]"
	})
	lines := strings.Split(strings.ReplaceAll(s, ",\n", "\n"), "\n")
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

func TestObserverStatReset(t *testing.T) {
	g := startGuarded(t, allowAnonymous)
	f := statustest.NewMember(status.Leader)
	get(t, g.with(Options{Report: f.Report()}), "/commands/orst")
	assert.Equal(t, []string{"ResetObservers"}, f.Calls())
}

// TestReadOnlyMember checks that a server without a quorum answers like a standalone server.
func TestReadOnlyMember(t *testing.T) {
	g := startGuarded(t, allowAnonymous)
	f := statustest.NewMember(status.Follower)
	f.Now.Mode = status.ReadOnly
	h := g.with(Options{Report: f.Report()})
	for command, want := range map[string]string{
		"leader":      `"error" : "server is not initialized"`,
		"voting_view": `"current_config" : { }`,
		"zabstate":    `"zabstate" : ""`,
	} {
		assert.Contains(t, get(t, h, "/commands/"+command), want, command)
	}
}
