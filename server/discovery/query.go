package discovery

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"zebu/proto"
)

// Limits for the parameter wait, as in Consul.
const (
	defaultWait = 5 * time.Minute
	maxWait     = 10 * time.Minute
)

// query has the parameters of an HTTP request.
type query struct {
	index      proto.Zxid // 0: answer at once
	wait       time.Duration
	tags       []string // an instance must have all of them
	passing    bool
	pretty     bool
	consistent bool
	stale      bool // answer also without a leader
}

// unsupported are the parameters that filter an answer in Consul, but not here. They are errors,
// because a client would not notice that an answer is unfiltered.
var unsupported = []string{"filter", "node-meta", "peer", "sg", "ns", "partition"}

// parseQuery reads the parameters of a request. Its error is for the client.
func parseQuery(r *http.Request, datacenter string) (*query, error) {
	v, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, fmt.Errorf("the parameters cannot be read: %w", err)
	}
	for _, name := range unsupported {
		if v.Get(name) != "" {
			return nil, fmt.Errorf("the parameter %s is not supported", name)
		}
	}
	if dc := v.Get("dc"); dc != "" && !strings.EqualFold(dc, datacenter) {
		return nil, fmt.Errorf("there is no datacenter %q: this one is %q", dc, datacenter)
	}
	q := &query{
		wait:       defaultWait,
		pretty:     isSet(v, "pretty"),
		consistent: isSet(v, "consistent"),
		stale:      isSet(v, "stale"),
		passing:    isSet(v, "passing"),
	}
	if q.consistent && q.stale {
		return nil, errors.New("consistent and stale are mutually exclusive")
	}
	for _, t := range v["tag"] {
		if t != "" {
			q.tags = append(q.tags, t)
		}
	}
	if text := v.Get("index"); text != "" {
		n, err := strconv.ParseUint(text, 10, 63)
		if err != nil {
			return nil, fmt.Errorf("index=%q: expected a number", text)
		}
		q.index = proto.Zxid(n)
	}
	if text := v.Get("wait"); text != "" {
		wait, err := time.ParseDuration(text)
		if err != nil || wait < 0 {
			return nil, fmt.Errorf("wait=%q: expected a duration such as 30s or 5m", text)
		}
		if wait > 0 {
			q.wait = min(wait, maxWait)
		}
	}
	return q, nil
}

// isSet reports whether a parameter is present and not false.
func isSet(v url.Values, name string) bool {
	if !v.Has(name) {
		return false
	}
	yes, err := strconv.ParseBool(v.Get(name))
	return err != nil || yes
}

// withJitter returns the time to wait with a random part, so that polls that began together do not
// end together.
func (q *query) withJitter() time.Duration { return q.wait + rand.N(q.wait/16+1) }

// key identifies the answer to the query among those of the same state.
func (q *query) key(kind string) string {
	tags := slices.Sorted(slices.Values(q.tags))
	return fmt.Sprintf("%s %t %t %q", kind, q.passing, q.pretty, tags)
}
