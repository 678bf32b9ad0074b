package discovery

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// testHandler answers HTTP requests from a testTree until the test ends. It uses no sockets, so
// that synctest can tell when a request waits.
type testHandler struct {
	t    *testing.T
	h    *handler
	stop func() // ends the calls that wait
}

func newTestHandler(t *testing.T, f *testTree) *testHandler {
	t.Helper()
	c, u := f.catalog(allPlaces...)
	ctx, cancel := context.WithCancel(t.Context())
	var updates sync.WaitGroup
	updates.Go(func() { u.run(ctx) })
	stopping := make(chan struct{})
	h := &handler{c: c, o: &Options{Datacenter: "dc1", NodeName: "zk1"}, stopping: stopping}
	s := &testHandler{t, h, sync.OnceFunc(func() { close(stopping) })}
	t.Cleanup(func() {
		s.stop()
		cancel()
		updates.Wait()
	})
	return s
}

func (h *testHandler) do(method, path string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	h.h.mux().ServeHTTP(w, httptest.NewRequest(method, path, nil))
	return w
}

// get returns the status, the index and the body of an answer.
func (h *testHandler) get(path string) (code int, index int, body string) {
	w := h.do(http.MethodGet, path)
	index, _ = strconv.Atoi(w.Header().Get("X-Consul-Index"))
	return w.Code, index, strings.TrimSpace(w.Body.String())
}

func TestHTTP(t *testing.T) {
	f := newTestTree(t)
	f.create("/services/web/a", curator("192.0.2.10", "80", `,"payload":{"metadata":{"blue":""}}`))
	f.create("/services/web/b", curator("2001:db8::1", "80", `,"enabled":false`))
	f.create("/services/empty", "")
	s := newTestHandler(t, f)
	const nodeA = `"Node":"192.0.2.10","Address":"192.0.2.10","Datacenter":"dc1"`
	const entryA = `{"ID":"",` + nodeA + `,"NodeMeta":{},"ServiceID":"i","ServiceName":"web","ServiceAddress":"192.0.2.10","ServicePort":80,"ServiceTags":["blue"],"ServiceMeta":{"blue":""},"ServiceWeights":{"Passing":100,"Warning":1}}`
	const checkA = `{"Node":"192.0.2.10","CheckID":"registration:i","Name":"registration","Status":"passing","Notes":"","Output":"The registration exists. The instance itself was not checked.","ServiceID":"i","ServiceName":"web","ServiceTags":["blue"],"Type":"registration"}`
	const healthA = `{"Node":{"ID":"",` + nodeA + `,"Meta":{}},"Service":{"ID":"i","Service":"web","Tags":["blue"],"Address":"192.0.2.10","Port":80,"Meta":{"blue":""},"Weights":{"Passing":100,"Warning":1}},"Checks":[` + checkA + `]}`
	for path, want := range map[string]string{
		"/v1/status/leader":                            `"127.0.0.1:2888"`,
		"/v1/catalog/datacenters":                      `["dc1"]`,
		"/v1/catalog/datacenters?pretty":               "[\n    \"dc1\"\n]",
		"/v1/catalog/services":                         `{"web":["blue"]}`,
		"/v1/catalog/service/web?tag=blue":             "[" + entryA + "]",
		"/v1/catalog/service/web?tag=blue&tag=green":   "[]",
		"/v1/catalog/service/none":                     "[]",
		"/v1/health/service/web?passing":               "[" + healthA + "]",
		"/v1/health/service/web?passing=1&dc=dc1":      "[" + healthA + "]",
		"/v1/health/service/web?passing&near=_agent":   "[" + healthA + "]",
		"/v1/health/service/none?passing=true&index=0": "[]",
		"/v1/health/checks/web?tag=blue":               "[" + checkA + "]",
		"/v1/health/state/passing":                     "[" + checkA + "]",
		"/v1/health/state/warning":                     "[]",
		"/prometheus/targets?service=web":              `[{"targets":["192.0.2.10:80"],"labels":{"__meta_zebu_metadata_blue":"","__meta_zebu_service":"web","__meta_zebu_service_id":"i","__meta_zebu_tags":",blue,"}}]`,
		"/prometheus/targets?service=none":             "[]",
	} {
		if code, index, got := s.get(path); code != 200 || index < 1 || got != want {
			t.Errorf("%s: %d, index %d, %s\ninstead of %s", path, code, index, got, want)
		}
	}
	_, _, one := s.get("/prometheus/targets?service=web")
	_, _, twice := s.get("/prometheus/targets?service=web&service=web")
	assert.Equal(t, one, twice, "a service that is named twice")
	_, _, all := s.get("/prometheus/targets")
	assert.Equal(t, one, all, "all targets")
	_, _, all = s.get("/v1/health/service/web")
	assert.Equal(t, 2, strings.Count(all, "registration:"), "with the disabled instance")
	assert.Contains(t, all, critical, "with the disabled instance")
	var self struct{ Config, Member map[string]string }
	_, _, text := s.get("/v1/agent/self")
	require.NoError(t, json.Unmarshal([]byte(text), &self))
	assert.Equal(t, "dc1", self.Config["Datacenter"])
	assert.Equal(t, "zk1", self.Member["Name"])
}

func TestHTTPErrors(t *testing.T) {
	s := newTestHandler(t, newTestTree(t))
	for path, want := range map[string]int{
		"/v1/catalog/service/web?filter=x":         400,
		"/v1/catalog/service/web?node-meta=a:b":    400,
		"/v1/catalog/service/web?dc=dc2":           400,
		"/v1/catalog/service/web?index=x":          400,
		"/v1/catalog/service/web?index=-1":         400,
		"/v1/catalog/service/web?wait=5":           400,
		"/v1/catalog/service/web?stale&consistent": 400,
		"/v1/catalog/service/web?a=%zz":            400,
		"/v1/health/state/strange":                 400,
		"/v1/kv/key":                               501,
		"/v1/session/create":                       501,
		"/v1/agent/services":                       501,
		"/v1/health/node/x":                        501,
		"/":                                        501,
		"/prometheus":                              501,
	} {
		if code, _, body := s.get(path); code != want || len(body) < 20 || strings.Contains(body, "\n") {
			t.Errorf("%s: %d instead of %d, %q", path, code, want, body)
		}
	}
	w := s.do(http.MethodPost, "/v1/catalog/services")
	assert.Equal(t, 501, w.Code, "a POST")
}

type reply struct {
	index int
	body  string
}

// poll asks in the background. It returns when the server waits for a change.
func (h *testHandler) poll(path string) <-chan reply {
	h.t.Helper()
	answered := make(chan reply, 1)
	go func() {
		_, index, body := h.get(path)
		answered <- reply{index, body}
	}()
	synctest.Wait()
	return answered
}

func TestLongPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newTestTree(t)
		f.create("/services/web/a", curator("192.0.2.10", "80"))
		f.create("/dubbo/x/providers", "")
		s := newTestHandler(t, f)
		// wait returns when a call waits for another answer than the current one.
		wait := func(path string) (at string, answered <-chan reply) {
			_, index, _ := s.get(path)
			at = path + "?index=" + strconv.Itoa(index)
			return at, s.poll(at)
		}
		const web = "/v1/catalog/service/web"
		at, answered := wait(web)
		_, missing := wait("/v1/catalog/service/new")
		_, names := wait("/v1/catalog/services")
		// None of these changes the answer, though the last two change its index.
		f.create("/services/other/a", "{")
		f.create("/dubbo/y/providers", "")
		f.set("/services/web/a", curator("192.0.2.10", "80"))
		f.create("/services/new/a", curator("192.0.2.10", "81"))
		r := <-missing
		assert.Equal(t, int(f.zxid), r.index)
		assert.Contains(t, r.body, `"ServicePort":81`)
		r = <-names
		assert.Equal(t, int(f.zxid), r.index)
		assert.Equal(t, `{"new":[],"web":[]}`, r.body)
		synctest.Wait()
		select {
		case r := <-answered:
			t.Fatalf("an answer without a change: %+v", r)
		default:
		}
		f.remove("/services/web/a")
		r = <-answered
		assert.Equal(t, int(f.zxid), r.index)
		assert.Equal(t, "[]", r.body)
		// A client that does not have the current index gets the answer at once.
		code, _, _ := s.get(at)
		assert.Equal(t, 200, code)
		_, index, _ := s.get(web)
		start := time.Now()
		if _, after, _ := s.get(web + "?wait=50ms&index=" + strconv.Itoa(index)); after != index || time.Since(start) < 50*time.Millisecond {
			t.Errorf("index %d instead of %d after %v", after, index, time.Since(start))
		}
	})
}

// A client can know a later state from another server. It must not get an older one.
func TestPollAheadOfThisServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newTestTree(t)
		f.create("/services/web/a", curator("192.0.2.10", "80"))
		s := newTestHandler(t, f)
		answered := s.poll("/v1/catalog/service/web?index=" + strconv.Itoa(int(f.zxid)+1))
		f.remove("/services/web/a")
		synctest.Wait()
		f.create("/services/web/b", curator("192.0.2.10", "81"))
		r := <-answered
		assert.Equal(t, int(f.zxid), r.index)
		assert.Contains(t, r.body, `"ServicePort":81`)
	})
}

// The index of the client can be that of a write which changes nothing in the catalog.
func TestPollAheadNoticesThatTheServerHasCaughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newTestTree(t)
		f.create("/services/web/a", curator("192.0.2.10", "80"))
		s := newTestHandler(t, f)
		answered := s.poll("/v1/catalog/service/web?stale&index=" + strconv.Itoa(int(f.zxid)+1))
		f.create("/other", "")
		time.Sleep(catchUpInterval)
		synctest.Wait()
		assert.Len(t, answered, 1)
	})
}

func TestConsistentQueryWaitsForTheQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newTestTree(t)
		s := newTestHandler(t, f)
		f.readIndex = func() error {
			f.create("/services/web/a", curator("192.0.2.10", "80"))
			return nil
		}
		_, _, body := s.get("/v1/catalog/services?consistent")
		assert.Equal(t, `{"web":[]}`, body)

		f.readIndex = func() error { return context.DeadlineExceeded }
		code, _, _ := s.get("/v1/catalog/services?consistent")
		assert.Equal(t, 500, code)
		s.expectLookups(200, "")
	})
}

func TestPollsEndWithTheServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestHandler(t, newTestTree(t))
		answered := s.poll("/v1/catalog/services?index=1")
		s.stop()
		r := <-answered
		assert.Equal(t, "{}", r.body)
		assert.Zero(t, len(s.h.c.notifiers), "notifiers are left")
	})
}

// lookups has a request for each route that reads the catalog.
var lookups = []string{
	"/v1/catalog/services", "/v1/catalog/service/web", "/v1/health/service/web",
	"/v1/health/checks/web", "/v1/health/state/any", "/prometheus/targets",
}

func (h *testHandler) expectLookups(want int, query string) {
	h.t.Helper()
	for _, path := range lookups {
		assert.Equal(h.t, want, h.do(http.MethodGet, path+query).Code, path+query)
	}
}

func TestWithoutLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newTestTree(t)
		f.setLeaderLost(time.Now())
		s := newTestHandler(t, f)
		time.Sleep(2999 * time.Millisecond)
		s.expectLookups(200, "")
		h := s.do(http.MethodGet, "/v1/catalog/services").Header()
		assert.Equal(t, "false", h.Get("X-Consul-KnownLeader"))
		assert.Equal(t, "2999", h.Get("X-Consul-LastContact"))

		time.Sleep(time.Millisecond)
		s.expectLookups(500, "")
		s.expectLookups(500, "?index=1")
		s.expectLookups(500, "?stale=false")
		s.expectLookups(200, "?stale")
		code, _, body := s.get("/v1/status/leader")
		assert.Equal(t, 200, code)
		assert.Equal(t, `""`, body)

		f.setLeaderLost(time.Time{})
		s.expectLookups(200, "")
	})
}

func TestLongPollWithoutLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newTestTree(t)
		f.create("/services", "")
		s := newTestHandler(t, f)
		_, index, _ := s.get("/v1/catalog/services")
		path := "/v1/catalog/services?index=" + strconv.Itoa(index)
		current, stale := s.poll(path), s.poll(path+"&stale")
		f.setLeaderLost(time.Now())
		time.Sleep(2 * time.Second)
		f.setLeaderLost(time.Time{})
		time.Sleep(time.Minute + time.Second)
		require.Empty(t, current, "an election has ended the query")

		lost := time.Now()
		f.setLeaderLost(lost)
		assert.Contains(t, (<-current).body, "No cluster leader")
		assert.Equal(t, maxLeaderAbsence, time.Since(lost))
		assert.Equal(t, "{}", (<-stale).body)
		assert.GreaterOrEqual(t, time.Since(lost), 3*time.Minute)
	})
}

func TestBeforeTheFirstSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newTestTree(t)
		f.unsynced = true
		f.setLeaderLost(time.Now())
		c, u := f.catalog(allPlaces...)
		o := &Options{Datacenter: "dc1"}
		s, z := &testHandler{t: t, h: &handler{c: c, o: o}}, &zone{c: c, o: o}
		expectNoAnswers := func() {
			t.Helper()
			s.expectLookups(500, "")
			s.expectLookups(500, "?stale")
			m := z.answer(new(dns.Msg).SetQuestion("web.service.consul.", dns.TypeA), 512)
			assert.Equal(t, dns.RcodeServerFailure, m.Rcode)
			assert.Empty(t, m.Ns, "a resolver would cache the failure as a missing name")
		}
		expectNoAnswers()

		f.create("/services/web/a", curator("192.0.2.10", "80"))
		f.unsynced, f.syncedAt = false, f.Changes()
		f.setLeaderLost(time.Time{})
		expectNoAnswers() // the catalog has not read the leader's tree yet
		u.update()
		s.expectLookups(200, "")

		f.setLeaderLost(time.Now().Add(-time.Hour))
		assert.Equal(t, "NOERROR, A 192.0.2.10", z.ask(t, "web.service.consul.", "A"))
	})
}
