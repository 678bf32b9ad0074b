package console

import (
	"fmt"
	"strings"
	"testing"

	"zebu/internal/dev/browser"
)

const markup = `<img src=x onerror=alert(1)>`

// tab is the console in a browser.
type tab struct {
	*fixture
	page *browser.Page
}

func (b tab) await(condition string) {
	b.t.Helper()
	if err := b.page.Await(condition, 90); err != nil {
		var text string
		b.page.Eval("document.body.innerText", &text)
		b.t.Fatalf("%v\n%s\n%q", err, text, b.page.Problems())
	}
}

func (b tab) awaitText(selector, text string) {
	b.t.Helper()
	b.await(fmt.Sprintf("document.querySelector(%q)?.innerText.includes(%q)", selector, text))
}

func (b tab) navigate(fragment string) {
	b.must(b.page.Eval(fmt.Sprintf("location.hash = %q", fragment), nil))
}

// press moves the focus to the last button or link with a text, and presses Enter.
func (b tab) press(text string) {
	b.t.Helper()
	b.await(fmt.Sprintf(`(e => (e?.focus(), e === document.activeElement))(
		[...document.querySelectorAll("button, a")].findLast(e => e.textContent === %q))`, text))
	b.must(b.page.Key("Enter"))
}

func (b tab) awaitDialogs(n int) {
	b.t.Helper()
	b.await(fmt.Sprint(`document.querySelectorAll("dialog").length === `, n))
}

func (b tab) signIn(user, password string) {
	b.t.Helper()
	b.awaitText("main", "Sign in")
	b.press("Sign in")
	b.awaitText("dialog", "plain HTTP")
	b.must(b.page.Type(user), b.page.Key("Tab"), b.page.Type(password), b.page.Key("Enter"))
	b.awaitDialogs(0)
}

// checkLayout checks that the page fits on a phone, and that stored data has not become markup.
func (b tab) checkLayout() {
	b.t.Helper()
	b.await(`document.documentElement.scrollWidth <= 390 && !document.querySelector("main img")`)
}

// TestBrowser uses the console with the keyboard, on a screen as narrow as a phone's.
func TestBrowser(t *testing.T) {
	f := start(t)
	f.create("/app", `{"id":9007199254740993,"s":"a, \"b\": [c]"}`, creatorACL...)
	f.create("/app/"+markup, markup+"\u202e"+strings.Repeat("x", 500))
	f.create("/lines", "a\r\n")
	f.put("\xff"+markup, "\xff\x00")
	page, err := browser.ForTest(t).Open(f.web.URL, 390, 800)
	f.must(err)
	b := tab{f, page}
	b.awaitText("h1", "Standalone server")
	b.await(`document.querySelector("path.s1")?.getAttribute("d")`)
	b.checkLayout()
	f.must(page.Emulate("screen", "dark"))
	b.await(`getComputedStyle(document.body).backgroundColor === "rgb(16, 20, 24)"`)
	b.press("Sessions")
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
	for _, p := range page.Problems() {
		if !strings.Contains(p, "status of 401") && !strings.Contains(p, "status of 409") {
			t.Error(p)
		}
	}
	f.web.Close()
	b.await(`!document.getElementById("offline").hidden`)
}

func (b tab) browseZnodes() {
	b.press("Znodes")
	b.signIn("owner", "sécret€")
	b.press("app")
	b.awaitText("pre", `"id": 9007199254740993,`+"\n"+`  "s": "a, \"b\": [c]"`)
	b.must(b.page.Key("ArrowRight"))
	b.awaitText(".list", markup)
	b.must(b.page.Key("ArrowDown"), b.page.Key("Enter"))
	b.awaitText("pre", markup+`\u202e`)
	b.checkLayout()
	b.press("Hex")
	b.awaitText("pre", "3c 69 6d 67")
	b.checkLayout()
	b.must(b.page.Key("/"), b.page.Type("onerror"), b.page.Key("Enter"))
	b.awaitText(".list", "/app/"+markup)
}

func (b tab) editZnodes() {
	b.navigate("znodes//lines")
	b.awaitText("#details h2", "/lines")
	b.press("Edit")
	b.awaitText("dialog", "Data in hex")
	b.must(b.page.Eval(`document.querySelector("textarea").value += "62"`, nil))
	b.press("Save…")
	b.press("Cancel")
	b.awaitDialogs(1)
	b.wantData("/lines", "a\r\n")
	b.press("Save…")
	b.press("Save")
	b.awaitDialogs(0)
	b.wantData("/lines", "a\r\nb")
	b.awaitText("#details", "Data, 4 B")

	b.press("Add child")
	b.must(b.page.Type("50% #?"), b.page.Key("Tab"), b.page.Type("é"))
	b.press("Create…")
	b.press("Create")
	b.awaitText("#details h2", "/lines/50% #?")
	b.wantData("/lines/50% #?", "é")
	b.must(b.zk.Set(b.t.Context(), "/lines/50% #?", []byte("newer"), -1))
	b.press("Delete")
	b.press("Delete")
	b.awaitText("dialog", "Another client")
	b.press("Cancel")
	b.awaitDialogs(0)
	b.press("Reload")
	b.awaitText("pre", "newer")
	b.press("Delete")
	b.press("Delete")
	b.awaitText("#details", "Data, 4 B")
	b.want(asOwner, "znode/list", object{"path": "/lines"}, 200, "[]")
}

func (b tab) useKeys() {
	b.enableUsers()
	b.press("etcd")
	b.signIn("root", "pw")
	b.press(`\xff` + markup)
	b.awaitText("pre", "ff 00")
	b.checkLayout()
	b.press("Delete")
	b.press("Delete")
	b.awaitText(".list", "Nothing found")
	b.press("New key")
	b.must(b.page.Type("greeting"), b.page.Key("Tab"), b.page.Type("hello"))
	b.press("Create…")
	b.press("Create")
	b.awaitText("pre", "hello")
	b.navigate("changes/etcd")
	b.awaitText("table", "deleted")
}
