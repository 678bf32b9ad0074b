package learners

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
	"zebu/session"
)

func TestAnswersWaitForTheirTicketsAndLinks(t *testing.T) {
	var links Links
	links.Up(2)
	links.Up(3)
	var q Queue[string]
	q.Push(1, links.Of(2), "for a link that is replaced")
	q.Push(1, links.Of(3), "first")
	q.Push(2, nil, "second")
	q.Push(0, links.Of(3), "needs no quorum")
	q.Push(0, links.Of(4), "for a server without a link")
	links.Up(2)
	pop := func(confirmed uint64) (got []string) {
		q.Pop(confirmed, func(_ *Link, s string) { got = append(got, s) })
		return got
	}
	assert.Equal(t, []string{"needs no quorum"}, pop(0), "no ticket")
	assert.Equal(t, []bool{false, true}, []bool{q.HasConfirmed(0), q.HasConfirmed(1)}, "confirmed")
	assert.Equal(t, []string{"first"}, pop(1), "ticket 1")
	assert.Equal(t, []string{"second"}, q.Drain(), "rest")
	assert.Equal(t, 0, q.Len(), "length")
}

// A session stays with the link that it has moved to, and not with the server.
func TestEachLinkIsAnotherOwner(t *testing.T) {
	var links Links
	links.Up(2)
	first := links.Of(2)
	links.Up(2)
	assert.Equal(t, []session.Owner{-1, -2}, []session.Owner{first.Owner, links.Of(2).Owner},
		"owners")
	links.Up(1)
	assert.Equal(t, []proto.ServerID{1, 2}, links.IDs(), "servers")
	links.Down(2)
	assert.True(t, links.All(func(id proto.ServerID) bool { return id == 1 }), "only server 1")
}
