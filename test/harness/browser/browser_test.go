package browser

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/wait"
)

// TestPage uses the mouse and the keyboard, and checks that the problems of a page are reported.
func TestPage(t *testing.T) {
	level.NeedAll(t)
	b := ForTest(t)
	const page = `<!doctype html><title>t</title><button onclick="n=1">press</button>
		<script>let n = 0, k = ""; onkeydown = e => { k += e.key; };</script>`
	p, err := b.Open("data:text/html,"+url.PathEscape(page), 640, 480)
	require.NoError(t, err)
	require.NoError(t, p.Click("button"))
	require.NoError(t, p.Key("ArrowRight"))
	assert.NoError(t, p.Await(`n === 1 && k === "ArrowRight"`, 60))
	assert.Empty(t, p.Problems(), "a correct page has problems")
	// A request with a host name counts as a request to another host.
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	named := strings.Replace(server.URL, "127.0.0.1", "localhost", 1)
	for _, c := range []struct{ script, want string }{
		{`setTimeout(() => { throw new Error("thrown"); })`, "thrown"},
		{`console.error("logged")`, "logged"},
		{`fetch("` + named + `").catch(() => 0); 0`, "network: " + named},
	} {
		require.NoError(t, p.Eval(c.script, nil))
		wait.Until(t, "the problem "+c.want, func() bool {
			return strings.Contains(strings.Join(p.Problems(), " "), c.want)
		})
	}
}
