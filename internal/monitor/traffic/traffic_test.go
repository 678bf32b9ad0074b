package traffic

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// server is a recorder with its own clock.
type server struct {
	Recorder
	now time.Time
}

var begin = time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)

func newServer() *server {
	s := &server{now: begin}
	s.Tick(s.now)
	return s
}

// source sends so many messages a second.
type source struct {
	rate int
	kind Kind
	next func() Flow
}

// run mixes the messages of the sources for some seconds.
func (s *server) run(seconds int, sources ...source) {
	const parts = 10
	for range seconds {
		for range parts {
			for _, from := range sources {
				bytes := int(from.next().Bytes)
				for range from.rate / parts {
					if sample, ok := s.Sample(from.kind, bytes); ok {
						s.Add(sample, from.next())
					}
				}
			}
		}
		s.now = s.now.Add(time.Second)
		s.Tick(s.now)
	}
}

func (s *server) summary(since time.Duration, order Order) *Summary {
	return Summarize([]*Report{s.Report(s.now, since)}, order, 5)
}

func request(host byte, port int, op, name string, bytes float64) Flow {
	address := netip.AddrFrom4([4]byte{10, 0, 0, host})
	return Flow{
		Client: Client{API: ZooKeeper, Address: address, Port: uint16(port)},
		Op:     op,
		Target: Target{Name: name},
		Amount: Amount{Requests: 1, Bytes: bytes},
	}
}

// crowd is the ordinary load: 200 clients that read 50 nodes.
var crowd = source{2000, ZnodeReads, func() Flow {
	n := rand.IntN(200)
	return request(byte(100+n%20), 1000+n, "getData", fmt.Sprint("/config/n", rand.IntN(50)), 100)
}}

func wantRow(t *testing.T, rows []Row, client, path string, got func(Row) float64, want float64) {
	t.Helper()
	if len(rows) == 0 {
		t.Fatalf("no rows, want %s with %s", client, path)
	}
	if r := rows[0]; r.Client != client || r.Path != path || math.Abs(got(r)/want-1) > 0.25 {
		t.Errorf("the first row is %+v, want %s with %s and the rate %v", r, client, path, want)
	}
}

func requests(r Row) float64 { return r.Requests }

func TestFloodIsNamed(t *testing.T) {
	for _, c := range []struct {
		name, client, path string
		next               func() Flow
	}{
		{"one path", "10.0.0.1:7", "/app/hot", func() Flow {
			return request(1, 7, "getData", "/app/hot", 50)
		}},
		{"random paths", "10.0.0.1:7", "/app/jobs/*", func() Flow {
			return request(1, 7, "exists", fmt.Sprintf("/app/jobs/%x/state", rand.Uint64()), 50)
		}},
		{"numbered keys", "10.0.0.1:7", "user*", func() Flow {
			return request(1, 7, "Put", fmt.Sprint("user", rand.Uint32()), 50)
		}},
		{"new connections", "10.0.0.1", "/q/item-*", func() Flow {
			return request(1, rand.IntN(1<<16), "delete", fmt.Sprint("/q/item-", rand.Uint32()), 50)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newServer()
			s.run(5, crowd)
			s.run(3, crowd, source{50_000, ZnodeReads, c.next})
			sum := s.summary(0, ByLoad)
			wantRow(t, sum.Addresses, "10.0.0.1", c.path, requests, 50_000)
			if strings.Contains(c.client, ":") {
				wantRow(t, sum.Clients, c.client, c.path, requests, 50_000)
			}
			targets := sum.Paths
			if strings.HasSuffix(c.path, "*") {
				targets = sum.Prefixes
			}
			wantRow(t, targets, c.client, c.path, requests, 50_000)
		})
	}
}

func TestEachMeasureHasItsOwnWinner(t *testing.T) {
	s := newServer()
	s.run(12, crowd,
		source{100_000, ZnodeReads, func() Flow { return request(1, 1, "exists", "/r", 20) }},
		source{20, ZnodeWrites, func() Flow { return request(2, 2, "setData", "/w", 1e6) }},
		source{3000, Events, func() Flow {
			f := request(3, 3, WatchEvent, "/e", 40)
			f.Requests, f.Events, f.Identity = 0, 1, "digest:alice"
			return f
		}})
	for _, since := range []time.Duration{0, History} {
		wantRow(t, s.summary(since, ByRequests).Clients, "10.0.0.1:1", "/r", requests, 100_000)
		wantRow(t, s.summary(since, ByBytes).Paths, "10.0.0.2:2", "/w",
			func(r Row) float64 { return r.Bytes }, 20e6)
		wantRow(t, s.summary(since, ByEvents).Identities, "10.0.0.3:3", "/e",
			func(r Row) float64 { return r.Events }, 3000)
	}
}

func TestFloodIsRemembered(t *testing.T) {
	flood := source{20_000, ZnodeWrites, func() Flow {
		return request(1, 7, "create", fmt.Sprint("/q/", rand.Uint32()), 50)
	}}
	light := source{10, ZnodeWrites, func() Flow { return request(2, 8, "setData", "/a", 10) }}
	s := newServer()
	s.run(10, light)
	s.run(11, light, flood)
	if r := s.summary(History, ByLoad).Clients[0]; !r.Until.IsZero() {
		t.Errorf("the flood lasts, but its row ends at %v", r.Until)
	}
	s.run(60, light)
	wantRow(t, s.summary(0, ByLoad).Clients, "10.0.0.2:8", "/a", requests, 10)
	wantRow(t, s.summary(30*time.Second, ByLoad).Clients, "10.0.0.2:8", "/a", requests, 10)
	rows := s.summary(History, ByLoad).Clients
	wantRow(t, rows, "10.0.0.1:7", "/q/*", requests, 20_000)
	from, until := rows[0].From.Sub(begin), rows[0].Until.Sub(begin)
	if from != 10*time.Second || until != 20*time.Second {
		t.Errorf("the flood is from %v until %v, want from 10s until 20s", from, until)
	}
	s.run(int((History + Period).Seconds()))
	rows = s.summary(time.Hour, ByLoad).Clients
	assert.Empty(t, rows, "after the time of the history")
	assert.Empty(t, s.past, "after the time of the history")
}

func TestServersAddUp(t *testing.T) {
	var reports []*Report
	for _, id := range []string{"1", "2"} {
		s := newServer()
		s.run(10, source{50, EtcdCalls, func() Flow { return request(1, 7, "Put", "\xff", 9) }})
		text, _ := json.Marshal(s.Report(s.now, History))
		r := &Report{}
		require.NoError(t, json.Unmarshal(text, r))
		r.Server, reports = id, append(reports, r)
	}
	sum := Summarize(reports, ByLoad, 5)
	r := sum.Paths[0]
	assert.Equal(t, `\xff`, r.Path)
	assert.EqualValues(t, 100, r.Requests)
	assert.Len(t, r.Servers, 2)
}

func TestNumberedMessagesWithAPattern(t *testing.T) {
	s := newServer()
	for n := range uint64(4 * 64_000) {
		if sample, ok := s.SampleNth(ZnodeReads, 10, n); ok {
			s.Add(sample, request(1, 7, "getData", fmt.Sprint("/", min(1, n%4)), 10))
		}
		if (n+1)%64_000 == 0 {
			s.run(1)
		}
	}
	wantRow(t, s.summary(0, ByLoad).Paths[1:], "10.0.0.1:7", "/0", requests, 16_000)
}

func TestOneSampleIsNoRate(t *testing.T) {
	s := newServer()
	s.Add(Sample{ZnodeReads, 1, 1000}, request(1, 7, "getData", "/a", 10))
	assert.Empty(t, s.summary(History, ByLoad).Clients)
}

func TestMemoryIsBounded(t *testing.T) {
	s, long := newServer(), strings.Repeat("é", 1000)
	s.run(6, source{1_000_000, ZnodeReads, func() Flow {
		f := request(byte(rand.Int()), rand.Int(), "exists", fmt.Sprint("/", rand.Int(), long), 9)
		f.Identity = long
		return f
	}})
	for _, second := range s.period {
		if len(second.flows) > 2*samplesPerSecond {
			t.Errorf("%d samples in a second, want at most %d",
				len(second.flows), 2*samplesPerSecond)
		}
	}
	flows := s.past[0].Flows
	f := flows[0]
	if len(flows) > flowsPerPeriod+1 || len(f.Name) > maxName || len(f.Identity) > maxIdentity {
		t.Errorf("%d flows such as %+v, want at most %d, with short names",
			len(flows), f, flowsPerPeriod+1)
	}
	if n := testing.AllocsPerRun(100, func() { s.Sample(ZnodeReads, 9) }); n > 0 {
		t.Errorf("Sample allocates %v times, want none", n)
	}
	sudden := newServer()
	sudden.run(1, source{1_000_000, ZnodeReads, crowd.next})
	if n := len(sudden.seconds[0].flows); n > 5*samplesPerSecond {
		t.Errorf("%d samples in the first second of a flood", n)
	}
}

func TestRestrict(t *testing.T) {
	s := newServer()
	s.run(6, crowd, source{10, EtcdCalls, func() Flow {
		f := request(1, 7, "Put", "secret", 9)
		f.API = Etcd
		return f
	}})
	r := s.Report(s.now, History)
	r.Restrict(nil, errors.New("no root"))
	text, _ := json.Marshal(r)
	assert.NotContains(t, string(text), "secret")
	assert.NotContains(t, string(text), `"10.0.0.1"`)
	assert.Contains(t, string(text), "no root")
	assert.Contains(t, string(text), "/config")
	text, _ = json.Marshal(s.Report(s.now, History))
	assert.Contains(t, string(text), "secret", "Restrict has changed the recorder")
}

func BenchmarkSample(b *testing.B) {
	var r Recorder
	r.strides[ZnodeReads].Store(1000)
	for b.Loop() {
		r.Sample(ZnodeReads, 100)
	}
}

// BenchmarkEverySample measures the worst case: a load so low that each request is recorded.
func BenchmarkEverySample(b *testing.B) {
	s, flows := newServer(), make([]Flow, exactPerSecond)
	for i := range flows {
		flows[i] = crowd.next()
	}
	for i := 0; b.Loop(); i++ {
		if sample, ok := s.Sample(ZnodeReads, 100); ok {
			s.Add(sample, flows[i%len(flows)])
		}
		if i%len(flows) == 0 {
			s.run(1)
		}
	}
}

// BenchmarkSummarize measures the whole history of three busy servers.
func BenchmarkSummarize(b *testing.B) {
	s := newServer()
	s.run(int(History.Seconds()), source{300, ZnodeReads, func() Flow {
		name := fmt.Sprintf("/registry/pods/ns-%d/web-%x", rand.IntN(20), rand.Uint32())
		return request(byte(rand.IntN(50)), rand.IntN(9), "getData", name, 100)
	}})
	r := s.Report(s.now, History)
	b.ReportAllocs()
	for b.Loop() {
		Summarize([]*Report{r, r, r}, ByLoad, 8)
	}
}
