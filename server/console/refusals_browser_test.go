package console

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/proto"
	"zebu/test/harness/browser"
	"zebu/test/harness/must"
)

// setText replaces the text of the dialog's data field.
func (tb tab) setText(text string) {
	tb.t.Helper()
	// A closed dialog stays in the document until the next frame.
	tb.await(`(e => (e?.focus(), e?.select(), e === document.activeElement))(
		document.querySelector("dialog[open] textarea"))`)
	require.NoError(tb.t, tb.page.Type(text))
}

func (tb tab) awaitField(want string) {
	tb.t.Helper()
	tb.await("document.querySelector('dialog[open] textarea')?.value === `" + want + "`")
}

// confirm presses the button of a form, and then that of its confirmation.
func (tb tab) confirm(verb string) {
	tb.t.Helper()
	tb.press(verb + "…")
	tb.press(verb)
}

func signInAndUndo(t *testing.T, chromium *browser.Browser) {
	f := start(t)
	require.NoError(t, f.zk.AddAuth(t.Context(), "digest", []byte("alice:ends in a space ")))
	f.create("/mine", "", creatorACL...)
	f.create("/tree", "", append(creatorACL, proto.ACL{Perms: proto.PermRead, ID: anyone})...)
	f.create("/tree/a", "")
	f.create("/tree/b", "")
	f.delete("/tree/a", "/tree/b", "/tree")
	b := f.open(chromium, "#znodes//mine", 1280)
	b.awaitText("#details", "The ACL does not allow")

	b.tryPassword("alice", "ends in a space")
	b.awaitText("dialog:last-of-type", "This password opens nothing")
	b.press("Sign in anyway")
	b.awaitText("#user", "alice · unconfirmed")

	b.navigate("znodes//")
	b.awaitText("#details", "Children")
	b.press("History")
	b.press("Undo…")
	b.awaitText("dialog", "do not allow you to restore 2 znodes")
	b.await(`document.querySelector("dialog [type=submit]").disabled`)
	b.signIn("alice", "ends in a space ")
	b.awaitText("#user", "alice · user")
	b.awaitText("dialog", "This creates 3 znodes")
	b.press("Restore")
	b.awaitDialogs(0)
	b.awaitText("#result", "Restored 3 znodes.")
	b.awaitText(".list", "tree")

	b.press("Sign out")
	b.await(`document.getElementById("user").innerText === ""`)
	b.navigate("znodes//tree")
	b.awaitText("#details h2", "/tree")
	b.press("Edit")
	b.setText("my text")
	b.confirm("Save")
	b.awaitText("dialog:last-of-type", "The ACL does not allow")
	b.signIn("owner", "sécret€")
	b.press("Save")
	b.awaitDialogs(0)
	b.awaitText("pre", "my text")
	b.checkProblems()
}

func signInToEtcd(t *testing.T, chromium *browser.Browser) {
	f := start(t)
	f.create("/mine", "", creatorACL...)
	f.put("/app/key-1", "old")
	f.enableUsers()
	b := f.open(chromium, "#etcd//app/key-1", 1280)
	b.awaitText("main", "Sign in as an etcd user")
	require.NoError(t, b.page.Click("#account"))
	b.awaitText("dialog h2", "etcd user")
	b.press("Cancel")
	b.awaitDialogs(0)

	// A sign-in keeps the tab and the search.
	b.signIn("reader", "pw")
	require.NoError(t, errors.Join(b.page.Click("form input"), b.page.Type("/app/")))
	b.press("History")
	b.awaitText(".history", "role root")
	b.signIn("root", "pw")
	b.awaitText(".history", "Versions")
	b.await(`document.querySelector("form input").value === "/app/"`)

	b.press("Now")
	b.press("Edit")
	b.setText("my text")
	token := get[string](f, nil, "etcd/signin", object{"user": "root", "password": "pw"})
	// A new password ends the user's tokens.
	must.Get(pb.NewAuthClient(f.Etcd).UserChangePassword(withToken(t, token),
		&pb.AuthUserChangePasswordRequest{Name: "root", Password: "new"}))(t)
	b.confirm("Save")
	b.awaitText("dialog:last-of-type", "sign-in has expired")
	b.await(`document.getElementById("account").innerText === "Sign in"`)
	b.signIn("root", "new")
	b.press("Save")
	b.awaitDialogs(0)
	b.awaitText("pre", "my text")

	b.navigate("znodes//mine")
	b.awaitText("#details", "The ACL does not allow")
	b.signIn("owner", "sécret€")
	b.awaitText("#details", "digest:owner:x")
	b.awaitText("#user", "root")
	b.checkProblems()
}

func editValues(t *testing.T, chromium *browser.Browser) {
	f := start(t)
	const writing = "👨\u200d👩\u200d👧 می\u200cخواهم"
	f.create("/text", "one\r\n"+writing+"\r\n")
	b := f.open(chromium, "#znodes//text", 1280)
	b.awaitText("pre", "one\n"+writing)
	b.press("Edit")
	b.awaitField("one\n" + writing + "\n")
	b.setText("two\n" + writing)
	b.confirm("Save")
	b.awaitDialogs(0)
	f.wantData("/text", "two\r\n"+writing)

	b.awaitText("pre", "two")
	b.press("Add child")
	require.NoError(t, b.page.Type("binary"))
	b.setText("a")
	b.press("Hex")
	b.awaitField("61")
	b.setText("ff 00")
	b.press("Text")
	b.awaitText("dialog", "Only hex can keep")
	b.awaitField("ff 00")
	b.confirm("Create")
	b.awaitText("#details h2", "/text/binary")
	f.wantData("/text/binary", "\xff\x00")

	b.navigate("znodes//text")
	b.awaitText("pre", "two")
	b.saveAfterConflict("theirs", func() { f.set("/text", "theirs") })
	f.wantData("/text", "mine")
	b.saveACLAfterConflict()
	f.put("k", "old")
	b.navigate("etcd/k")
	b.awaitText("pre", "old")
	b.saveAfterConflict("deleted", func() { f.deleteKeys("k") })
	b.saveAfterConflict("theirs", func() { f.put("k", "theirs") })
	b.saveSlowly()
	b.checkProblems()
}

func (tb tab) saveAfterConflict(shown string, change func()) {
	tb.press("Edit")
	tb.setText("mine")
	change()
	tb.confirm("Save")
	tb.awaitDialogs(1)
	tb.awaitText(".conflict", shown)
	tb.awaitField("mine")
	tb.confirm("Save")
	tb.awaitDialogs(0)
	tb.awaitText("pre", "mine")
}

func (tb tab) saveACLAfterConflict() {
	tb.press("Edit ACL")
	tb.press("Add an entry")
	require.NoError(tb.t, errors.Join(tb.page.Type("ops"), tb.page.Key("Tab"), tb.page.Type("pw")))
	theirs := append(creatorACL, proto.ACL{Perms: proto.PermAll, ID: anyone})
	must.Get(tb.zk.SetACL(tb.t.Context(), "/text", theirs, -1))(tb.t)
	tb.press("Save…")
	tb.awaitText("dialog", "digest:owner:x")
	tb.confirm("Save")
	tb.awaitDialogs(0)
	tb.want(asOwner, "znode/get", object{"path": "/text"}, 200, "owner:x", "ops:x", "anyone")
}

// saveSlowly holds a request back. Its dialog must not close as if it were cancelled.
func (tb tab) saveSlowly() {
	require.NoError(tb.t, tb.page.Eval(`{
		const send = fetch, released = new Promise(done => window.release = done);
		window.fetch = async (url, o) => (url.endsWith("put") && await released, send(url, o));
	}`, nil))
	tb.press("Edit")
	tb.setText("slow")
	tb.confirm("Save")
	tb.await(`!document.querySelector("dialog:last-of-type button:enabled")`)
	require.NoError(tb.t, errors.Join(tb.page.Key("Escape"), tb.page.Key("Escape")))
	require.NoError(tb.t, tb.page.AwaitFrame())
	var open int
	require.NoError(tb.t, tb.page.Eval(`document.querySelectorAll("dialog[open]").length`, &open))
	assert.Equal(tb.t, 2, open)
	require.NoError(tb.t, tb.page.Eval(`release()`, nil))
	tb.awaitDialogs(0)
	tb.awaitText("pre", "slow")
}

func (tb tab) awaitNoText(selector, text string) {
	tb.t.Helper()
	tb.await(fmt.Sprintf("document.querySelector(%q)?.innerText.includes(%q) === false",
		selector, text))
}
