package console

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/browser"
	"zebu/test/harness/level"
)

const markup = `<img src=x onerror=alert(1)>`

// tab is the console in a browser.
type tab struct {
	*fixture
	page *browser.Page
}

func (tb tab) await(condition string) {
	tb.t.Helper()
	if err := tb.page.Await(condition, 90); err != nil {
		var text string
		tb.page.Eval("document.body.innerText", &text)
		tb.t.Fatalf("%v\n%s\n%q", err, text, tb.page.Problems())
	}
}

func (tb tab) awaitText(selector, text string) {
	tb.t.Helper()
	quoted, _ := json.Marshal(text) // JavaScript lacks some of Go's escapes
	tb.await(fmt.Sprintf("document.querySelector(%q)?.innerText.includes(%s)", selector, quoted))
}

func (tb tab) navigate(fragment string) {
	require.NoError(tb.t, tb.page.Eval(fmt.Sprintf("location.hash = %q", fragment), nil))
}

// press moves the focus to the last button or link with a text, and presses Enter.
func (tb tab) press(text string) {
	tb.t.Helper()
	tb.await(fmt.Sprintf(`(e => (e?.focus(), e === document.activeElement))(
		[...document.querySelectorAll("button, a")].findLast(e => e.textContent === %q))`, text))
	require.NoError(tb.t, tb.page.Key("Enter"))
}

func (tb tab) awaitDialogs(n int) {
	tb.t.Helper()
	tb.await(fmt.Sprint(`document.querySelectorAll("dialog").length === `, n))
}

// tryPassword opens the dialog of the last button "Sign in", and submits it.
func (tb tab) tryPassword(user, password string) {
	tb.t.Helper()
	tb.press("Sign in")
	tb.awaitText("dialog:last-of-type", "plain HTTP")
	require.NoError(tb.t, errors.Join(
		tb.page.Type(user), tb.page.Key("Tab"), tb.page.Type(password), tb.page.Key("Enter")))
}

func (tb tab) signIn(user, password string) {
	tb.t.Helper()
	tb.tryPassword(user, password)
	tb.await(`!document.querySelector("dialog [name=password]")`)
	tb.awaitText("#user", user)
}

// checkLayout checks that the page fits on a phone, and that stored data has not become markup.
func (tb tab) checkLayout() {
	tb.t.Helper()
	tb.await(`document.documentElement.scrollWidth <= 390 && !document.querySelector("main img")`)
}

// TestBrowser runs all visits in one browser, each with its own server.
func TestBrowser(t *testing.T) {
	level.NeedAll(t)
	chromium := browser.ForTest(t)
	for name, visit := range map[string]func(*testing.T, *browser.Browser){
		"phone":       visitOnPhone,
		"on call":     visitOnCall,
		"providers":   findProviders,
		"sign-in":     signInAndUndo,
		"etcd users":  signInToEtcd,
		"editing":     editValues,
		"stale lists": watchLists,
		"purged logs": undoAfterPurge,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			visit(t, chromium)
		})
	}
}

// open opens a page of the console until the test ends.
func (f *fixture) open(chromium *browser.Browser, fragment string, width int) tab {
	page, err := chromium.Open(f.web.URL+fragment, width, 800)
	require.NoError(f.t, err)
	f.t.Cleanup(func() { assert.NoError(f.t, page.Close()) })
	return tab{f, page}
}

// checkProblems fails if the page has had a problem other than a refused call.
func (tb tab) checkProblems() {
	for _, p := range tb.page.Problems() {
		assert.Regexp(tb.t, "status of (40[01349]|503)", p, "the page has a problem")
	}
}

// visitOnPhone uses the console with the keyboard, on a narrow screen.
func visitOnPhone(t *testing.T, chromium *browser.Browser) {
	f := start(t)
	f.create("/app", `{"id":9007199254740993,"s":"a, \"b\": [c]"}`, creatorACL...)
	f.create("/app/"+markup, markup+"\u202e"+strings.Repeat("x", 500))
	f.create("/lines", "a\r\n")
	f.put("\xff"+markup, "\xff\x00")
	b := f.open(chromium, "", 390)
	page := b.page
	b.awaitText("h1", "Standalone server")
	b.await(`document.querySelector("path.s1")?.getAttribute("d")`)
	b.checkLayout()
	require.NoError(t, page.Emulate("screen", "dark"))
	b.await(`getComputedStyle(document.body).backgroundColor === "rgb(16, 20, 24)"`)
	b.awaitText("#recent", "start")
	b.await(`document.querySelector(".graph path.mark title")`)
	b.press("Events")
	b.await(`document.querySelector(".filters + section summary")`)
	b.awaitText(".episode:last-of-type summary", "the server started")
	require.NoError(t, page.Click(".episode:last-of-type summary"))
	b.awaitText("details[open] table", "started at zxid")
	b.checkLayout()
	require.NoError(t, errors.Join(page.Key("/"), page.Type("no such text"), page.Key("Enter")))
	b.awaitText("main", "None.")
	b.press("Traffic")
	b.press("Last 10 minutes")
	b.awaitText("main", "digest:owner")
	b.awaitText("main", "/app/"+markup)
	b.checkLayout()
	b.press("Sessions")
	b.awaitText("main", "1 session in total, 1 on this server.")
	b.press(f.zk.SessionID().String())
	b.awaitText("#details", "Ephemeral znodes")
	b.checkLayout()

	b.browseZnodes()
	b.editZnodes()
	b.press("Changes")
	b.awaitText("table", markup)
	f.create("/later", "")
	b.awaitText("table", "/later")
	b.checkLayout()
	b.useKeys()

	b.press("Sign out")
	b.awaitText("main", "Sign in")
	b.checkProblems()
	f.web.Close()
	b.await(`!document.getElementById("offline").hidden`)
}

func (tb tab) browseZnodes() {
	tb.press("Znodes")
	tb.awaitText(".list", "no access")
	tb.signIn("owner", "sécret€")
	tb.awaitText(".list", "1 child")
	tb.press("app")
	tb.awaitText("pre", `"id": 9007199254740993,`+"\n"+`  "s": "a, \"b\": [c]"`)
	require.NoError(tb.t, tb.page.Key("ArrowRight"))
	tb.awaitText(".list", markup)
	require.NoError(tb.t, errors.Join(
		tb.page.Key("ArrowDown"), tb.page.Key("Enter")))
	tb.awaitText("pre", markup+`\u202e`)
	tb.checkLayout()
	tb.press("Hex")
	tb.awaitText("pre", "3c 69 6d 67")
	tb.checkLayout()
	require.NoError(tb.t, errors.Join(
		tb.page.Key("/"), tb.page.Type("onerror"), tb.page.Key("Enter")))
	tb.awaitText(".list", "/app/"+markup)
}

func (tb tab) editZnodes() {
	tb.navigate("znodes//lines")
	tb.awaitText("#details h2", "/lines")
	tb.press("Edit")
	tb.press("Hex")
	require.NoError(tb.t, tb.page.Eval(`document.querySelector("textarea").value += "62"`, nil))
	tb.press("Save…")
	tb.press("Cancel")
	tb.awaitDialogs(1)
	tb.wantData("/lines", "a\r\n")
	tb.press("Save…")
	tb.press("Save")
	tb.awaitDialogs(0)
	tb.wantData("/lines", "a\r\nb")
	tb.awaitText("#details", "Data, 4 B")

	tb.press("Add child")
	require.NoError(tb.t, errors.Join(
		tb.page.Type("50% #?"), tb.page.Key("Tab"), tb.page.Type("é")))
	tb.press("Create…")
	tb.press("Create")
	tb.awaitText("#details h2", "/lines/50% #?")
	tb.wantData("/lines/50% #?", "é")
	tb.press("Delete")
	tb.set("/lines/50% #?", "newer")
	tb.awaitText("pre", "newer")
	tb.press("Delete")
	tb.awaitText("dialog", "Another client")
	tb.press("Cancel")
	tb.awaitDialogs(0)
	tb.press("Delete")
	tb.press("Delete")
	tb.awaitText("#details", "Data, 4 B")
	tb.want(asOwner, "znode/list", object{"path": "/lines"}, 200, "[]")
}

func (tb tab) useKeys() {
	tb.enableUsers()
	tb.press("etcd")
	tb.awaitText("main", "Sign in")
	tb.signIn("root", "pw")
	tb.press(`\xff` + markup)
	tb.awaitText("pre", "ff 00")
	tb.checkLayout()
	tb.press("Delete")
	tb.press("Delete")
	tb.awaitText(".list", "Nothing found")
	tb.press("New key")
	require.NoError(tb.t, errors.Join(
		tb.page.Type("greeting"), tb.page.Key("Tab"), tb.page.Type("hello")))
	tb.press("Create…")
	tb.press("Create")
	tb.awaitText("pre", "hello")
	tb.navigate("changes/etcd")
	tb.awaitText("table", "deleted")
}
