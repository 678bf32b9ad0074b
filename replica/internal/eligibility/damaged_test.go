package eligibility

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/election"
	"zebu/proto"
	"zebu/quorum"
)

// Two empty members would otherwise elect a leader, and replace the only data that is left.
func TestEmptyMemberWaitsBesideDamagedData(t *testing.T) {
	config, err := quorum.ParseConfig("server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2")
	require.NoError(t, err)
	f := Facts{Looking: true, Committed: config}
	for left, waits := range map[proto.Zxid]bool{basisZxid: true, proto.MakeZxid(1, 0): false} {
		damaged := New(Options{ID: 1, Damaged: true, Remains: proto.Position{Zxid: left}})
		messages := []election.Message{{To: 2}}
		damaged.Describe(messages, f)

		v := New(Options{ID: 2})
		v.BeforeCount(1, &messages[0].Notification, f, nobodyIsSilent)
		v.BeforeCount(3, &proto.Notification{Leader: 3}, f, nobodyIsSilent)
		v.AfterCount(f)
		assert.Equal(t, waits, v.Abstains(), "abstains beside a history that ends at %v", left)
	}
}

func TestDamagedMemberReportsThatItHasDiverged(t *testing.T) {
	v := New(Options{ID: 1, Damaged: true, Remains: whole, Saved: Voting{OutsideIn: 5}})
	assert.Equal(t, proto.Position{Origin: -5, Zxid: basisZxid}, v.Recovery(Facts{}).Own)
}
