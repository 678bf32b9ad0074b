package traffic

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"zebu/internal/monitor/journal"
)

// loadStep is a steady rate of requests, and the number of events after it.
type loadStep struct{ seconds, rate, want int }

func checkFloods(t *testing.T, isRestart bool, steps []loadStep) *journal.Journal {
	t.Helper()
	var r Recorder
	j, now := journal.NewJournal(zap.NewNop()), time.Unix(0, 0)
	detectors := newFloodDetectors(j, isRestart)
	flow := Flow{Op: "Range", Target: Target{Name: "/hot"}}
	flow.Client = Client{API: Etcd, Address: netip.MustParseAddr("192.0.2.1"), Port: 7}
	for _, step := range steps {
		for range step.seconds {
			flow.Requests, now = float64(step.rate), now.Add(time.Second)
			r.Add(Sample{kind: EtcdCalls, cost: 1}, flow)
			r.Tick(now)
			for _, d := range detectors {
				d.check(&r, now)
			}
		}
		if got := j.Latest(journal.Query{}); len(got) != step.want {
			t.Fatalf("after %+v: got the incidents %+v", step, got)
		}
	}
	return j
}

func TestReturningClientsAreNoFlood(t *testing.T) {
	checkFloods(t, true, []loadStep{{10, 0, 0}, {120, 5000, 0}, {5, 20000, 1}})
	checkFloods(t, true, []loadStep{{60, 0, 0}, {5, 5000, 1}})
}

func TestFloodLeavesAnEventUntilItIsUsual(t *testing.T) {
	j := checkFloods(t, false, []loadStep{
		{10, 500, 0}, {2, 5000, 0}, {1, 500, 0}, {30, 5000, 1}, {300, 5000, 4}, {300, 5000, 4},
	})
	const want = "100% is from 192.0.2.1:7, mostly Range; 100% is for /hot"
	if got := j.Latest(journal.Query{})[0]; !got.Etcd || !strings.HasSuffix(got.Text, want) {
		t.Errorf("got %+v, want an incident of etcd that ends with %q", got, want)
	}
}
