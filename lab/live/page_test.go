package live

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/browser"
	"zebu/test/harness/level"
)

// page is the live page in a browser.
type page struct {
	*browser.Page
	t *testing.T
}

// openPage opens a page in a window that is 800 pixels high. An error in it fails the test, but a
// refused request does not.
func openPage(t *testing.T, b *browser.Browser, url string, width int) page {
	p, err := b.Open(url, width, 800)
	require.NoError(t, err)
	t.Cleanup(func() {
		isRefusal := func(text string) bool { return strings.Contains(text, "status of 400") }
		if problems := slices.DeleteFunc(p.Problems(), isRefusal); len(problems) > 0 {
			t.Errorf("the page has problems:\n%s", strings.Join(problems, "\n"))
		}
	})
	return page{p, t}
}

// text returns the value of an expression when the page has finished its requests.
func (p page) text(expression string) (text string) {
	p.t.Helper()
	require.NoError(p.t, p.Await(`lab.live.idle`, 120))
	require.NoError(p.t, p.Eval("String("+expression+")", &text))
	return text
}

// expect checks that the value of an expression contains some texts, in this order.
func (p page) expect(expression string, texts ...string) {
	p.t.Helper()
	all := p.text(expression)
	rest, found := all, false
	for _, text := range texts {
		_, rest, found = strings.Cut(rest, text)
		require.True(p.t, found, "%q is missing in %s:\n%.3000s", text, expression, all)
	}
}

func (p page) click(selector string) {
	p.t.Helper()
	require.NoError(p.t, p.Await(`lab.live.idle`, 120))
	require.NoError(p.t, p.Click(selector))
}

const (
	narration = `document.getElementById("narration").innerText`
	status    = `document.getElementById("status").textContent`
	allEvents = `lab.live.diagram.traces.map((t) => t.events.map((e) => [e.at, e.kind, e.server]))`
)

func TestPage(t *testing.T) {
	level.NeedAll(t)
	b, url := browser.ForTest(t), serve(t).URL
	open := func(t *testing.T, fragment string) page {
		return openPage(t, b, url+"/"+fragment, 390)
	}
	t.Run("systems", func(t *testing.T) {
		p := open(t, "#servers=3&protocols=zookeeper,zebu,etcd&do=power,run:3000000")
		p.expect(`document.getElementById("setups").innerText`, "ZooKeeper: a model", "zebu: ", "etcd: ")
		p.expect(`lab.live.diagram.traces.map((t) => t.outages[0].unfinished)`, "true,false,false")
	})
	t.Run("actions, undo and link", func(t *testing.T) {
		p := open(t, "")
		p.expect(narration, "response to write 1")
		p.expect(`lab.live.diagram.traces.map((t) => t.colour(t.spans[1][0].epoch))`, "1,1")
		p.click(`#acts [data-act="crash"]`)
		p.expect(narration, "ZAB's leader S5 crashed; Raft's leader", "Synchronisation", "can commit")
		p.expect(`document.documentElement.scrollWidth <= 390`, "true")
		require.NoError(t, p.Key("w"))
		before, link := p.text(allEvents), p.text("location.hash")
		p.click(`[data-do="all"]`)
		p.click(`.links button`)
		p.expect(status, "ZAB's S1 cannot send to S2.")
		p.expect(`document.activeElement.getAttribute("aria-pressed")`, "true")
		p.click(`[data-do="undo"]`)
		assert.Equal(t, before, p.text(allEvents), "undo does not restore the run")
		assert.Equal(t, before, open(t, link).text(allEvents), "%s replays another run", link)
	})
	t.Run("scenario", func(t *testing.T) {
		p := open(t, "#scenario=byzantine-too-many&protocols=pbft&do=run:500000")
		p.expect(narration, "too few servers", "safety is violated")
	})
	t.Run("bad link", func(t *testing.T) {
		p := open(t, "#do=<b>")
		p.expect(status, "cannot be replayed", "<b>")
		p.expect(narration, "response to write 1")
		p.follow("#seed=-1")
		p.expect(status, "the seed cannot be negative")
		p.expect("location.hash", "#seed=-1")
	})
	laptop := open(t, "")
	require.NoError(t, laptop.Resize(1366, 650))
	for _, part := range []struct {
		name  string
		check func(page)
	}{
		{"narration", narrationFollows},
		{"outages", showsEveryOutage},
		{"only what happened", saysOnlyWhatHappened},
		{"end", endsAtItsEnd},
		{"editor", editsScenario},
		{"tour address", addressHoldsTourStep},
		{"settings", settingsLoseNothing},
		{"play", addressFollowsPlay},
		{"low window", fitsLowWindow},
	} {
		t.Run(part.name, func(t *testing.T) { part.check(page{laptop.Page, t}) })
	}
}
