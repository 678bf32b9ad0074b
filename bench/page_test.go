package main

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestNumber(t *testing.T) {
	for v, want := range map[float64]string{0.25: "0.25", 18.84: "18.8", 345.6: "346", 1234567: "1,230,000", math.NaN(): "–", math.Inf(1): "–"} {
		assert.Equal(t, want, number(v), "%v", v)
	}
}

func TestTableTakesApachesBetterSetUp(t *testing.T) {
	r := newResults()
	get := func(ops int64, cpu time.Duration) *Result {
		return &Result{Ops: ops, Elapsed: time.Second, ServerCPU: cpu}
	}
	r.addLoad("zebu", "get", get(1000, time.Millisecond))
	r.addLoad("apache", "get", get(100, time.Millisecond))
	r.addLoad("netty", "get", get(200, 4*time.Millisecond))
	var table strings.Builder
	apacheTable(oneServerRows)(&table, r)
	assert.Contains(t, table.String(), "| get (/s) | 1,000 | 200 | 5 |\n")
	assert.Contains(t, table.String(), "| get, CPU (µs) | 1 | 10 | 0.1 |\n")
}

func TestReplaceSection(t *testing.T) {
	const page = "# Page\n\n## A\n\nold\n\n### Part\n\nold\n\n## A b\n\nlast\n"
	for _, c := range []struct{ page, section, want string }{
		{"", "## A\n\nnew\n", "## A\n\nnew\n"},
		{page, "## A\n\nnew\n", "# Page\n\n## A\n\nnew\n\n## A b\n\nlast\n"},
		{page, "## A b\n\nnew\n", strings.Replace(page, "last", "new", 1)},
		{page, "## C\n\nnew\n", page + "\n## C\n\nnew\n"},
	} {
		if got := replaceSection(c.page, c.section); got != c.want {
			t.Errorf("%q in %q gives %q, want %q", c.section, c.page, got, c.want)
		}
	}
}
