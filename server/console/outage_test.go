package console

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/internal/monitor/memberinfo"
	"zebu/internal/monitor/status"
	"zebu/quorum/recovery"
)

func TestDivergedMemberShowsBothChoicesBesideALeader(t *testing.T) {
	current := memberinfo.RecoveryReport{ID: 1, Standing: recovery.Intact, Zxid: 2}
	origin := recovery.Branch(7)
	left := memberinfo.RecoveryReport{ID: 2, Standing: recovery.Outside, Origin: origin, Zxid: 9}
	assert.Regexp(t, "zebu rejoin.*zebu recover", adviseRecovery([]member{
		{Address: "a", Role: status.Leader, remains: &current},
		{Address: "b", Role: looking, remains: &left},
	}))
}
