package status_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/internal/client/roster"
	"zebu/status"
	"zebu/status/statustest"
)

// withoutClientPort is a member of "zebu etcd".
type withoutClientPort struct{ *statustest.Fake }

func (withoutClientPort) RosterIsPublic() bool { return true }

func (withoutClientPort) Roster() *roster.Roster {
	return &roster.Roster{Self: 1, Members: []roster.Member{{ID: 1}}}
}

// 'zebu status' has no other way to learn why such a member does not serve.
func TestRosterHasTheReasonNotToServe(t *testing.T) {
	f := statustest.New()
	f.Now.Serving, f.Now.Problems = false, []string{"it stays outside"}
	report := f.Report()
	report.Source = withoutClientPort{f}
	assert.Equal(t, status.ErrNotServing+"\nit stays outside\n", report.Roster().Summary)
}
