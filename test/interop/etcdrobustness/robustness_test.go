package etcdrobustness

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
	"golang.org/x/time/rate"

	"zebu/test/harness/level"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// load is a kind of traffic from etcd's tests.
type load struct {
	name    string
	traffic traffic.Traffic
	profile traffic.Profile
}

// all is the profile of etcd's tests with little traffic. Most of the processor time is needed for
// the faults.
var all = traffic.Profile{KeyValue: &traffic.KeyValueMedium, Watch: &traffic.WatchDefault, Compaction: &traffic.CompactionDefault}

var loads = []load{
	{"etcd", compactingTraffic{traffic.EtcdPutDeleteLease}, all},
	{"kubernetes", traffic.Kubernetes, all},
	{"puts", traffic.EtcdPut, traffic.Profile{KeyValue: &traffic.KeyValueMedium}},
	{"puts and deletes", compactingTraffic{traffic.EtcdDelete}, all},
	{"kubernetes that creates and deletes", traffic.KubernetesCreateDelete, all},
}

// compactingTraffic is traffic from etcd's tests with its own compaction loop. The original loop
// panics if the server has not received the last compaction yet.
type compactingTraffic struct{ traffic.Traffic }

// RunCompactLoop compacts at random revisions. Some of them have been compacted already, others do
// not exist yet.
func (compactingTraffic) RunCompactLoop(ctx context.Context, c *client.RecordingClient, p traffic.RunCompactLoopParam) {
	for last := int64(2); ; {
		select {
		case <-ctx.Done():
			return
		case <-p.Finish:
			return
		case <-time.After(p.Period):
		}
		bounded, cancel := context.WithTimeout(ctx, traffic.RequestTimeout)
		status, err := c.Status(bounded, c.Endpoints()[0])
		cancel()
		if err != nil || status.Header.Revision+5 <= last {
			continue
		}
		at := last + rand.Int64N(status.Header.Revision+5-last)
		if _, err := c.Compact(ctx, at); err == nil {
			last = at
		}
	}
}

// TestRobustness runs each fault under one kind of traffic. If ROBUSTNESS_MINUTES is set, it
// runs all kinds of traffic with several random faults for that time. It writes diagrams of wrong
// histories to the directory ROBUSTNESS_REPORT.
func TestRobustness(t *testing.T) {
	z := peertest.Zebu(t)
	minutes, _ := strconv.ParseFloat(os.Getenv("ROBUSTNESS_MINUTES"), 64)
	if minutes == 0 {
		for i, f := range level.Cases(faults, 1) {
			l, observers := loads[i%len(loads)], i/2%2
			t.Run(l.name+", "+f.name, func(t *testing.T) { runWithFaults(t, z, l, []fault{f}, observers) })
		}
		return
	}
	rounds, done := 0, map[string]int{}
	for end := time.Now().Add(time.Duration(minutes * float64(time.Minute))); time.Now().Before(end) && !t.Failed(); rounds++ {
		l := loads[rounds%len(loads)]
		var picked []fault
		name, observers := l.name, rand.IntN(2)
		if observers > 0 {
			name += " with an observer"
		}
		for range 1 + rand.IntN(4) {
			f := faults[rand.IntN(len(faults))]
			picked = append(picked, f)
			name += ", " + f.name
			done[f.name]++
		}
		t.Run(name, func(t *testing.T) { runWithFaults(t, z, l, picked, observers) })
	}
	t.Logf("%d rounds, %v", rounds, done)
}

func runWithFaults(t *testing.T, z *peers.Zebu, l load, picked []fault, observers int) {
	e := start(t, z, observers)
	ids, base := identity.NewIDProvider(), time.Now()
	requests, watches := client.NewSet(ids, base), client.NewSet(ids, base)
	defer requests.Close()
	defer watches.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	require.NoError(t,
		traffic.CheckEmptyDatabaseAtStart(ctx, zap.NewNop(), e.endpoints(), requests))
	last, watched := make(chan int64, 1), make(chan error, 1)
	go func() {
		watched <- client.CollectClusterWatchEvents(ctx, client.CollectClusterWatchEventsParam{
			Lg:              zap.NewNop(),
			Endpoints:       e.endpoints(),
			MaxRevisionChan: last,
			ClientSet:       watches,
		})
	}()
	finish := startTraffic(ctx, e, l, requests)
	e.wait(1500 * time.Millisecond)
	for _, f := range picked {
		f.do(e)
		e.leader()
		e.wait(1500 * time.Millisecond)
	}
	finish()
	writeLastKey(ctx, e, requests)
	reports := requests.Reports()
	last <- report.OperationsMaxRevision(reports)
	select {
	case err := <-watched:
		assert.NoError(t, err)
	// The collector of watch events itself does not stop when the context ends.
	case <-ctx.Done():
		t.Error("some servers did not send all events")
	}
	awaitSameKeySpace(ctx, e)
	check(e, l, append(reports, watches.Reports()...))
}

// startTraffic starts the traffic and returns a function that stops it.
func startTraffic(ctx context.Context, e *ensemble, l load, set *client.ClientSet) (finish func()) {
	e.T.Helper()
	var wg sync.WaitGroup
	done := make(chan struct{})
	limiter := rate.NewLimiter(rate.Limit(l.profile.KeyValue.MaximalQPS), l.profile.KeyValue.BurstableQPS)
	keys, storage := traffic.NewKeyStore(10, "key"), traffic.NewKubernetesStorage()
	err := traffic.SimulateKeyValueTraffic(ctx, &wg, l.profile.KeyValue, e.endpoints(), set, l.traffic, traffic.RunTrafficLoopParam{
		QPSLimiter:                         limiter,
		IDs:                                set.IdentityProvider(),
		LeaseIDStorage:                     identity.NewLeaseIDStorage(),
		NonUniqueRequestConcurrencyLimiter: traffic.NewConcurrencyLimiter(l.profile.KeyValue.MaxNonUniqueRequestConcurrency),
		KeyStore:                           keys,
		Storage:                            storage,
		Finish:                             done,
	})
	if err == nil && l.profile.Watch != nil {
		err = traffic.SimulateWatchTraffic(ctx, &wg, l.profile.Watch, e.endpoints(), set, l.traffic, traffic.RunWatchLoopParam{
			Config:     *l.profile.Watch,
			QPSLimiter: limiter,
			KeyStore:   keys,
			Storage:    storage,
			Finish:     done,
			Logger:     zap.NewNop(),
		})
	}
	if err == nil && l.profile.Compaction != nil {
		err = traffic.SimulateCompactionTraffic(ctx, &wg, l.profile.Compaction, e.endpoints(), set, l.traffic, traffic.RunCompactLoopParam{
			Period: l.profile.Compaction.Period,
			Finish: done,
		})
	}
	require.NoError(e.T, err)
	return func() { close(done); wg.Wait() }
}

// writeLastKey repeats a write until it succeeds. After that, the results of all earlier requests
// are final.
func writeLastKey(ctx context.Context, e *ensemble, set *client.ClientSet) {
	e.T.Helper()
	c, err := set.NewClient(e.endpoints())
	require.NoError(e.T, err)
	wait.Within(e.T, 2*time.Minute, "a successful write", func() error {
		bounded, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		_, err := c.Put(bounded, "tombstone", "true")
		return err
	})
}

// awaitSameKeySpace waits until all servers have the same key space.
func awaitSameKeySpace(ctx context.Context, e *ensemble) {
	e.T.Helper()
	c, err := clientv3.New(clientv3.Config{Endpoints: e.endpoints(), Logger: zap.NewNop()})
	require.NoError(e.T, err)
	defer c.Close()
	wait.Within(e.T, 2*time.Minute, "equal key spaces", func() error {
		var seen []string
		for _, endpoint := range e.endpoints() {
			h, err := c.HashKV(ctx, endpoint, 0)
			if err != nil {
				return fmt.Errorf("%s: %w", endpoint, err)
			}
			seen = append(seen,
				fmt.Sprintf("%x at %d, compacted at %d", h.Hash, h.HashRevision, h.CompactRevision))
		}
		if len(slices.Compact(slices.Clone(seen))) != 1 {
			return fmt.Errorf("the hashes are %q", seen)
		}
		return nil
	})
}

// check compares the results of the clients with the logs and with etcd's model.
func check(e *ensemble, l load, reports []report.ClientReport) {
	e.T.Helper()
	var dirs []string
	for _, m := range e.Members[:voters] {
		dirs = append(dirs, m.DataDir())
	}
	persisted, err := committed(dirs)
	require.NoError(e.T, err)
	operations, failed, events, written := 0, 0, 0, []int64{}
	for _, r := range reports {
		operations += len(r.KeyValue)
		for _, o := range r.KeyValue {
			request := o.Input.(model.EtcdRequest)
			if o.Output.(model.MaybeEtcdResponse).Error != "" {
				failed++
			} else if !request.IsRead() {
				written = append(written, o.Return)
			}
		}
		events += r.WatchEventCount()
	}
	e.T.Logf("%d operations, %d of them failed; %d requests in the logs; %d events; at most %v without a write",
		operations, failed, len(persisted), events, longestGap(written).Round(time.Millisecond))
	if operations-failed < 100 || len(persisted) < 50 || events == 0 {
		e.T.Error("too few operations for a meaningful check")
	}
	reports, persisted, err = outcomes(reports, persisted)
	assert.NoError(e.T, err)
	config := validate.Config{ExpectRevisionUnique: l.traffic.ExpectUniqueRevision()}
	start := time.Now()
	result := validate.ValidateAndReturnVisualize(zap.NewNop(), config, reports, persisted, time.Minute)
	e.T.Logf("checked in %v", time.Since(start).Round(time.Millisecond))
	if err := result.Error(); err != nil {
		e.T.Error(err)
		logWrongResponses(e.T, reports, persisted)
		renderHistory(e.T, result.Linearization)
	}
}

// longestGap returns the longest time between two successive times, which are in nanoseconds.
func longestGap(times []int64) (gap time.Duration) {
	slices.Sort(times)
	for i := 1; i < len(times); i++ {
		gap = max(gap, time.Duration(times[i]-times[i-1]))
	}
	return gap
}

// logWrongResponses logs which answers of a wrong history are not correct. The revision in each
// answer shows its position in the history. The answer must be correct at this position. A request
// that was sent after an answer must not get an older revision.
func logWrongResponses(t *testing.T, reports []report.ClientReport, persisted []model.EtcdRequest) {
	t.Helper()
	var ops []porcupine.Operation
	for _, r := range reports {
		for _, op := range r.KeyValue {
			if response := op.Output.(model.MaybeEtcdResponse); max(response.Revision, response.PersistedRevision) > 0 {
				ops = append(ops, op)
			}
		}
	}
	replay := model.NewReplay(persisted)
	place := func(op porcupine.Operation) int64 {
		response := op.Output.(model.MaybeEtcdResponse)
		return max(response.Revision, response.PersistedRevision)
	}
	logOp := func(what string, op porcupine.Operation) {
		text := model.NonDeterministicModel(nil).DescribeOperation(op.Input, op.Output)
		t.Logf("%s: %s, from %v to %v", what, text, time.Duration(op.Call), time.Duration(op.Return))
	}
	for _, op := range ops {
		request, response := op.Input.(model.EtcdRequest), op.Output.(model.MaybeEtcdResponse)
		if response.Persisted || (request.Type != model.Range && request.Type != model.Txn) {
			continue
		}
		before := response.Revision
		if changed(request, response) {
			before--
		}
		state, err := replay.StateForRevision(before)
		if err != nil {
			logOp("future revision", op)
		} else if _, want := state.Step(request); !model.Match(want, response) && !usesLease(request) {
			logOp("wrong answer", op)
			logOp("right answer", porcupine.Operation{Input: request, Output: want})
		}
	}
	slices.SortFunc(ops, func(a, b porcupine.Operation) int { return cmp.Compare(a.Call, b.Call) })
	returns := slices.Clone(ops)
	slices.SortFunc(returns, func(a, b porcupine.Operation) int { return cmp.Compare(a.Return, b.Return) })
	var last porcupine.Operation
	seen := int64(0)
	for _, op := range ops {
		for ; len(returns) > 0 && returns[0].Return < op.Call; returns = returns[1:] {
			if place(returns[0]) > seen {
				last, seen = returns[0], place(returns[0])
			}
		}
		if place(op) < seen {
			logOp("stale", op)
			logOp("after", last)
		}
	}
}

// usesLease reports whether a request uses a lease. Granting a lease does not change the revision,
// so it is unknown whether the lease existed.
func usesLease(r model.EtcdRequest) bool {
	return r.Type == model.Txn && slices.ContainsFunc(r.Txn.AllOperations(), func(op model.EtcdOperation) bool { return op.Put.LeaseID != 0 })
}

// renderHistory writes a diagram of a wrong history.
func renderHistory(t *testing.T, result validate.LinearizationResult) {
	t.Helper()
	dir := os.Getenv("ROBUSTNESS_REPORT")
	if dir == "" || result.Status == validate.DeadlineExceeded {
		return
	}
	assert.NoError(t,
		porcupine.VisualizePath(result.Model, result.Info, filepath.Join(dir, "history.html")))
}
