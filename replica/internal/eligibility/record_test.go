package eligibility

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
	"zebu/replica/internal/parttest"
)

func TestHoldersOutliveTheRemovalOfAnotherVoter(t *testing.T) {
	v := New(Options{ID: 1, Saved: VotingRecord{LastVoters: "1 2 3 7", Holders: "1 2 3 4 7"}})
	assert.Equal(t, "1,2,3,4", v.EarlierHolders(parttest.Config(t, 0, 1, 2, 3)).String())
}

func TestHoldersIncludeAnAddedVoter(t *testing.T) {
	v := New(Options{ID: 1, Saved: VotingRecord{LastVoters: "1 2 3", Holders: "1 2 3 4"}})
	five := parttest.Config(t, 0, 1, 2, 3, 4, 5)
	v.RecordVoters(five, five.Voters())
	assert.Equal(t, five.Voters(), v.EarlierHolders(five))
}

// Three servers are a quorum of server 4's lines, but not of server 6's.
func TestJoinerBeforeTheFirstCommitIsAHolder(t *testing.T) {
	own := parttest.Config(t, 0, 1, 2, 3)
	five, six := parttest.Config(t, 0, 1, 2, 3, 4, 5), parttest.Config(t, 0, 1, 2, 3, 4, 5, 6)
	v := New(Options{ID: 1, Saved: VotingRecord{LastVoters: noCommitIn(1)}})
	v.RecordJoiner(6, &proto.Notification{Config: six.String()}, own)
	v.RecordJoiner(4, &proto.Notification{Config: five.String()}, own)
	assert.Equal(t, "4", v.EarlierHolders(own).String())
}
