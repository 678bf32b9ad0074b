package discovery

import (
	"net"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// target is an element of the answer that http_sd of Prometheus reads.
type target struct {
	Targets []string          `json:"targets"`
	Labels  map[string]string `json:"labels"`
}

var notInLabel = regexp.MustCompile(`[^a-zA-Z0-9_]`)

// newTarget returns an instance for Prometheus. Labels whose names begin with __meta_ are for
// relabelling.
func newTarget(name string, i *Instance) target {
	address := i.Address
	if i.Port != 0 {
		address = net.JoinHostPort(address, strconv.Itoa(i.Port))
	}
	labels := map[string]string{
		"__meta_zebu_service":    name,
		"__meta_zebu_service_id": i.ID,
		"__meta_zebu_tags":       "",
	}
	if len(i.Tags) > 0 {
		labels["__meta_zebu_tags"] = "," + strings.Join(i.Tags, ",") + ","
	}
	for k, v := range i.Meta {
		labels["__meta_zebu_metadata_"+notInLabel.ReplaceAllString(k, "_")] = v
	}
	return target{[]string{address}, labels}
}

// prometheusTargets answers with the enabled instances of the services in the parameters, or of all
// services.
func (h *handler) prometheusTargets(w http.ResponseWriter, r *http.Request) {
	if _, err := h.prepare(r.Context(), isSet(r.URL.Query(), "stale")); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	all, index := h.c.all()
	isEmpty := func(name string) bool { return name == "" }
	names := slices.DeleteFunc(r.URL.Query()["service"], isEmpty)
	var services []*Service
	if len(names) == 0 {
		services = all
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		s, _ := h.c.service(name)
		if !slices.Contains(services, s) {
			services = append(services, s)
		}
	}
	q := &query{passing: true}
	targets := []target{}
	for _, s := range services {
		targets = append(targets, describe(s, q, newTarget)...)
	}
	h.write(w, answer{index, q.encode(targets)})
}
