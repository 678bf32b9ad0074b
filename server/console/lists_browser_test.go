package console

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/internal/client"
	"zebu/test/harness/browser"
	"zebu/test/harness/must"
)

func watchLists(t *testing.T, chromium *browser.Browser) {
	f := start(t)
	for _, path := range []string{"/long", "/star*", "/starling"} {
		f.create(path, "")
	}
	for i := range pageSize + 10 {
		f.create(fmt.Sprintf("/long/n%d.", i), "")
	}
	b := f.open(chromium, "#znodes//long/n1.", 1280)
	b.press("Show more")
	b.awaitText(".list", "n209.")
	f.delete("/long/n205.", "/starling")
	b.awaitText(".list", "209 children")
	b.awaitNoText(".list", "starling")
	b.awaitText(".list ul .stale", "not updating")
	b.press("Reload")
	b.awaitNoText(".list", "n205.")
	b.awaitText(".list", "n209.")

	b.press("star*")
	b.awaitText("#details h2", "/star*")
	b.press("History")
	b.awaitText(".history", "Versions")
	b.awaitNoText(".history", "Undo")

	other := must.Get(client.New(client.Options{Servers: f.Server.Addr().String()}))(t)
	must.Get(other.Exists(t.Context(), "/", false))(t)
	b.navigate("sessions/" + other.SessionID().String())
	b.awaitText(".list", "2 sessions in total")
	b.awaitText("#details", "End session")
	require.NoError(t, other.Close(t.Context()))
	b.awaitText(".list", "1 session in total")
	b.awaitText("#details", "This session is not open")
	b.awaitNoText("#details", "End session")
	b.checkProblems()
}

func undoAfterPurge(t *testing.T, chromium *browser.Browser) {
	f := start(t, withAuditFile(t), withAuto, func(o *Options) {
		o.Config.Auth.SuperDigest = "super:D/InIHSb7yEEbrWz8b9l71RjZJU="
	})
	f.put("/svc/a", "1")
	f.put("/svc/b", "2")
	f.purgeLogs()
	f.deleteKeysFrom("10.0.0.7", "/svc/")
	b := f.open(chromium, "#etcd", 1280)
	b.awaitText(".list", "not updating")
	b.press("History")
	b.awaitText(".history button.primary", "Sign in")
	b.signIn("super", "test")
	b.awaitText(".history", "10.0.0.7")
	b.awaitNoText(".history", "backup")
	b.press("Undo…")
	b.awaitText("dialog", "This creates 2 keys")
	b.press("Restore")
	b.awaitText("#result", "Restored 2 keys.")
	b.press("/svc/b")
	b.awaitText("pre", "2")
	b.checkProblems()
}
