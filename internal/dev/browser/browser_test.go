package browser

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"zebu/internal/dev/level"
	"zebu/internal/dev/wait"
)

// TestPage uses the mouse and the keyboard, and checks that the problems of a page are reported.
func TestPage(t *testing.T) {
	level.NeedAll(t)
	b := ForTest(t)
	const page = `<!doctype html><title>t</title><button onclick="n=1">press</button>
		<script>let n = 0, k = ""; onkeydown = e => { k += e.key; };</script>`
	p, err := b.Open("data:text/html,"+url.PathEscape(page), 640, 480)
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Click("button"); err != nil {
		t.Fatal(err)
	}
	if err := p.Key("ArrowRight"); err != nil {
		t.Fatal(err)
	}
	if err := p.Await(`n === 1 && k === "ArrowRight"`, 60); err != nil {
		t.Error(err)
	}
	if problems := p.Problems(); len(problems) > 0 {
		t.Errorf("a correct page has problems: %q", problems)
	}
	// A request with a host name counts as a request to another host.
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	named := strings.Replace(server.URL, "127.0.0.1", "localhost", 1)
	for _, c := range []struct{ script, want string }{
		{`setTimeout(() => { throw new Error("thrown"); })`, "thrown"},
		{`console.error("logged")`, "logged"},
		{`fetch("` + named + `").catch(() => 0); 0`, "network: " + named},
	} {
		if err := p.Eval(c.script, nil); err != nil {
			t.Fatal(err)
		}
		wait.Until(t, "the problem "+c.want, func() bool {
			return strings.Contains(strings.Join(p.Problems(), " "), c.want)
		})
	}
}
