package console

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/internal/client/roster"
	"zebu/internal/recovery"
	"zebu/status"
)

func TestDivergedMemberShowsBothChoicesBesideALeader(t *testing.T) {
	current := roster.RecoveryReport{ID: 1, Standing: recovery.Intact, Zxid: 2}
	origin := recovery.Branch(7)
	left := roster.RecoveryReport{ID: 2, Standing: recovery.Outside, Origin: origin, Zxid: 9}
	assert.Regexp(t, "zebu rejoin.*zebu recover", adviseRecovery([]member{
		{Address: "a", Role: status.Leader, remains: &current},
		{Address: "b", Role: looking, remains: &left},
	}))
}
