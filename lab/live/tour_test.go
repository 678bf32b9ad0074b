package live

import (
	"flag"
	"fmt"
	"image"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/browser"
	"zebu/test/harness/level"
)

var screenshots = flag.String("screenshots", "", "save screenshots in this directory")

var crashChart = []string{
	"is killed", "7.7 ms", "ZAB", "1.26 s", "Raft", "failure detection 1.26 s",
}

// tourSteps has what each step of the tour must show.
var tourSteps = []struct {
	labels [][]string // the decisive texts in each panel
	chart  []string   // texts of the outage chart, in their order
	frames []string   // the logs in each frame; see logsIn
	logs   string     // the logs at the end of the run, if they conflict
	moment []string   // parts of "What happens", in their order
	run    []string   // parts of the narration of the whole run, in their order
}{
	{
		labels: [][]string{{"PROPOSAL", "ACK", "COMMIT"}, {"MsgApp", "MsgAppResp"}},
		moment: []string{"PROPOSAL", "response to write 1", "MsgApp", "response to write 1"},
		run:    []string{"ZAB", "response to write 1"},
	},
	{
		labels: [][]string{
			{"vote for S1", "vote for S2"},
			{"MsgPreVote", "MsgPreVoteResp", "MsgVote", "MsgVoteResp"},
		},
		chart:  crashChart,
		moment: []string{"S1 sends a vote for S1", "S1 sends a vote for S2", "MsgVote", "elected"},
		run: []string{
			"crashed", "ZAB", "Synchronisation", "pre-vote: client 1 gives up", "is a candidate",
		},
	},
	{
		labels: [][]string{{"LEADERINFO", "ACKEPOCH", "DIFF, NEWLEADER", "ACK"}, {"MsgApp"}},
		chart:  crashChart,
		moment: []string{"LEADERINFO", "NEWLEADER", "a quorum has its history", "MsgApp"},
		run: []string{
			"proposes zxid 1:2", "crashed", "DIFF", "Synchronisation", "committed up to zxid 1:2",
		},
	},
	{
		labels: [][]string{{"MsgApp", "removes write 2"}},
		frames: []string{
			"∅ w1 w2? | ∅ w1 w2? | ∅ w1 | ∅ w1 | ∅ w1",
			"∅ w1 w2? | ∅ w1 w2? | ∅ w1 | ∅ w1 | ∅ w1 ∅?",
			"∅ w1 w2? | ∅ w1 w2? ∅? | ∅ w1 w2? ∅? | ∅ w1 | ∅ w1 ∅?",
			"∅ w1 ∅ ∅ w2- | ∅ w1 ∅ ∅ w2- | ∅ w1 ∅ ∅ w2- | ∅ w1 ∅ ∅ | ∅ w1 ∅ ∅",
			"∅ w1 w2 ∅ ∅ | ∅ w1 w2 ∅ ∅ | ∅ w1 w2 ∅ ∅ | ∅ w1 w2 ∅ ∅ | ∅ w1 w2 ∅ ∅",
		},
		moment: []string{"S5 is elected leader (term 5)", "MsgApp", "S1 truncates entry 3"},
		run:    []string{"proposes entry 3 in term 2", "of S5 (term 5)", "truncates entry 3"},
	},
	{
		labels: [][]string{
			{
				"PROPOSAL", "COMMIT", "S2 is partitioned from S1 and S3",
				"local read from S2: stale response",
			},
			{"MsgReadIndex", "S2 is partitioned from S1 and S3", "read-index read from S2: no response"},
		},
		moment: []string{"is stale", "MsgReadIndex to S1, but the link is cut"},
		run: []string{
			"partitioned", "response to write 2", "ZAB: client 2's local read 3", "is stale",
			"pre-vote: read-index read 3 fails",
		},
	},
	{
		labels: [][]string{
			{"TRUNC, NEWLEADER", "removes write 2 and write 3"},
			{"MsgApp", "removes write 2 and write 3"},
		},
		frames: []string{
			"w1 | w1 | w1 w2? w3?", "w1 | w1 | w1 w2- w3-",
			"∅ w1 w2? w3? | ∅ w1 | ∅ w1", "∅ w1 ∅ w2- w3- | ∅ w1 ∅ | ∅ w1 ∅",
		},
		moment: []string{
			"TRUNC", "truncates zxid 1:2", "write 2", "write 3",
			"MsgApp", "truncates entry 3", "write 2", "write 3",
		},
		run: []string{"lost power", "TRUNC", "truncates zxid 1:2", "truncates entry 3"},
	},
	{
		labels: [][]string{{"p2a", "p2b", "decision"}, {"PRE-PREPARE", "PREPARE", "COMMIT"}},
		moment: []string{"p2a", "p2b", "decision", "PRE-PREPARE", "PREPARE", "COMMIT"},
		run:    []string{"Paxos: client 1 receives", "from f + 1 servers"},
	},
	{
		labels: [][]string{
			{"MsgApp", "Byzantine", "commits write 1", "commits write 2"},
			{"PRE-PREPARE", "PREPARE", "COMMIT"},
		},
		logs:   "∅ w1 w2! | ∅ w1 w2! | ∅ w1 w1! | ∅ w1 w1!,w1 w1 w2 | w1 w1 w2 | w1 w1 w2 | w1 w1 w2",
		moment: []string{"false content", "safety is violated", "PBFT", "false content"},
		run: []string{
			"pre-vote: safety is violated", "view change", "response to write 2 from f + 1 servers",
		},
	},
	{
		labels: [][]string{{"PRE-PREPARE", "PREPARE", "COMMIT", "commits write 1", "commits write 2"}},
		logs:   "w1 w2! | w1 w2! | w1 w2! | w1 w1!",
		moment: []string{"S2 is Byzantine", "S1 is Byzantine", "safety is violated"},
		run:    []string{"PBFT: safety is violated"},
	},
	{
		labels: [][]string{{"vote for S2", "DIFF, NEWLEADER"}, {"MsgVote", "MsgApp"}},
		chart:  slices.Concat([]string{"loses power", "1.21 s", "ZAB", "1.26 s", "Raft"}, crashChart),
		moment: []string{"vote for S2", "a quorum has its history", "MsgVote", "can commit"},
		run:    []string{"crashed", "committed up to zxid 1:2", "committed up to entry 4"},
	},
}

const (
	moment       = `document.getElementById("moment").innerText`
	tourTitle    = `document.getElementById("tour-title").textContent`
	nextPosition = `JSON.stringify(document.querySelector("[data-do=next]").getClientRects())`

	// visibleControls lists the controls that are not hidden.
	visibleControls = `[...document.querySelectorAll("button, select, input, summary")]
		.filter((e) => e.checkVisibility()).map((e) => e.dataset.do || e.dataset.act || e.id)`

	// stepInView is true if all parts of a step can be seen without scrolling.
	stepInView = `[...document.querySelectorAll("header, #tour, .space-time, #moment li, .log")]
		.filter((e) => !e.matches("#frames:not(:empty) + .stage .log"))
		.map((e) => e.getBoundingClientRect())
		.every((b) => b.width > 0 && b.top >= 0 &&
			b.bottom <= innerHeight && b.right <= innerWidth)`

	// logsIn lists the logs in the elements of a selector. An entry ends with - if it is removed,
	// with ! if it differs between servers, and with ? if it is not committed.
	logsIn = `[...document.querySelectorAll(%q)].map((parent) =>
		[...parent.querySelectorAll(".log")].map((log) => [...log.children].map((e) =>
			e.textContent + (e.matches(".removed") ? "-" : e.matches(".differs") ? "!" :
				e.matches(".committed") ? "" : "?")).join(" ")).join(" | "))`

	// paintedLabels paints the diagram, and returns every text that is written on its canvas.
	paintedLabels = `(() => {
		const diagram = lab.live.diagram, c = diagram.canvas.getContext("2d"), labels = [];
		const origin = diagram.canvas.getBoundingClientRect();
		const point = (x, y) => ({x: Math.round(origin.x + x), y: Math.round(origin.y + y)});
		c.fillText = (text, x, y) => {
			const m = c.measureText(text);
			const min = point(x - m.actualBoundingBoxLeft, y - m.actualBoundingBoxAscent);
			const max = point(x + m.actualBoundingBoxRight, y + m.actualBoundingBoxDescent);
			const panel = diagram.panels.findLastIndex((p) => p.top <= y);
			labels.push({text, panel, box: {min, max}});
			CanvasRenderingContext2D.prototype.fillText.call(c, text, x, y);
		};
		diagram.paint();
		delete c.fillText;
		return labels;
	})()`
)

// TestTour checks that each step of the tour shows what its text says, at 1280 by 800 pixels.
func TestTour(t *testing.T) {
	if *screenshots == "" {
		level.NeedAll(t)
	}
	p := openPage(t, browser.ForTest(t), serve(t).URL, 1280)
	assert.Equal(t, "share,all,tour,write,crash,power,start-all,undo,keys", p.text(visibleControls))
	p.screenshot(0)
	p.click(`[data-do="tour"]`)
	firstPosition := p.text(nextPosition)
	for i, step := range tourSteps {
		t.Run(fmt.Sprint("step ", i+1), func(t *testing.T) {
			p := page{p.Page, t}
			p.expect(tourTitle, fmt.Sprintf("%d of %d", i+1, len(tourSteps)))
			p.screenshot(i + 1)
			p.expect(narration, step.run...)
			p.expect(narration+`.includes("PBFT: safety is violated")`, fmt.Sprint(i == 8))
			p.expect(`lab.live.diagram.traces.some((t) => t.protocol === "raft")`, "false")
			p.expect(`lab.live.diagram.traces.some((t) => t.outages.length)`, fmt.Sprint(i != 0 && i != 4 && i != 6 && i != 8))
			p.expect(moment, step.moment...)
			// Every run begins with write 1, but only two steps are about it.
			p.expect(moment+`.includes("response to write 1")`, fmt.Sprint(i == 0 || i == 6))
			p.expect(stepInView, "true")
			p.expect(nextPosition, firstPosition)
			if controls := p.text(visibleControls); controls != "share,leave,steps,previous,next" {
				t.Errorf("the visible controls are %s", controls)
			}
			p.checkLabels(step.labels)
			p.expect(paintedLabels+`.filter((l) => l.panel < 0).map((l) => l.text)`, step.chart...)
			p.expect(fmt.Sprintf(logsIn, ".ensemble"), step.logs)
			p.expect(`document.getElementById("conflict").checkVisibility()`, fmt.Sprint(step.logs != ""))
			assert.Equal(t, strings.Join(step.frames, ","), p.text(fmt.Sprintf(logsIn, "#frames figure")))
		})
		p.click(`[data-do="next"]`)
	}
	p.expect(`document.getElementById("tour").hidden`, "true")
	p.click(`#acts [data-act="write"]`)
	p.expect(narration, "response to write 3", "response to write 3")
	p.click(`.space-time`)
	p.expect(`lab.live.diagram.cursor !== null`, "true")
}

// screenshot saves the window if the flag is set. Step 0 of the tour is the first screen.
func (p page) screenshot(name any) {
	if *screenshots != "" {
		require.NoError(p.t, p.AwaitFrame())
		require.NoError(p.t, p.Screenshot(filepath.Join(*screenshots, fmt.Sprint(name, ".png")), false))
	}
}

// checkLabels checks that each panel shows some labels in the window, and that no texts collide.
func (p page) checkLabels(want [][]string) {
	var labels []struct {
		Text  string
		Panel int
		Box   image.Rectangle
	}
	require.NoError(p.t, p.Eval(paintedLabels, &labels))
	inView := map[int][]string{}
	for i, label := range labels {
		if label.Box.In(image.Rect(0, 0, 1280, 800)) {
			inView[label.Panel] = append(inView[label.Panel], label.Text)
		}
		for _, other := range labels[:i] {
			assert.False(p.t, label.Box.Overlaps(other.Box), "%+v collides with %+v", label, other)
		}
	}
	for panel, texts := range want {
		for _, text := range texts {
			if !slices.Contains(inView[panel], text) {
				p.t.Errorf("panel %d lacks %q: %s", panel, text, strings.Join(inView[panel], "; "))
			}
		}
	}
}
