package clients_test

import (
	"testing"

	"zebu/proto"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// A reader that is held up looks quiet, although it has received a write. If its connection is
// drained meanwhile, nobody can answer that write, so it must not be executed.
func TestDrainedConnectionSubmitsNoWrite(t *testing.T) {
	s, _ := startServer(t, zktest.Config(t))
	c := newClient(t, s)
	set := connOf(t, s, c).Set()
	received := s.metrics.BytesReceivedCount.Count()

	set.State().Lock() // the reader needs it for the read behind the write
	c.Send(zktest.Request(1, proto.OpCreate, zktest.Create("/a", proto.Persistent)),
		zktest.Request(2, proto.OpGetData, zktest.Read("/a", false)))
	wait.Until(t, "the requests", func() bool {
		return s.metrics.BytesReceivedCount.Count() > received
	})
	set.Drain(t.Context())
	set.State().Unlock()
	c.Closed()
	c.Conn.Close()
	wait.Until(t, "the end of the reader", func() bool { return len(set.Conns()) == 0 })

	// This write follows whatever the first connection has submitted.
	newClient(t, s).Must(1, proto.OpCreate, zktest.Create("/b", proto.Persistent))
	if s.exists("/a") {
		t.Error("a write was executed without an answer, want it answered or not executed")
	}
}
