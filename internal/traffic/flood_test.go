package traffic

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"zebu/internal/incident"
)

func TestFloodLeavesAnIncidentUntilItIsUsual(t *testing.T) {
	var r Recorder
	journal, now := incident.NewJournal(zap.NewNop()), time.Unix(0, 0)
	detectors := newFloodDetectors(journal)
	flow := Flow{Op: "Range", Target: Target{Name: "/hot"}}
	flow.Client = Client{API: Etcd, Address: netip.MustParseAddr("192.0.2.1"), Port: 7}
	for _, step := range []struct{ seconds, rate, want int }{
		{10, 500, 0}, {2, 5000, 0}, {1, 500, 0}, {30, 5000, 1}, {300, 5000, 4}, {300, 5000, 4},
	} {
		for range step.seconds {
			flow.Requests, now = float64(step.rate), now.Add(time.Second)
			r.Add(Sample{kind: EtcdCalls, cost: 1}, flow)
			r.Tick(now)
			for _, d := range detectors {
				d.check(&r, now)
			}
		}
		if got := journal.Latest(incident.Query{}); len(got) != step.want {
			t.Fatalf("after %+v: got the incidents %+v", step, got)
		}
	}
	const want = "100% is from 192.0.2.1:7, mostly Range; 100% is for /hot"
	if got := journal.Latest(incident.Query{})[0]; !got.Etcd || !strings.HasSuffix(got.Text, want) {
		t.Errorf("got %+v, want an incident of etcd that ends with %q", got, want)
	}
}
