package live

import (
	"net/url"
	"strings"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/lab"
	"zebu/test/harness/wait"
)

// The functions in this file are parts of TestPage. They share a page of 1366 by 650 pixels.

const (
	figures    = `document.getElementById("figures").innerText`
	clock      = `document.getElementById("clock").textContent`
	captions   = `lab.live.diagram.closeUps.map((v) => v.caption)`
	editorText = `document.querySelector("textarea").value`
	editorOpen = `document.getElementById("editor").open`

	twoOutages = "title <b>Two</b>\nabout A & B, 100%\nservers 5\nduration 8s\nwriters 2 every 50ms\n" +
		"at 1s isolate server 1 server 2\nat 3s heal\nat 5s crash leader\n"
)

// navigate runs a script that changes the address, and waits for the page to follow.
func (p page) navigate(script string) {
	p.t.Helper()
	p.text("0")
	require.NoError(p.t, p.Eval(`new Promise((done) => {
		addEventListener("popstate", () => done(), {once: true});`+script+`})`, nil))
}

func (p page) follow(fragment string) {
	p.t.Helper()
	p.navigate(`location.hash = "` + fragment + `"`)
}

func (p page) reload() {
	p.t.Helper()
	require.NoError(p.t, p.Eval(`window.isOld = true; location.reload()`, nil))
	wait.Until(p.t, "the page has reloaded", func() bool {
		var loaded bool
		err := p.Eval(`!window.isOld && document.readyState === "complete"`, &loaded)
		return err == nil && loaded
	})
}

func (p page) choose(id, value string) {
	p.t.Helper()
	p.text(`(() => { const e = document.getElementById("` + id + `"); e.value = "` + value +
		`"; e.dispatchEvent(new Event("change", {bubbles: true})); })()`)
}

func (p page) typeScenario(text string) {
	p.t.Helper()
	p.text(`document.querySelector("textarea").select()`)
	require.NoError(p.t, p.Type(text))
	p.click(`[data-do="apply"]`)
}

func showsEveryOutage(p page) {
	p.follow("#seed=2&scenario=split-votes&do=end")
	p.expect(figures, "Write outage\t811 ms\t2.99 s", "after power S5 at", "749 ms", "2.25 s")
	p.expect(captions, "no leader for 749 ms", "no leader for 2.25 s, the longest of 2")
	p.screenshot("split-votes")

	p.follow("#scenario=leader-pause&do=end")
	p.expect(figures, "No leader after pause S3 at 500 ms", "400 ms", "400 ms")
	p.expect(narration, "ZAB: The leader continues without an election")

	p.follow("#scenario=flapping&do=end")
	p.expect(`lab.live.diagram.parts.filter((p) => p.text.startsWith("Raft: election")).length`, "2")
	p.click(`#figures button:last-child`)
	p.expect(`Math.floor(lab.live.diagram.view.from / 1e6)`, "7")

	// The recipient of a link sees the result of its last action.
	p.follow("#do=isolate,run:3000000,whole,run:1000000,crash,run:3000000")
	p.expect(figures, "after isolate S5/", "after crash S")
	p.expect(captions+`[0]`, "no leader for ", " ms")
}

func saysOnlyWhatHappened(p page) {
	p.follow("#do=write,run:7000")
	assert.Empty(p.t, p.text(figures))
	p.follow("#do=write,run:7000,crash,run:2000000")
	assert.NotContains(p.t, p.text(figures), "Write outage", "no client wrote during it")
	p.follow("#scenario=lag-long&do=end")
	assert.NotContains(p.t, p.text(narration), "reconfiguration")
	p.expect(`lab.live.diagram.subject.focus`, "sync")
	p.follow("#do=crash:2,power:2")
	p.expect(narration, "ZAB's S2 crashed", "ZAB's S2 is already down")
	p.follow("#do=crash:2,mute:2,isolate:2")
	p.expect(narration, "S2 is down. Once started, it stops sending", "it is partitioned")
}

func endsAtItsEnd(p page) {
	p.follow("#scenario=saturated&do=run:20000")
	p.expect(`document.querySelector(".side").innerText`, "Full load", "48 clients", "Results so far")
	p.expect(`document.getElementById("scenario").selectedOptions[0].text`, "saturated: Full load")
	p.choose("pace", "50000")
	p.click(`[data-do="play"]`)
	p.expect(clock, "80 ms of 80 ms")
	p.expect(status, "The scenario has ended at 80 ms.")
	p.expect(`document.querySelector("[data-act=write]").disabled`, "true")
	p.expect(`lab.live.diagram.traces[0].arrows.at(-1).t0 > 70000`, "true") // nothing is skipped
	p.choose("pace", "2500")
}

func editsScenario(p page) {
	p.follow("#scenario=steady")
	p.click(`.with-scenario [data-do="edit"]`)
	assert.Equal(p.t, lab.Lookup("steady").Text, p.text(editorText))
	bad := strings.Replace(twoOutages, "isolate", "<i>", 1)
	p.typeScenario(bad)
	p.expect(`document.querySelector("#editor .alarm").textContent`, "Line 6: ", `"<i>"`, "isolate")
	p.expect(`((e) => e.value.slice(e.selectionStart, e.selectionEnd))(document.activeElement)`,
		"at 1s <i> server 1 server 2")
	p.screenshot("editor")
	require.NoError(p.t, p.Key("w")) // no shortcut
	p.expect(editorText, "50ms\nw\nat 3s")
	p.click(`[data-do="close"]`)
	p.click(`.with-scenario [data-do="edit"]`)
	p.expect(editorText, "50ms\nw\nat 3s")

	p.typeScenario(twoOutages)
	p.expect(editorOpen, "false")
	p.expect(figures, "after isolate S1 S2 at 1 s", "after crash S", "at 5 s")
	p.screenshot("own")
	before := p.text(figures)
	p.navigate("history.back()")
	p.click(`.with-scenario [data-do="edit"]`)
	assert.Equal(p.t, lab.Lookup("steady").Text, p.text(editorText))
	p.navigate("history.forward()")
	p.text("0")
	p.reload()
	assert.Equal(p.t, before, p.text(figures))
	p.expect(`document.querySelector(".side").innerText`, "<b>Two</b>", "A & B, 100%")

	p.click(`.with-scenario [data-do="edit"]`)
	p.text(`URL.createObjectURL = (blob) => (window.saved = blob, "")`)
	p.text(`HTMLAnchorElement.prototype.click = function () { window.savedAs = this.download }`)
	p.click(`[data-do="save"]`)
	var saved string
	require.NoError(p.t, p.Eval(`saved.text()`, &saved))
	assert.Equal(p.t, twoOutages, saved)
	p.expect(`savedAs`, "mine.txt")

	link := "#seed=7&protocols=paxos&text=" + url.QueryEscape(bad)
	p.follow(link)
	p.expect(editorOpen, "true")
	assert.Equal(p.t, bad, p.text(editorText))
	assert.Equal(p.t, link, p.text("location.hash"))
	p.typeScenario("duration 1ms")
	p.expect("location.hash", "#seed=7&text=duration+1ms&protocols=paxos")
}

func addressHoldsTourStep(p page) {
	p.follow("#tour=2")
	p.click(`[data-do="next"]`)
	p.expect("location.hash", "#tour=3")
	p.reload()
	p.expect(tourTitle, "3 of 10")
	p.navigate("history.back()")
	p.expect(tourTitle, "2 of 10")
	p.text(`[1, 2].map(() => document.querySelector("[data-do=previous]").click())`)
	p.expect(tourTitle+`+ document.getElementById("tour").hidden`, "1 of 10", "false")
	p.choose("steps", "10. Summary")
	p.expect(panelsInView, "true")
	p.screenshot("tour")
	p.click(`[data-do="leave"]`)
	p.text(`document.querySelector("[data-do=tour]").dispatchEvent(new MouseEvent("click", {detail: 2}))`)
	p.expect("location.hash", "#seed=39") // the second half of a double click has no effect
	p.navigate("history.back()")
	p.expect("location.hash", "#tour=10")
}

func settingsLoseNothing(p page) {
	p.follow("#scenario=steady") // shows all controls
	p.follow("#protocols=raft,pbft&do=crash:1@0,crash:2@1,write,run:9000")
	p.text(`document.getElementById("settings").open = true`)
	before := p.text(allEvents)
	p.click(`#protocols [value="zab"]`)
	p.expect("location.hash", "protocols=zab,raft,pbft&do=crash:1@1,crash:2@2,write,run:9000")
	p.click(`#protocols [value="raft"]`)
	p.choose("seed", "7")
	p.expect("location.hash", "seed=7", "protocols=zab,pbft&do=crash:2@1,write,run:9000")
	p.choose("scenario", "deaf")
	p.click(`[data-do="tour"]`)
	p.navigate("history.go(-5)")
	assert.Equal(p.t, before, p.text(allEvents))

	p.click(`#protocols [value="raft"]`)
	p.click(`#protocols [value="pbft"]`)
	p.expect(status, "Choose at least one protocol.")
}

func addressFollowsPlay(p page) {
	p.follow("#scenario=deaf&do=run:1")
	p.click(`[data-do="play"]`)
	require.NoError(p.t, p.Await(`!location.hash.endsWith("run:1") &&
		document.querySelector("[data-do=play]").textContent === "Pause"`, 120))
	require.NoError(p.t, p.Key("p"))
	p.expect(`document.querySelector("[data-do=play]").textContent`, "Play")
}

// panelsInView is true if the header and two protocols are in the window.
const panelsInView = `((d) => scrollY === 0 && (d.paint(), d.panels.length === 2) &&
	d.canvas.getBoundingClientRect().bottom <= innerHeight)(lab.live.diagram)`

func fitsLowWindow(p page) {
	p.follow("#scenario=leader-crash&do=end")
	p.text(`document.getElementById("settings").open = true, scrollTo(0, 0)`)
	p.expect(panelsInView, "true")
	p.screenshot("low")
	for _, name := range []string{"saturated", "byzantine-two-of-seven"} {
		p.follow("#scenario=" + name + "&do=run:20000")
		assert.Equal(p.t, "true", p.text(panelsInView), name)
	}
}

func narrationFollows(p page) {
	p.follow("#do=crash,run:2000000")
	p.click(`#acts [data-act="crash"]`)
	p.text("0")
	require.NoError(p.t, p.AwaitFrame())
	p.expect(`((box) => box.scrollHeight > box.clientHeight &&
		box.querySelector("li:last-child").getBoundingClientRect().bottom <=
		Math.min(innerHeight, box.getBoundingClientRect().bottom + 1))(document.querySelector("[role=log]"))`, "true")
	p.screenshot("two-crashes")
}
