package live

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/wait"
)

// firefox is a headless Firefox. It speaks Marionette: "LENGTH:JSON" over TCP.
type firefox struct {
	t    *testing.T
	conn net.Conn
	in   *bufio.Reader
}

// firefoxSettings choose a free port, and keep Firefox from contacting other hosts.
const firefoxSettings = `user_pref("marionette.port", 0);
user_pref("network.dns.disabled", true);
user_pref("network.proxy.type", 0);
user_pref("network.captive-portal-service.enabled", false);
user_pref("network.connectivity-service.enabled", false);
user_pref("browser.download.folderList", 2);
user_pref("browser.download.dir", %q);
`

func startFirefox(t *testing.T, downloads string) *firefox {
	program, err := exec.LookPath("firefox-esr")
	if err != nil && os.Getenv("CI") == "" {
		t.Skip("no firefox-esr on PATH (Debian package firefox-esr)")
	}
	require.NoError(t, err)
	profile := t.TempDir()
	settings := fmt.Appendf(nil, firefoxSettings, downloads)
	require.NoError(t, os.WriteFile(filepath.Join(profile, "user.js"), settings, 0o600))
	cmd := exec.CommandContext(t.Context(), program, "--headless", "--marionette", "--profile", profile)
	cmd.Env = append(os.Environ(), "HOME="+profile)
	cmd.Stderr = io.Discard // a pipe, so that Wait also waits for the child processes
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the test's context has killed it
	f := &firefox{t: t}
	wait.Within(t, 2*time.Minute, "Firefox listens", func() error {
		port, err := os.ReadFile(filepath.Join(profile, "MarionetteActivePort"))
		if err == nil {
			f.conn, err = net.Dial("tcp", "127.0.0.1:"+strings.TrimSpace(string(port)))
		}
		return err
	})
	t.Cleanup(func() { f.conn.Close() })
	f.in = bufio.NewReader(f.conn)
	f.receive(new(any)) // the greeting
	f.call("NewSession", map[string]any{}, nil)
	f.call("SetWindowRect", map[string]any{"width": 1366, "height": 736}, nil)
	return f
}

func (f *firefox) receive(into any) {
	var length int
	_, err := fmt.Fscanf(f.in, "%d:", &length)
	require.NoError(f.t, err)
	raw := make([]byte, length)
	_, err = io.ReadFull(f.in, raw)
	require.NoError(f.t, err)
	require.NoError(f.t, json.Unmarshal(raw, into))
}

// call runs a WebDriver command, and decodes its value unless that is nil.
func (f *firefox) call(command string, parameters map[string]any, value any) {
	f.t.Helper()
	raw, err := json.Marshal([]any{0, 1, "WebDriver:" + command, parameters})
	require.NoError(f.t, err)
	_, err = fmt.Fprintf(f.conn, "%d:%s", len(raw), raw)
	require.NoError(f.t, err)
	var failure any
	f.receive(&[]any{new(int), new(int), &failure, &struct{ Value any }{value}})
	require.Nil(f.t, failure, "%s %v", command, parameters)
}

// text returns the value of an expression when the page has finished its requests.
func (f *firefox) text(expression string) (text string) {
	f.t.Helper()
	f.call("ExecuteScript", map[string]any{"script": `return (async () => {
		while (!lab.live.idle) await new Promise((done) => setTimeout(done, 15));
		return String(` + expression + `);
	})()`}, &text)
	return text
}

func (f *firefox) click(selector string) {
	f.t.Helper()
	f.text("0")
	var element map[string]string
	f.call("FindElement", map[string]any{"using": "css selector", "value": selector}, &element)
	for _, id := range element {
		f.call("ElementClick", map[string]any{"id": id}, nil)
	}
}

func (f *firefox) screenshot(name any) {
	if *screenshots != "" {
		var png []byte
		f.call("TakeScreenshot", map[string]any{"full": false}, &png)
		file := filepath.Join(*screenshots, fmt.Sprint("firefox-", name, ".png"))
		require.NoError(f.t, os.WriteFile(file, png, 0o644))
	}
}

// TestFirefox takes the tour, and runs, edits and saves a scenario.
func TestFirefox(t *testing.T) {
	level.NeedLong(t)
	downloads, url := t.TempDir(), serve(t).URL
	f := startFirefox(t, downloads)
	f.call("Navigate", map[string]any{"url": url}, nil)
	f.click(`[data-do="tour"]`)
	for i, step := range tourSteps {
		assert.Contains(t, f.text(tourTitle), fmt.Sprint(i+1, " of "))
		assert.Contains(t, f.text(moment), step.moment[0])
		assert.Contains(t, f.text(paintedLabels+".map((l) => l.text)"), "S3")
		assert.Empty(t, f.text(status))
		f.screenshot(i + 1)
		f.click(`[data-do="next"]`)
	}
	f.text("0")
	f.call("Back", map[string]any{}, nil)
	assert.Equal(t, "#tour=10 false", f.text(`location.hash + " " + document.getElementById("tour").hidden`))

	f.call("Navigate", map[string]any{"url": url + "/#seed=2&scenario=split-votes"}, nil)
	f.click(`[data-do="end"]`)
	assert.Contains(t, f.text(figures), "Write outage\t811 ms\t2.99 s")
	assert.Equal(t, "true", f.text(panelsInView))
	f.screenshot("scenario")
	f.click(`.with-scenario [data-do="edit"]`)
	f.text(editorText + ` += "at 3900ms crash all"`)
	f.click(`[data-do="save"]`)
	wait.Until(t, "the file is saved", func() bool {
		saved, _ := os.ReadFile(filepath.Join(downloads, "mine.txt"))
		return strings.HasSuffix(string(saved), "power leader\nat 3900ms crash all")
	})
	f.click(`[data-do="apply"]`)
	assert.Contains(t, f.text(figures), "No leader after crash S1 S2 S3 S4 at 3.9 s")
}
