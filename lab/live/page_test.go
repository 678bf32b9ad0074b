package live

import (
	"fmt"
	"strings"
	"testing"

	"zebu/internal/dev/browser"
	"zebu/internal/dev/level"
)

// page is the live page in a browser.
type page struct {
	*browser.Page
	t *testing.T
}

// text returns the value of an expression when the page has finished its requests.
func (p page) text(expression string) (text string) {
	p.t.Helper()
	must(p.t, p.Await(`lab.live.idle`, 120))
	must(p.t, p.Eval("String("+expression+")", &text))
	return text
}

// expect checks that the value of an expression contains some texts, in this order.
func (p page) expect(expression string, texts ...string) {
	p.t.Helper()
	all := p.text(expression)
	rest, found := all, false
	for _, text := range texts {
		_, rest, found = strings.Cut(rest, text)
		if !found {
			p.t.Fatalf("%q is missing in %s:\n%.3000s", text, expression, all)
		}
	}
}

func (p page) click(selector string) {
	p.t.Helper()
	must(p.t, p.Await(`lab.live.idle`, 120))
	must(p.t, p.Click(selector))
}

const (
	narration = `document.getElementById("narration").innerText`
	status    = `document.getElementById("status").textContent`
	allEvents = `lab.live.diagram.traces.map((t) => t.events.map((e) => [e.at, e.kind, e.server]))`
)

func TestPage(t *testing.T) {
	if level.Short() {
		t.Skip("runs many simulations in a browser")
	}
	b, url := browser.ForTest(t), serve(t).URL
	open := func(t *testing.T, fragment string) page {
		p, err := b.Open(url+"/"+fragment, 390, 800)
		must(t, err)
		t.Cleanup(func() {
			if problems := p.Problems(); len(problems) > 0 {
				t.Errorf("the page has problems:\n%s", strings.Join(problems, "\n"))
			}
		})
		return page{p, t}
	}
	t.Run("actions, undo and link", func(t *testing.T) {
		p := open(t, "")
		p.expect(narration, "answer to write 1")
		p.expect(`lab.live.diagram.traces.map((t) => t.colour(t.spans[1][0].epoch))`, "1,1")
		p.click(`#acts [data-act="crash"]`)
		p.expect(narration, "ZAB's leader S5 crashed; Raft's leader", "Synchronisation", "can commit")
		p.expect(`document.documentElement.scrollWidth <= 390`, "true")
		must(t, p.Key("w"))
		before, link := p.text(allEvents), p.text("location.hash")
		p.click(`.links button`)
		p.expect(status, "ZAB's S1 cannot send to S2.")
		p.expect(`document.activeElement.getAttribute("aria-pressed")`, "true")
		p.click(`[data-do="undo"]`)
		if p.text(allEvents) != before {
			t.Error("undo does not restore the run")
		}
		if open(t, link).text(allEvents) != before {
			t.Errorf("%s replays another run", link)
		}
	})
	t.Run("scenario", func(t *testing.T) {
		p := open(t, "#scenario=byzantine-too-many&protocols=pbft&do=run:500000")
		p.expect(narration, "too few servers", "safety is violated")
		p.click(`[data-do="play"]`)
		must(t, p.Await(`lab.live.diagram.view.duration > 510000`, 120))
		must(t, p.Key("p"))
		p.expect(`document.querySelector('[data-do="play"]').getAttribute("aria-pressed")`, "false")
	})
	t.Run("bad link", func(t *testing.T) {
		p := open(t, "#do=<b>")
		p.expect(status, "cannot be replayed", "<b>")
		p.expect(narration, "answer to write 1")
	})
	t.Run("tour", func(t *testing.T) { tour(open(t, "")) })
}

// logsInView is true if all logs can be seen without scrolling.
const logsInView = `[...document.querySelectorAll(".log")].every((e) => {
	const box = e.getBoundingClientRect();
	return box.top > 0 && box.bottom <= innerHeight && box.right <= innerWidth;
})`

// tour checks that each run of the tour shows what its text says.
func tour(p page) {
	must(p.t, p.Resize(1280, 800))
	p.click(`[data-do="tour"]`)
	stops := [][]string{
		{"ZAB", "answer to write 1"},
		{"lost power", "ZAB", "Synchronisation", "is a candidate"},
		{"proposes zxid 1:2", "crashed", "DIFF", "Synchronisation", "committed up to zxid 1:2"},
		{"proposes entry 3", "crashed", "is a candidate", "can commit", "committed up to entry 4"},
		{"cut off", "answer to write 2", "ZAB: client 2's local read 3", "is stale", "pre-vote: read-index read 3 fails"},
		{"lost power", "TRUNC", "cuts zxid 1:2", "cuts entry 3"},
		{"Paxos: client 1 receives", "from f + 1 servers"},
		{"pre-vote: safety is violated", "view change", "answer to write 2 from f + 1 servers"},
		{"PBFT: safety is violated"},
		{"lost power", "answer to write 2", "answer to write 2"},
	}
	for i, texts := range stops {
		p.expect(`document.getElementById("tour-title").textContent`, fmt.Sprintf("%d of %d", i+1, len(stops)))
		p.expect(narration, texts...)
		p.expect(narration+`.includes("PBFT: safety is violated")`, fmt.Sprint(i == 8))
		p.expect(`location.hash.includes("raft,") || location.hash.includes("raft&")`, "false")
		p.expect(logsInView, "true")
		p.click(`[data-do="next"]`)
	}
	p.expect(`document.getElementById("tour").hidden`, "true")
}
