package discovery

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/url"
)

// The types in this file are answers in Consul's form. There are no nodes in the tree, so each
// address counts as a node. TaggedAddresses are absent.

// catalogEntry is an element of /v1/catalog/service.
type catalogEntry struct {
	ID             string
	Node           string
	Address        string
	Datacenter     string
	NodeMeta       map[string]string
	ServiceID      string
	ServiceName    string
	ServiceAddress string
	ServicePort    int
	ServiceTags    []string
	ServiceMeta    map[string]string
	ServiceWeights weights
}

type weights struct{ Passing, Warning int }

// healthEntry is an element of /v1/health/service.
type healthEntry struct {
	Node    node
	Service service
	Checks  []check
}

type node struct {
	ID         string
	Node       string
	Address    string
	Datacenter string
	Meta       map[string]string
}

type service struct {
	ID      string
	Service string
	Tags    []string
	Address string
	Port    int
	Meta    map[string]string
	Weights weights
}

type check struct {
	Node        string
	CheckID     string
	Name        string
	Status      string
	Notes       string
	Output      string
	ServiceID   string
	ServiceName string
	ServiceTags []string
	Type        string
}

// States of checks.
const (
	passing  = "passing"
	critical = "critical"
)

// registration returns the only check of an instance. Nothing connects to the instance.
func (i *Instance) registration(name string) check {
	c := check{
		Node:        i.Address,
		CheckID:     "registration:" + i.ID,
		Name:        "registration",
		Status:      passing,
		ServiceID:   i.ID,
		ServiceName: name,
		ServiceTags: tagsOf(i),
		Type:        "registration",
		Output:      "The registration exists. The instance itself was not checked.",
	}
	if i.Disabled {
		c.Status, c.Output = critical, "The instance is disabled in its registration."
	}
	return c
}

// tagsOf returns the tags for JSON, which must have no null in place of an array.
func tagsOf(i *Instance) []string { return append([]string{}, i.Tags...) }

func (h *handler) catalogEntry(name string, i *Instance) catalogEntry {
	return catalogEntry{
		Node:           i.Address,
		Address:        i.Address,
		Datacenter:     h.o.Datacenter,
		NodeMeta:       map[string]string{},
		ServiceID:      i.ID,
		ServiceName:    name,
		ServiceAddress: i.Address,
		ServicePort:    i.Port,
		ServiceTags:    tagsOf(i),
		ServiceMeta:    i.Meta,
		ServiceWeights: weights{i.Weight, 1},
	}
}

func (h *handler) healthEntry(name string, i *Instance) healthEntry {
	return healthEntry{
		Node: node{
			Node:       i.Address,
			Address:    i.Address,
			Datacenter: h.o.Datacenter,
			Meta:       map[string]string{},
		},
		Service: service{
			ID:      i.ID,
			Service: name,
			Tags:    tagsOf(i),
			Address: i.Address,
			Port:    i.Port,
			Meta:    i.Meta,
			Weights: weights{i.Weight, 1},
		},
		Checks: []check{i.registration(name)},
	}
}

// describe returns the answer for each instance that a query selects.
func describe[T any](s *Service, q *query, one func(string, *Instance) T) []T {
	list := []T{}
	for _, i := range s.withTags(q.tags) {
		if !q.passing || !i.Disabled {
			list = append(list, one(s.Name, i))
		}
	}
	return list
}

func (h *handler) agentSelf(w http.ResponseWriter, r *http.Request) {
	type member struct{ Name, Addr string }
	type config struct{ Datacenter, NodeName string }
	host := (&url.URL{Host: r.Host}).Hostname()
	h.writeStatic(w, r, struct {
		Config config
		Member member
	}{config{h.o.Datacenter, h.o.NodeName}, member{h.o.NodeName, host}})
}

func (h *handler) statusLeader(w http.ResponseWriter, r *http.Request) {
	leader, _ := h.c.source.Leader()
	h.writeStatic(w, r, leader)
}

func (h *handler) datacenters(w http.ResponseWriter, r *http.Request) {
	h.writeStatic(w, r, []string{h.o.Datacenter})
}

func (h *handler) catalogServices(w http.ResponseWriter, r *http.Request) {
	h.poll(w, r, anyService, func(q *query) answer {
		names, index := h.c.list()
		encode := func() []byte { return q.encode(names.tags) }
		return answer{index, names.bodyCache.get(q.key("names"), encode)}
	})
}

func (h *handler) catalogService(w http.ResponseWriter, r *http.Request) {
	h.pollService(w, r, "catalog", func(s *Service, q *query) any {
		return describe(s, q, h.catalogEntry)
	})
}

func (h *handler) healthService(w http.ResponseWriter, r *http.Request) {
	h.pollService(w, r, "health", func(s *Service, q *query) any {
		return describe(s, q, h.healthEntry)
	})
}

func (h *handler) healthChecks(w http.ResponseWriter, r *http.Request) {
	h.pollService(w, r, "checks", func(s *Service, q *query) any {
		return describe(s, q, func(name string, i *Instance) check { return i.registration(name) })
	})
}

// healthState answers with the checks of all services that are in a state.
func (h *handler) healthState(w http.ResponseWriter, r *http.Request) {
	state := r.PathValue("state")
	switch state {
	case "any", passing, "warning", critical:
	default:
		http.Error(w, "expected the state any, passing, warning or critical", http.StatusBadRequest)
		return
	}
	h.poll(w, r, anyService, func(q *query) answer {
		names, index := h.c.list()
		return answer{index, names.bodyCache.get(q.key("state "+state), func() []byte {
			checks := []check{}
			services, _ := h.c.all()
			for _, s := range services {
				for _, i := range s.Instances {
					if c := i.registration(s.Name); state == "any" || state == c.Status {
						checks = append(checks, c)
					}
				}
			}
			return q.encode(checks)
		})}
	})
}

// pollService answers with what describe returns for the service in the path.
func (h *handler) pollService(
	w http.ResponseWriter, r *http.Request, kind string, describe func(*Service, *query) any,
) {
	name := r.PathValue("name")
	h.poll(w, r, name, func(q *query) answer {
		s, index := h.c.service(name)
		encode := func() []byte { return q.encode(describe(s, q)) }
		return answer{index, s.bodyCache.get(q.key(kind), encode)}
	})
}

// encode returns v as JSON.
func (q *query) encode(v any) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	if q.pretty {
		e.SetIndent("", "    ")
	}
	if err := e.Encode(v); err != nil {
		panic("discovery: encode a response: " + err.Error()) // the types above can be encoded
	}
	return b.Bytes()
}
