// Package live serves an interactive page for simulations of package lab. Users crash servers, cut
// links, write and read as clients, edit scenarios, and let time pass. All protocols get the same
// actions at the same time. The diagrams and figures are those of package report.
//
// [Handler] serves the page. It keeps a limited number of simulations, each with a [lab.Session]
// for every protocol, and deletes the oldest.
package live

import (
	"bytes"
	"crypto/rand"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"

	"zebu/lab"
	"zebu/lab/report"
)

//go:embed assets
var files embed.FS

// scripts are the page's own files in assets. Later files use earlier ones.
var scripts = []string{
	"link.js", "narration.js", "logs.js", "servers.js", "results.js", "editor.js", "tour.js",
	"live.js",
}

//go:embed assets/icon.svg
var icon []byte

const (
	maxSimulations = 8       // each protocol of one can need about 100 MB
	maxBody        = 1 << 20 // largest request in bytes
)

// Handler returns a handler for the page and its API. It has no authentication, so it should listen
// only on the loopback interface. It refuses requests from pages of other origins.
func Handler() (http.Handler, error) {
	page, err := files.ReadFile("assets/live.html")
	if err != nil {
		return nil, fmt.Errorf("read an embedded file: %w", err)
	}
	legend, err := report.Legend()
	if err != nil {
		return nil, err
	}
	page = bytes.Replace(page, []byte("<!-- legend -->"), []byte(legend), 1)
	var own []byte
	for _, name := range scripts {
		script, err := files.ReadFile("assets/" + name)
		if err != nil {
			return nil, fmt.Errorf("read an embedded file: %w", err)
		}
		own = append(own, script...)
	}
	ownCSS, err := files.ReadFile("assets/live.css")
	if err != nil {
		return nil, fmt.Errorf("read an embedded file: %w", err)
	}
	css, js, err := report.Assets()
	if err != nil {
		return nil, err
	}
	h := &handler{simulations: map[string]*simulation{}}
	mux := http.NewServeMux()
	mux.Handle("GET /{$}", static("text/html; charset=utf-8", page))
	mux.Handle("GET /live.css", static("text/css; charset=utf-8", append([]byte(css), ownCSS...)))
	mux.Handle("GET /live.js", static("text/javascript; charset=utf-8", append([]byte(js), own...)))
	mux.Handle("GET /icon.svg", static("image/svg+xml", icon))
	mux.HandleFunc("GET /api/scenarios", listScenarios)
	mux.HandleFunc("POST /api/begin", h.begin)
	mux.HandleFunc("POST /api/do", h.do)
	return http.NewCrossOriginProtection().Handler(mux), nil
}

func static(kind string, body []byte) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		header := w.Header()
		header.Set("Content-Type", kind)
		header.Set("Content-Security-Policy",
			"default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; "+
				"img-src 'self' data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'")
		header.Set("X-Content-Type-Options", "nosniff")
		header.Set("Cache-Control", "no-store")
		// The client may have closed the connection.
		_, _ = w.Write(body)
	})
}

type handler struct {
	mu          sync.Mutex
	simulations map[string]*simulation
	order       []string // ids, oldest first
}

// listScenarios lists the scenarios that a simulation can use.
func listScenarios(w http.ResponseWriter, _ *http.Request) {
	type named struct {
		Name  string `json:"name"`
		Title string `json:"title"`
	}
	var all []named
	for _, sc := range lab.Scenarios() {
		all = append(all, named{sc.Name, sc.Title})
	}
	writeJSON(w, all, nil)
}

// errNoSimulation means that a simulation does not exist, or has been deleted.
var errNoSimulation = errors.New("this simulation has ended: start another one")

func (h *handler) begin(w http.ResponseWriter, r *http.Request) {
	var o options
	if !readJSON(w, r, &o) {
		return
	}
	sim, err := newSimulation(o)
	if err != nil {
		writeError(w, http.StatusBadRequest, err)
		return
	}
	id := rand.Text()
	h.mu.Lock()
	h.simulations[id] = sim
	h.order = append(h.order, id)
	if len(h.order) > maxSimulations {
		delete(h.simulations, h.order[0])
		h.order = h.order[1:]
	}
	h.mu.Unlock()
	u, err := sim.update(make([]int, len(sim.sessions)))
	u.ID, u.Scenario = id, describe(sim.scenario)
	writeJSON(w, u, err)
}

// request is an action in a simulation.
type request struct {
	ID    string `json:"id"`
	Since []int  `json:"since"` // number of events of each protocol that the page has already
	userAction
}

func (h *handler) do(w http.ResponseWriter, r *http.Request) {
	var q request
	if !readJSON(w, r, &q) {
		return
	}
	h.mu.Lock()
	sim := h.simulations[q.ID]
	h.mu.Unlock()
	if sim == nil {
		writeError(w, http.StatusNotFound, errNoSimulation)
		return
	}
	sim.mu.Lock()
	defer sim.mu.Unlock()
	if err := sim.do(q.userAction); err != nil {
		writeError(w, http.StatusBadRequest, err)
		return
	}
	u, err := sim.update(q.Since)
	writeJSON(w, u, err)
}

// readJSON decodes the body of a request. If that fails, it answers with an error and returns
// false.
func readJSON(w http.ResponseWriter, r *http.Request, into any) bool {
	d := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBody))
	d.DisallowUnknownFields()
	if err := d.Decode(into); err != nil {
		writeError(w, http.StatusBadRequest, err)
		return false
	}
	return true
}

func writeJSON(w http.ResponseWriter, v any, err error) {
	if err != nil {
		writeError(w, http.StatusBadRequest, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	// The client may have closed the connection.
	_ = json.NewEncoder(w).Encode(v)
}

func writeError(w http.ResponseWriter, status int, err error) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(map[string]string{"error": err.Error()})
}
