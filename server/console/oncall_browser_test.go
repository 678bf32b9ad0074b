package console

import (
	"errors"
	"fmt"
	"net/url"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/browser"
)

// visitOnCall repairs data without a sign-in, and then stops a client as an administrator.
func visitOnCall(t *testing.T, chromium *browser.Browser) {
	f := start(t)
	f.create("/app", `{"a":1,"b":2,"c":3}`)
	b := f.open(chromium, "#znodes//app", 1280)
	b.restoreVersion()
	b.undoDeletion()
	b.findProvider()
	b.restoreKeys()
	b.lockOut()
	b.stopClient()
	b.checkProblems()
}

func (tb tab) awaitDiff(selector, want string) {
	tb.t.Helper()
	tb.await(fmt.Sprintf(`[...document.querySelectorAll(%q)].map(e => e.textContent).join("|") === %q`,
		selector+" :is(ins, del)", want))
}

func (tb tab) restoreVersion() {
	tb.awaitText("pre", `"a": 1`)
	tb.set("/app", `{"a":7,"b":2,"c":3}`)
	tb.set("/app", `{"a":7,"b":2,"c":"`+markup+`"}`)
	tb.awaitText("pre", markup)

	// Both clicks are in one task, so that the answer cannot come between them.
	require.NoError(tb.t, tb.page.Eval(`document.querySelector(".tabs button:last-child").click();
		document.querySelector(".history button").click()`, nil))
	tb.awaitText(".history", "cancelled")
	tb.press("Search again")
	tb.awaitText(".history", "owner")
	last := `-   "c": 3|+   "c": "` + markup + `"`
	tb.awaitDiff(".history", last)
	require.NoError(tb.t, tb.page.Click("tr:last-child [name=from]"))
	tb.awaitDiff(".history", `-   "a": 1,|+   "a": 7,|`+last)
	tb.press("Restore…")
	tb.awaitText("dialog ins", `"a": 1`)
	tb.press("Restore")
	tb.awaitDialogs(0)
	tb.wantData("/app", `{"a":1,"b":2,"c":3}`)
}

func (tb tab) undoDeletion() {
	tb.create("/app/queue", "")
	tb.create("/app/queue/mail", "hello")
	tb.navigate("znodes//app/queue/mail")
	tb.awaitText("pre", "hello")
	tb.awaitText(".list", "mail")
	tb.delete("/app/queue/mail", "/app/queue")
	tb.awaitText("#details", "does not exist")
	tb.await(`!document.querySelector(".list").innerText.includes("mail")`)
	tb.press("app")
	tb.awaitText("pre", `"a": 1`)
	tb.press("History")
	tb.press("Undo…")
	tb.awaitText("dialog", "This creates 2 znodes")
	tb.want(asOwner, "znode/get", object{"path": "/app/queue"}, 404)
	tb.press("Restore")
	tb.awaitDialogs(0)
	tb.wantData("/app/queue/mail", "hello")
	tb.awaitText(".list", "mail")
}

func (tb tab) findProvider() {
	name := url.QueryEscape("dubbo://10.0.0.7:20880/Shop?interface=Shop&version=2&a=\u202e" + markup)
	tb.create("/app/"+name, "")
	tb.create("/app/bad%3A%2F%2F%ff", "")
	tb.awaitText(".list", "bad%3A%2F%2F%ff")
	tb.press("dubbo://10.0.0.7:20880 2")
	tb.awaitText(".parameters", `\u202e`+markup)
	require.NoError(tb.t, tb.page.Click(".raw summary"))
	tb.awaitText(".raw", name)
	tb.want(asOwner, "znode/search", object{"text": "10.0.0.7:20880"}, 200, name)
}

func (tb tab) restoreKeys() {
	tb.put("k/a", "first")
	tb.put("k/a", "second")
	tb.put("k/b", "")
	tb.deleteKeys("k/")
	tb.press("etcd")
	tb.awaitText("#details", "All keys")
	tb.press("History")
	tb.press("Undo…")
	tb.awaitText("dialog", "This creates 2 keys")
	tb.press("Restore")
	tb.awaitDialogs(0)
	tb.press("k/a")
	tb.awaitText("pre", "second")
	tb.press("History")
	tb.press("Restore…")
	tb.awaitDiff("dialog", "- second|+ first")
	tb.press("Restore")
	tb.awaitDialogs(0)
	tb.awaitText("pre.text", "first")
}

// lockOut gives the znode / to a new user, who must then sign in.
func (tb tab) lockOut() {
	tb.press("Znodes")
	tb.press("Edit ACL")
	tb.press("Remove")
	tb.press("Add an entry")
	require.NoError(tb.t, errors.Join(tb.page.Type("ops"), tb.page.Key("Tab"), tb.page.Type("pw")))
	tb.await(`(e => (e?.click(), e))(document.querySelector("input[name=inherit]"))`)
	tb.press("Save…")
	tb.awaitText("dialog .notice", "You will lock yourself out")
	tb.press("Save anyway")
	tb.awaitDialogs(0)
	tb.awaitText(".list", "Sign in")
	tb.awaitText("#details", "Sign in")
	tb.signIn("ops", "pw")
	tb.awaitText("#details", "digest:ops:x")
	tb.awaitText("#details", "New children get this ACL")
	tb.press("Edit ACL")
	tb.await(`document.querySelector("input[name=inherit]:checked") &&
		document.querySelectorAll("dialog .acl").length === 1`)
	tb.press("Cancel")
	tb.awaitDialogs(0)
}

// stopClient limits the test's own client, and then ends its session.
func (tb tab) stopClient() {
	tb.press("Traffic")
	tb.press("Last 10 minutes")
	tb.await(`(e => (e?.click(), e))(document.querySelector("button[title*='digest:owner']"))`)
	tb.awaitText("dialog", "identity owner")
	const choose = `document.querySelector("select").value = "identity owner"`
	require.NoError(tb.t, tb.page.Eval(choose, nil))
	require.NoError(tb.t, tb.page.Type("7"))
	tb.press("Limit")
	tb.awaitText("#limits", "identity owner\t7")
	tb.press("Remove…")
	tb.press("Remove")
	tb.awaitText("#result", "Rate limit removed")
	assert.Empty(tb.t, tb.Server.AdminActions().Limits)

	id := tb.zk.SessionID().String()
	tb.navigate("sessions/" + id)
	tb.awaitText("#details", id)
	tb.press("End session…")
	tb.awaitText("dialog", "fencing token")
	tb.press("End session")
	tb.awaitText("#result", id+" is disconnected")
	tb.press("Events")
	tb.await(`document.querySelector("main").textContent.includes("termination of session ` + id + `")`)
}
