package sim

import (
	"testing"

	"zebu/proto"
)

// The end of a local session waits for an earlier write. A later request must not overtake it, and
// make the session global: its ephemeral node would outlive the answer to closeSession.
func TestRequestAfterEndOfLocalSession(t *testing.T) {
	s := newScript(t, 1, func(o *Options) { o.LocalSessions = true })
	c, own := s.clients[0], s.o.Keys
	s.newSession(c, s.others(s.currentLeader())[0])
	c.set(0, -1)
	c.send(request{op: proto.OpCloseSession}, nil)
	c.create(own, proto.Ephemeral)
	if !s.RunUntil(s.now + Second) {
		t.Fatalf("the simulation stopped early: %v", s.Err())
	}
	if s.currentLeader().rep.Tree().Lookup(s.path(own)) != nil {
		t.Error("got an ephemeral node of the closed session, want none")
	}
}
