package backup

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
)

const threeMembers = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\n"

func member(id proto.ServerID, z proto.Zxid, config string, m Match) serverPosition {
	return serverPosition{"url", Position{HistoryPoint: HistoryPoint{Zxid: z}, Server: id, Config: config, Match: m}}
}

func TestCheckSameEnsemble(t *testing.T) {
	const moved, others = "server.3=c:1:2\nserver.4=d:1:2\n", "server.1=x:1:2\nserver.2=y:1:2\n"
	b := &Backup{Manifest: Manifest{Last: member(1, 5, threeMembers, Unknown).Position}}
	for name, tt := range map[string]struct {
		serverPosition
		own bool
	}{
		"all members replaced": {member(1, 9, others, Same), true},
		"log purged":           {member(3, 9, moved, Unknown), true},
		"other transaction":    {member(1, 9, threeMembers, Different), false},
		"other members":        {member(1, 9, others, Unknown), false},
		"standalone":           {member(1, 9, "", Unknown), false},
		"data lost":            {member(1, 4, threeMembers, Unknown), false},
	} {
		err := (&positions{answers: []serverPosition{tt.serverPosition}}).checkSameEnsemble(b)
		assert.Equal(t, tt.own, err == nil, "%s: %v", name, err)
	}
}

func TestCurrentEpochNeedsQuorum(t *testing.T) {
	first := member(1, 5, threeMembers, Same)
	for second, want := range map[serverPosition]bool{
		first:                               false,
		member(2, 0, threeMembers, Unknown): false,
		member(2, 4, threeMembers, Unknown): true,
	} {
		got := (&positions{answers: []serverPosition{first, second}}).hasLatestEpoch()
		assert.Equal(t, want, got, "with server %d at %v", second.Server, second.Zxid)
	}
}
