package learners

import (
	"testing"

	"zebu/proto"
	"zebu/replica/internal/parttest"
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
	parttest.Equal(t, "no ticket", pop(0), []string{"needs no quorum"})
	parttest.Equal(t, "confirmed", []bool{q.HasConfirmed(0), q.HasConfirmed(1)},
		[]bool{false, true})
	parttest.Equal(t, "ticket 1", pop(1), []string{"first"})
	parttest.Equal(t, "rest", q.Drain(), []string{"second"})
	parttest.Equal(t, "length", q.Len(), 0)
}

// A session stays with the link that it has moved to, and not with the server.
func TestEachLinkIsAnotherOwner(t *testing.T) {
	var links Links
	links.Up(2)
	first := links.Of(2)
	links.Up(2)
	parttest.Equal(t, "owners", []session.Owner{first.Owner, links.Of(2).Owner},
		[]session.Owner{-1, -2})
	links.Up(1)
	parttest.Equal(t, "servers", links.IDs(), []proto.ServerID{1, 2})
	links.Down(2)
	parttest.Equal(t, "only server 1", links.All(func(id proto.ServerID) bool { return id == 1 }),
		true)
}
