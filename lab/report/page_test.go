package report

import (
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/lab"
	"zebu/test/harness/browser"
	"zebu/test/harness/level"
	"zebu/test/harness/wait"
)

var shots = flag.String("shots", "", "save screenshots in this directory")

// screenshot saves a screenshot if the flag is set.
func screenshot(t *testing.T, p *browser.Page, name string) {
	t.Helper()
	if *shots != "" {
		require.NoError(t, p.AwaitFrame())
		require.NoError(t, p.Screenshot(filepath.Join(*shots, name+".png"), false))
	}
}

// open writes a report and opens it in the browser.
func open(t *testing.T, b *browser.Browser, sections ...Section) *browser.Page {
	t.Helper()
	file := filepath.Join(t.TempDir(), "report.html")
	f, err := os.Create(file)
	require.NoError(t, err)
	require.NoError(t, Write(f, sections, sampleCost))
	require.NoError(t, f.Close())
	p, err := b.Open("file://"+file, 1280, 900)
	require.NoError(t, err)
	require.NoError(t, p.Await(`document.documentElement.dataset.drawn === "all"`, 120))
	return p
}

func check[T any](t *testing.T, p *browser.Page, expression string, want T) {
	t.Helper()
	var got T
	require.NoError(t, p.Eval(expression, &got))
	assert.Equal(t, want, got, expression)
}

// TestPage uses a report in a browser.
func TestPage(t *testing.T) {
	level.NeedAll(t)
	b := browser.ForTest(t)
	runs, series := sample()
	p := open(t, b, Section{runs, series})
	check(t, p, `document.querySelectorAll("figure .needs-script").length`, 0)
	// Shown as text, not as markup.
	check(t, p, `document.body.innerText.includes("onmouseover")`, true)
	check(t, p, `document.querySelectorAll("b").length`, 0)
	screenshot(t, p, "top")
	require.NoError(t, p.Eval(`document.querySelector("figure").scrollIntoView({behavior: "instant"})`, nil))
	require.NoError(t, p.AwaitFrame())
	screenshot(t, p, "diagram")
	t.Run("zoom", func(t *testing.T) { zoom(t, p) })
	t.Run("filter", func(t *testing.T) { filter(t, p) })
	t.Run("step", func(t *testing.T) { step(t, p) })
	t.Run("point", func(t *testing.T) { pointAt(t, p) })
	t.Run("appearance", func(t *testing.T) { appearance(t, p) })
	t.Run("events", func(t *testing.T) { roundTrip(t, p, runs) })
	t.Run("laptop", func(t *testing.T) { laptop(t, b) })
	if problems := p.Problems(); len(problems) > 0 {
		t.Errorf("the page has problems:\n%s", strings.Join(problems, "\n"))
	}
}

// laptop checks a report of simulated runs in a window of 1280 by 620 pixels.
func laptop(t *testing.T, b *browser.Browser) {
	own, err := lab.ParseScenario("own", "leader 1\nduration 4s\nwriters 2 every 50ms\n"+
		"at 100ms isolate server 1 server 2\nat 2s heal\nat 3s crash leader")
	require.NoError(t, err)
	var sections []Section
	for _, sc := range []*lab.Scenario{own, lab.Lookup("reads-lagging"), lab.Lookup("byzantine-too-many")} {
		var s Section
		for _, protocol := range []string{lab.ZAB, lab.Raft} {
			run, series, err := lab.Sweep(sc, protocol, 1, 1, func() {})
			require.NoError(t, err)
			s.Runs, s.Series = append(s.Runs, *run), append(s.Series, series)
		}
		sections = append(sections, s)
	}
	p := open(t, b, sections...)
	require.NoError(t, p.Resize(1280, 620))
	check(t, p, `lab.diagrams.get("own").outageChart.groups.map((g) => g.title.replace(/crash \S+/, "crash") + g.outages.length)`,
		[]string{"No leader after isolate S1 S2 at 100 ms2", "No leader after crash at 3 s2"})
	check(t, p, `((d) => (d.paint(), d.canvas.clientHeight - d.outageChart.height <= 620))(lab.diagrams.get("own"))`, true)
	check(t, p, `((e) => e.scrollWidth <= e.clientWidth)(document.querySelector("#summary .scroll"))`, true)
	check(t, p, `lab.chartOfAll([{protocol: "zab", outages: Array.from({length: 11}, (_, to) => ({from: 0, to, cause: ""}))}])
		.groups.map((g) => g.outages[0]?.to ?? g.title).join()`, "3,Shorter outages, listed below: 3")

	require.NoError(t, p.Eval(`lab.ready`, nil))
	const diagram = `document.querySelector("#byzantine-too-many .space-time")`
	require.NoError(t, p.Eval(diagram+`.scrollIntoView()`, nil))
	require.NoError(t, p.Await(`history.state?.id === "byzantine-too-many"`, 120))
	require.NoError(t, p.Eval(`window.isOld = true; location.reload()`, nil))
	wait.Until(t, "the page has reloaded", func() bool {
		var loaded bool
		return p.Eval(`!window.isOld && lab.ready.then(() => lab.diagrams.size === 3)`, &loaded) == nil && loaded
	})
	check(t, p, `Math.abs(`+diagram+`.getBoundingClientRect().top) < 20`, true)
}

// roundTrip checks that the page has unpacked the events that were packed.
func roundTrip(t *testing.T, p *browser.Page, runs []lab.Run) {
	var got [][]lab.Event
	require.NoError(t, p.Eval(`lab.unpack(document.querySelector(".data").textContent).then((runs) => runs.map((r) => r.events))`, &got))
	for i, r := range runs {
		if !reflect.DeepEqual(got[i], r.Events) {
			a, _ := json.Marshal(got[i])
			w, _ := json.Marshal(r.Events)
			t.Errorf("%s: unpacked events differ:\n%.2000s\n%.2000s", r.Protocol, a, w)
		}
	}
}

// window returns the part of the time that the diagram shows, in milliseconds.
const window = `(() => { const v = [...lab.diagrams.values()][0].view; return [Math.round(v.from / 1000), Math.round(v.to / 1000)]; })()`

func zoom(t *testing.T, p *browser.Page) {
	// Each panel begins with a close-up of its new leader.
	check(t, p, `[...lab.diagrams.values()][0].closeUps.map((v) => v.to - v.from < 20000 && v.caption)`,
		[]string{"no leader for 243 ms", "no leader for 155 ms"})
	require.NoError(t, p.Click(`[data-act="whole"]`))
	check(t, p, window, []int{0, 900})
	require.NoError(t, p.Click(`[data-act="in"]`))
	check(t, p, window, []int{225, 675})
	require.NoError(t, p.Key("PageDown"))
	check(t, p, window, []int{450, 900})
	require.NoError(t, p.Key("0"))
	check(t, p, window, []int{0, 900})
	// Dragging moves the diagram by the same distance as the mouse.
	require.NoError(t, p.Key("+"))
	require.NoError(t, p.Eval(`document.querySelector(".space-time").scrollIntoView({block: "center", behavior: "instant"})`, nil))
	var at []float64
	require.NoError(t, p.Eval(`(() => { const r = document.querySelector(".space-time").getBoundingClientRect(); return [r.x, r.y]; })()`, &at))
	require.NoError(t, p.Mouse("mousePressed", at[0]+700, at[1]+100))
	require.NoError(t, p.Mouse("mouseMoved", at[0]+600, at[1]+100))
	require.NoError(t, p.Mouse("mouseReleased", at[0]+600, at[1]+100))
	check(t, p, `[...lab.diagrams.values()][0].view.from > 240000`, true)
	// A click on a sentence shows its part of the run.
	require.NoError(t, p.Click(".differences button"))
	require.NoError(t, p.Await(`[...lab.diagrams.values()][0].view.to < 400000`, 60))
	check(t, p, window, []int{96, 387})
}

func filter(t *testing.T, p *browser.Page) {
	const shown = `[...lab.diagrams.values()][0].sequence().filter((s) => %).length`
	count := func(what string) string { return strings.Replace(shown, "%", what, 1) }
	check(t, p, count(`s.event.name === "notification"`)+` > 0`, true)
	require.NoError(t, p.Click(`.diagram summary`))
	require.NoError(t, p.Click(`[data-group="election"]`))
	check(t, p, count(`s.event.name === "notification"`), 0)
	check(t, p, `document.querySelector('[data-group="election"]').getAttribute("aria-pressed")`, "false")
	require.NoError(t, p.Click(`[data-group="election"]`))
	require.NoError(t, p.Click(`[data-server="3"]`))
	check(t, p, count(`s.event.server === 3 && !s.event.peer`), 0)
	check(t, p, count(`s.event.server === 2`)+` > 0`, true)
	require.NoError(t, p.Click(`[data-server="3"]`))
}

func step(t *testing.T, p *browser.Page) {
	require.NoError(t, p.Eval(`(() => { const d = [...lab.diagrams.values()][0]; d.clearCursor(); d.show(119500, 125000); d.element.focus(); })()`, nil))
	const now = `document.querySelector(".now").textContent`
	require.NoError(t, p.Key("ArrowRight"))
	check(t, p, now, "120 ms · ZAB: S5 crashes (nothing unsynced).")
	screenshot(t, p, "step-crash")
	require.NoError(t, p.Key("ArrowRight"))
	check(t, p, now, "120 ms · Raft: S5 crashes (nothing unsynced).")
	check(t, p, `[...document.querySelectorAll(".states caption")].map((c) => c.textContent)`, []string{"ZAB", "Raft"})
	check(t, p, `document.querySelectorAll(".states table")[0].rows[5].cells[1].textContent`, "down")
	require.NoError(t, p.Key("ArrowLeft"))
	check(t, p, now, "120 ms · ZAB: S5 crashes (nothing unsynced).")
	for range 12 {
		require.NoError(t, p.Click(`[data-act="step"]`))
	}
	screenshot(t, p, "step-election")
	require.NoError(t, p.Key("Escape"))
	check(t, p, `[...lab.diagrams.values()][0].cursor === null`, true)
}

func pointAt(t *testing.T, p *browser.Page) {
	// Move the mouse to the symbol of the crash.
	var at []float64
	require.NoError(t, p.Eval(`(() => {
		const d = [...lab.diagrams.values()][0];
		d.show(100000, 160000);
		d.paint();
		d.canvas.scrollIntoView({block: "center", behavior: "instant"});
		const r = d.canvas.getBoundingClientRect();
		return [r.x + d.view.x(120000), r.y + d.panels[0].y(5)];
	})()`, &at))
	require.NoError(t, p.Mouse("mouseMoved", at[0], at[1]))
	check(t, p, `document.querySelector(".tip").hidden`, false)
	check(t, p, `document.querySelector(".tip").textContent`, "120 ms  S5 crashes (nothing unsynced)")
	screenshot(t, p, "point")
	require.NoError(t, p.Mouse("mouseMoved", 5, 5))
}

// appearance checks dark mode, a narrow screen and printing.
func appearance(t *testing.T, p *browser.Page) {
	require.NoError(t, p.Emulate("screen", "dark"))
	require.NoError(t, p.Await(`lab.theme(document.querySelector(".diagram")).dark`, 60))
	screenshot(t, p, "dark")
	require.NoError(t, p.Emulate("screen", "light"))
	require.NoError(t, p.Resize(390, 900))
	require.NoError(t, p.Await(`document.documentElement.scrollWidth <= 390`, 60))
	screenshot(t, p, "narrow")
	require.NoError(t, p.Resize(1280, 900))
	dir := *shots
	if dir == "" {
		dir = t.TempDir()
	}
	require.NoError(t, p.PDF(filepath.Join(dir, "report.pdf")))
}
