package live

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/lab"
)

func serve(t *testing.T) *httptest.Server {
	t.Helper()
	h, err := Handler()
	require.NoError(t, err)
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return s
}

// post sends a request and returns the status. It decodes the answer.
func post(t *testing.T, url string, body any, into any) int {
	t.Helper()
	raw, err := json.Marshal(body)
	require.NoError(t, err)
	r, err := http.Post(url, "application/json", bytes.NewReader(raw))
	require.NoError(t, err)
	defer r.Body.Close()
	answer, err := io.ReadAll(r.Body)
	require.NoError(t, err)
	if err := json.Unmarshal(answer, into); err != nil {
		t.Fatalf("%s: %v in %.200q", url, err, answer)
	}
	return r.StatusCode
}

// TestAPI uses the API of the page. The leaders crash, others are elected, and a write succeeds.
func TestAPI(t *testing.T) {
	s := serve(t)
	var n update
	if code := post(t, s.URL+"/api/begin", options{Servers: 5, Seed: 3, Protocols: []string{lab.ZAB, lab.Raft}}, &n); code != http.StatusOK {
		t.Fatalf("begin: status %d, want 200", code)
	}
	id, since, events := n.ID, []int{0, 0}, [2]int{}
	do := func(o userAction) {
		t.Helper()
		n = update{}
		if code := post(t, s.URL+"/api/do", request{ID: id, Since: since, userAction: o}, &n); code != http.StatusOK {
			t.Fatalf("%+v: status %d, want 200", o, code)
		}
		for i, r := range n.Runs {
			since[i] = r.Next
			events[i] += len(r.Events)
		}
	}
	do(userAction{Do: "write"})
	do(userAction{Do: "run", For: 20 * lab.Millisecond})
	for _, r := range n.Runs {
		if len(r.Commands) != 1 || !r.Commands[0].OK {
			t.Errorf("%s: a write to a healthy ensemble is %+v, want one that succeeds",
				r.Protocol, r.Commands)
		}
	}
	do(userAction{Do: "crash"})
	do(userAction{Do: "run", For: 4 * lab.Second})
	do(userAction{Do: "write"})
	do(userAction{Do: "run", For: 50 * lab.Millisecond})
	for _, r := range n.Runs {
		down := 0
		for _, st := range r.States {
			if !st.Up {
				down++
			}
		}
		if down != 1 || len(r.Commands) != 2 || !r.Commands[1].OK {
			t.Errorf("%s: %d servers are down, commands %+v; "+
				"want 1, and the second of 2 to succeed", r.Protocol, down, r.Commands)
		}
		assert.Empty(t, r.Problems, r.Protocol)
	}
	before := n.Now
	do(userAction{Do: "event"})
	if n.Now <= before || len(n.Runs[0].Events)+len(n.Runs[1].Events) == 0 {
		t.Errorf("the next event after %d is at %d", before, n.Now)
	}
	for i, r := range n.Runs {
		if events[i] != r.Next {
			t.Errorf("%s: got %d events of %d", r.Protocol, events[i], r.Next)
		}
	}
}

// TestBadRequests sends requests that the page never sends.
func TestBadRequests(t *testing.T) {
	s := serve(t)
	var e struct{ Error string }
	for _, o := range []options{{}, {Servers: 99, Protocols: []string{lab.ZAB}}, {Servers: 3, Protocols: []string{"chain"}}, {Scenario: "none", Protocols: []string{lab.ZAB}}} {
		code := post(t, s.URL+"/api/begin", o, &e)
		assert.Equal(t, http.StatusBadRequest, code, "%+v", o)
		assert.NotEmpty(t, e.Error, "%+v", o)
	}
	var n update
	post(t, s.URL+"/api/begin", options{Servers: 3, Protocols: []string{lab.ZAB}}, &n)
	for _, o := range []userAction{{Do: "dance"}, {Do: "crash", Server: 7}, {Do: "cut", Server: 1, To: 1}, {Do: "run", For: -1}, {Do: "run", For: 1 << 60}, {Do: "disk", Server: 1, Factor: -2}} {
		code := post(t, s.URL+"/api/do", request{ID: n.ID, Since: []int{0}, userAction: o}, &e)
		assert.Equal(t, http.StatusBadRequest, code, "%+v", o)
		assert.NotEmpty(t, e.Error, "%+v", o)
	}
	if code := post(t, s.URL+"/api/do", request{ID: n.ID, Since: []int{-5, 1}}, &e); code != http.StatusBadRequest {
		t.Errorf("counts for another number of protocols: status %d", code)
	}
	if code := post(t, s.URL+"/api/do", request{ID: "?", Since: []int{0}}, &e); code != http.StatusNotFound {
		t.Errorf("an unknown simulation: status %d", code)
	}
	if code := post(t, s.URL+"/api/begin", strings.Repeat("x", 2*maxBody), &e); code != http.StatusBadRequest {
		t.Errorf("a long request: status %d, want 400", code)
	}
	r, err := http.NewRequest(http.MethodPost, s.URL+"/api/begin", strings.NewReader("{}"))
	require.NoError(t, err)
	r.Header.Set("Origin", "http://elsewhere.invalid")
	answer, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	answer.Body.Close()
	if answer.StatusCode != http.StatusForbidden {
		t.Errorf("a page of another origin: status %d", answer.StatusCode)
	}
}

// TestOldestSimulationIsDeleted starts more simulations than are kept.
func TestOldestSimulationIsDeleted(t *testing.T) {
	s := serve(t)
	var firstID string
	for i := range maxSimulations + 1 {
		var n update
		post(t, s.URL+"/api/begin", options{Servers: 3, Protocols: []string{lab.ZAB}}, &n)
		if i == 0 {
			firstID = n.ID
		}
	}
	var e struct{ Error string }
	if code := post(t, s.URL+"/api/do", request{ID: firstID, Since: []int{0}}, &e); code != http.StatusNotFound {
		t.Errorf("the oldest simulation: status %d", code)
	}
}

// TestNoLeader crashes the leader when only ZAB has a new one.
func TestNoLeader(t *testing.T) {
	sim, err := newSimulation(options{
		Servers:   5,
		Seed:      1,
		Protocols: []string{lab.ZAB, lab.Raft},
		Actions:   []userAction{{Do: "crash"}, {Do: "run", For: 100 * lab.Millisecond}, {Do: "crash"}},
	})
	require.NoError(t, err)
	want := fmt.Sprintf("ZAB's leader S%d crashed; Raft's leader S%d crashed.", sim.oldLeaders[0], sim.oldLeaders[1])
	assert.Equal(t, want, sim.notes[0].Text)
	assert.Regexp(t, `^There is no leader in Raft\.`, sim.notes[1].Text)
	assert.NotZero(t, leader(sim.sessions[0]), "only ZAB has lost a second leader")
}

func TestReplayIsChecked(t *testing.T) {
	for _, actions := range [][]userAction{make([]userAction, maxActions+1), {{Do: "dance"}}, {{Do: "crash", Protocols: []int{1}}}} {
		if _, err := newSimulation(options{Servers: 3, Protocols: []string{lab.ZAB}, Actions: actions}); err == nil {
			t.Errorf("%d actions that begin with %+v are accepted", len(actions), actions[0])
		}
	}
}

// TestEndIsReported sends a write after the end of a scenario, in a replay and in a request.
func TestEndIsReported(t *testing.T) {
	s := serve(t)
	write := userAction{Do: "write"}
	o := options{
		Scenario:  "steady",
		Protocols: []string{lab.ZAB},
		Actions:   []userAction{{Do: "run", For: 2 * lab.Second}},
	}
	var before, after, replayed update
	post(t, s.URL+"/api/begin", o, &before)
	post(t, s.URL+"/api/do", request{ID: before.ID, Since: []int{0}, userAction: write}, &after)
	o.Actions = append(o.Actions, write)
	post(t, s.URL+"/api/begin", o, &replayed)
	assert.Equal(t, lab.Second, before.Now)
	for _, u := range []update{after, replayed} {
		assert.Equal(t, []lab.Mark{{At: lab.Second, Text: "The scenario has ended, so nothing was done."}}, u.Notes)
	}
	post(t, s.URL+"/api/do", request{ID: before.ID, Since: []int{0}, userAction: userAction{Do: "event"}}, &after)
	assert.Equal(t, lab.Second, after.Now)
}

func TestOwnScenarioIsLimited(t *testing.T) {
	o := options{Text: strings.Repeat("\n", maxText+1), Protocols: []string{lab.Raft, lab.PBFT}}
	_, err := newSimulation(o)
	require.ErrorContains(t, err, "at most 16 KiB")
	o.Text, o.Actions = "cold\nreaders 1000 local every 1ms", []userAction{{Do: "end"}}
	sim, err := newSimulation(o)
	require.NoError(t, err)
	assert.True(t, sim.over)
	assert.InDelta(t, 20e3, float64(sim.sessions[1].Now()), 2e3, "the sessions stop together")
}
