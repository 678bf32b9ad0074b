package clients_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/internal/monitor/metrics"
	"zebu/internal/monitor/status"
	"zebu/proto"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// countsOf returns the number of observations for each key.
func countsOf(set *metrics.SummarySet) map[string]int64 {
	counts := map[string]int64{}
	set.Each(func(key string, m *metrics.Summary) { counts[key] = m.Count() })
	return counts
}

func TestMetricsOfRequests(t *testing.T) {
	s, _ := startServer(t, zktest.Config(t))
	c := newClient(t, s)
	c.Call(1, proto.OpExists, zktest.Read("/a", true))
	c.Must(2, proto.OpCreate, zktest.Create("/a", proto.Persistent))
	c.Must(3, proto.OpGetData, zktest.Read("/a", true))
	c.Must(4, proto.OpSetData, zktest.Set("/a", nil))
	c.Must(5, proto.OpGetChildren, zktest.Read("/a", true))
	c.Must(6, proto.OpCreate, zktest.Create("/a/b", proto.Persistent))
	c.Must(7, proto.OpExists, zktest.Read("/a/b", true))
	c.Must(8, proto.OpDelete, &proto.PathVersion{Path: "/a/b", Version: -1})
	c.Must(9, proto.OpSetData, zktest.Set("/a", nil)) // nobody watches
	c.Must(10, proto.OpExists, zktest.Read("/", false))
	c.Call(11, proto.OpExists, zktest.Read("/missing", false))
	c.Must(12, proto.OpSync, &proto.PathRequest{Path: "/"})

	m := s.metrics
	for _, test := range []struct {
		metric *metrics.Summary
		want   int64
	}{
		{m.UpdateLatency, 5},
		{m.PropagationLatency, 5},
		{m.NodeCreatedWatcher, 1},
		{m.NodeChangedWatcher, 1},
		{m.NodeChildrenWatcher, 1},
		{m.NodeDeletedWatcher, 1},
	} {
		if got := test.metric.Count(); got != test.want {
			t.Errorf("%s has %d observations, want %d", test.metric.Name(), got, test.want)
		}
	}
	assert.GreaterOrEqual(t, m.ReadLatency.Count(), int64(6), "read latencies")
	assert.Equal(t, map[string]int64{"a": 3}, countsOf(m.ReadPerNamespace), "reads by namespace")
	got, want := countsOf(m.WritePerNamespace), map[string]int64{"a": 5}
	assert.Equal(t, want, got, "writes by namespace")
	counters := []*metrics.Counter{m.BytesReceivedCount, m.ResponseBytes, m.WatchBytes}
	for _, counter := range counters {
		if counter.Count() == 0 {
			t.Errorf("%s is 0, want more", counter.Name())
		}
	}
}

// The totals include connections that have ended. They are reset apart from those of a connection.
func TestPacketStatistics(t *testing.T) {
	s, _ := startServer(t, zktest.Config(t))
	first, second := newClient(t, s), newClient(t, s)
	set := connOf(t, s, first).Set()
	totals := func() (st status.Server) {
		set.Describe(&st)
		return st
	}
	first.Must(1, proto.OpCreate, zktest.Create("/a", proto.Persistent))
	set.ResetTotals()
	st := totals()
	if st.Received != 0 || st.Sent != 0 || st.ResponseMin != -1 || st.LatencyMin != 0 {
		t.Errorf("after a reset: %+v, want no packets", st)
	}

	const headerSize = 16
	small := headerSize + len(first.Must(2, proto.OpExists, zktest.Read("/a", false)))
	large := headerSize + len(second.Must(7, proto.OpGetData, zktest.Read("/a", false)))
	conns := set.Conns()
	if len(conns) != 2 || conns[0].Remote.String() != first.Conn.LocalAddr().String() {
		t.Fatalf("connections: %+v, want the older of two first", conns)
	}
	c := conns[1]
	if c.Received != 2 || c.Sent != 2 || c.LastOp != proto.OpGetData || c.LastCxid != 7 {
		t.Errorf("the second connection: %+v, want 2 packets each way, and getData 7 last", c)
	}

	second.Conn.Close()
	wait.Until(t, "one connection", func() bool { return totals().Connections == 1 })
	set.ResetConns()
	if c := set.Conns()[0]; c.Received != 0 || c.Sent != 0 || c.LastCxid != -1 {
		t.Errorf("the first connection after a reset: %+v, want no packets", c)
	}
	st = totals()
	if st.Received != 2 || st.Sent != 2 {
		t.Errorf("%d packets received and %d sent, want 2 each", st.Received, st.Sent)
	}
	if st.ResponseMin != int64(small) || st.ResponseMax != int64(large) {
		t.Errorf("responses of %d to %d bytes, want %d to %d",
			st.ResponseMin, st.ResponseMax, small, large)
	}
	if st.NonMTLSLocal != 2 || st.NonMTLSRemote != 0 {
		t.Errorf("%d local and %d remote connections without TLS, want 2 and 0",
			st.NonMTLSLocal, st.NonMTLSRemote)
	}
}
