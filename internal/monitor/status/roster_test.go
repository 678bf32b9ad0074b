package status_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/internal/monitor/memberinfo"
	"zebu/internal/monitor/status"
	"zebu/internal/monitor/status/statustest"
)

// withoutClientPort is a member of "zebu etcd".
type withoutClientPort struct{ *statustest.Fake }

func (withoutClientPort) Roster() *memberinfo.Roster {
	return &memberinfo.Roster{Self: 1, Members: []memberinfo.Member{{ID: 1}}}
}

// 'zebu status' has no other way to learn why such a member does not serve.
func TestRosterHasTheReasonNotToServe(t *testing.T) {
	f := statustest.New()
	f.Now.Serving, f.Now.Problems = false, []string{"it stays outside"}
	report := f.Report()
	report.Source = withoutClientPort{f}
	assert.Equal(t, status.ErrNotServing+"\nit stays outside\n", report.Roster().Summary)
}

type reportingMember struct{ withoutClientPort }

func (reportingMember) Roster() *memberinfo.Roster {
	return &memberinfo.Roster{Remains: &memberinfo.RecoveryReport{}}
}

// Scripts may expect a single line from a member that serves.
func TestZxidHasAReportOnlyWithoutALeader(t *testing.T) {
	f := statustest.NewMember(status.Follower)
	report := f.Report()
	report.Source = reportingMember{withoutClientPort{f}}
	assert.Regexp(t, `^Zxid: \w+\n$`, run(t, report, "zxid"))
	assert.NotNil(t, memberinfo.ParseRecoveryReport(run(t, report, memberinfo.ReportWord(true))))
	f.Now.Serving = false
	assert.NotNil(t, memberinfo.ParseRecoveryReport(run(t, report, memberinfo.ReportWord(false))))
}

type protectedMembers struct{ withoutClientPort }

func (protectedMembers) RosterIsPublic() bool { return false }

// The members are shown only if a client without credentials could get them in another way.
func TestProtectedRosterNeedsTheWhitelist(t *testing.T) {
	f := statustest.New()
	for whitelisted, isShown := range map[string]bool{"ruok": false, "conf": true} {
		report := f.Report(whitelisted)
		report.Source = protectedMembers{withoutClientPort{f}}
		assert.Equal(t, isShown, json.Valid([]byte(run(t, report, memberinfo.Word))), whitelisted)
	}
}

func TestPublicRosterNeedsNoWhitelist(t *testing.T) {
	f := statustest.New()
	report := f.Report("ruok")
	report.Source = withoutClientPort{f}
	assert.True(t, json.Valid([]byte(run(t, report, memberinfo.Word))))
}
