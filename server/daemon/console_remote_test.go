package daemon

import (
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/test/harness/browser"
	"zebu/test/harness/certstest"
	"zebu/test/harness/level"
	"zebu/test/harness/must"
	"zebu/test/harness/peertest"
	"zebu/test/harness/zoocfg"
)

// remoteTab is the console in a browser on another host.
type remoteTab struct {
	t *testing.T
	*browser.Page
}

func (tb remoteTab) await(condition string) {
	tb.t.Helper()
	if err := tb.Await(condition, 90); err != nil {
		var text string
		tb.Eval("document.body.innerText", &text)
		tb.t.Fatalf("%v\n%s\n%q", err, text, tb.Problems())
	}
}

func (tb remoteTab) awaitText(text string) {
	tb.t.Helper()
	tb.await(fmt.Sprintf("document.body.innerText.includes(%q)", text))
}

func (tb remoteTab) press(label string) {
	tb.t.Helper()
	tb.await(fmt.Sprintf(`(e => (e?.click(), e))([...document.querySelectorAll("button:enabled")]
		.findLast(e => e.textContent === %q))`, label))
}

// createAndTrace creates a child of /, and finds the browser's address in its history.
func (tb remoteTab) createAndTrace(name string) {
	tb.t.Helper()
	tb.press("Add child")
	require.NoError(tb.t, tb.Type(name))
	tb.press("Create…")
	tb.press("Create")
	tb.await(fmt.Sprintf(`document.querySelector("#details h2")?.innerText === "/%s"`, name))
	tb.press("History")
	tb.awaitText("192.0.2.2:")
}

// The test has its own network. The server is zk1.test at 192.0.2.1, and the browser connects from
// 192.0.2.2. The access settings are the defaults.
func TestConsoleFromAnotherHost(t *testing.T) {
	level.NeedAll(t)
	if !peertest.Isolate(t) {
		return
	}
	for _, args := range []string{
		"address add 192.0.2.1 dev lo",
		"address add 192.0.2.2 dev lo",
		"route replace local 192.0.2.1 dev lo table local src 192.0.2.2",
	} {
		out, err := exec.Command("ip", strings.Fields(args)...).CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
	authority := certstest.Authority(t, "ca")
	store := certstest.Dir(t, certstest.Member(t, authority, "zk1.test"), authority)
	dir := t.TempDir()
	text := fmt.Sprintf("dataDir=%s\npreAllocSize=1024\nclientPort=2181\nadmin.serverPort=8080\n"+
		"zebu.admin.hostNames=zk1.test\nadmin.portUnification=true\nadmin.needClientAuth=true\n"+
		"ssl.quorum.keyStore.location=%s\nssl.quorum.trustStore.location=%[2]s\n"+
		"X509AuthenticationProvider.superUser=CN=ops\n"+superDigest, dir, store)
	start(t, Options{Config: zoocfg.LoadMember(t, dir, 1, text), Log: zap.NewNop()})
	chromium := browser.ForTest(t, browser.WithHost("zk1.test", "192.0.2.1"),
		browser.WithCertificate(certstest.Dir(t, certstest.Client(t, authority, "ops"), authority)))

	// HTTP comes first, because HTTPS tells the browser never to use it again.
	plain := remoteTab{t, must.Get(chromium.Open("http://zk1.test:8080/#znodes", 1280, 800))(t)}
	plain.awaitText("this needs an administrator")
	signIn := func(password string) {
		plain.press("Sign in")
		plain.awaitText("plain HTTP")
		require.NoError(t, errors.Join(
			plain.Type("super"), plain.Key("Tab"), plain.Type(password), plain.Key("Enter")))
	}
	signIn("wrong")
	plain.awaitText("Sign-in failed")
	plain.await(`!/--auth|Sign out/.test(document.body.innerText)`)
	plain.press("Cancel")
	plain.await(`!document.querySelector("dialog")`)
	signIn("test")
	plain.awaitText("super · administrator")
	plain.createAndTrace("plain")

	secure := remoteTab{t, must.Get(chromium.Open("https://zk1.test:8080/#znodes", 1280, 800))(t)}
	secure.awaitText("this needs an administrator")
	secure.press("Sign in")
	secure.await(`document.querySelector("dialog select")?.value === "x509"`)
	secure.await(`!document.querySelector("dialog").textContent.includes("plain HTTP")`)
	secure.press("Sign in")
	secure.awaitText("CN=ops · administrator")
	secure.createAndTrace("secure")
}
