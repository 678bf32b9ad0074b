package daemon

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/test/harness/browser"
	"zebu/test/harness/level"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
	"zebu/test/harness/zoocfg"
)

const (
	asSuper     = "digest super:test"
	superDigest = "DigestAuthenticationProvider.superDigest=super:D/InIHSb7yEEbrWz8b9l71RjZJU=\n"
)

// TestConsoleShowsElection watches an ensemble of three in the console while its leader stops.
func TestConsoleShowsElection(t *testing.T) {
	base := peertest.FreePorts(t, 12)
	var stops []func()
	for i := range 3 {
		stops = append(stops, startWithConsole(t, base, i))
	}
	await := func(server int, want ...string) (roles []string) {
		wait.NoError(t, fmt.Sprint(want), func() error {
			roles = consoleRoles(base + server)
			if !slices.Equal(slices.Sorted(slices.Values(roles)), want) {
				return fmt.Errorf("the roles are %q", roles)
			}
			return nil
		})
		return roles
	}
	leader := slices.Index(await(0, "follower 0", "follower 0", "leader 0"), "leader 0")
	stops[leader]()
	other := (leader + 1) % 3
	await(other, "follower 0", "leader 0", "unreachable -")

	resp, err := http.Get(fmt.Sprint("http://127.0.0.1:", base+other))
	require.NoError(t, err)
	defer resp.Body.Close()
	assert.Equal(t, http.StatusOK, resp.StatusCode)
	assert.Equal(t, "/console/", resp.Request.URL.Path)
}

// TestConsoleShowsOutage opens a page of a member that is alone, and then starts the others.
func TestConsoleShowsOutage(t *testing.T) {
	level.NeedAll(t)
	base := peertest.FreePorts(t, 12)
	startWithConsole(t, base, 0)
	url := fmt.Sprintf("http://127.0.0.1:%d/console/#znodes", base)
	page, err := browser.ForTest(t).Open(url, 1280, 800)
	require.NoError(t, err)
	await := func(condition string) {
		t.Helper()
		err := page.Await(condition, 90)
		var text string
		page.Eval("document.body.innerText", &text)
		require.NoError(t, err, text)
	}
	await(`/^No (leader|quorum): .*2 and .*3.*Start the missing servers.*\d s.*0x0$/s
		.test(document.getElementById("outage").innerText)`)
	await(`document.querySelector("main .notice")`)

	startWithConsole(t, base, 1)
	startWithConsole(t, base, 2)
	await(`document.getElementById("outage").offsetHeight === 0`)
	await(`document.querySelector(".list")?.innerText.includes("zookeeper")`)
	require.NoError(t, page.Click("nav a"))
	await(`document.querySelector(".graph:last-child")?.getBoundingClientRect().bottom <= 800`)
}

// startWithConsole starts member i of three, with its AdminServer on port base+i.
func startWithConsole(t *testing.T, base, i int) (stop func()) {
	return startInDir(t, t.TempDir(), base, i, "")
}

// startInDir is startWithConsole with a data directory and further settings.
func startInDir(t *testing.T, dir string, base, i int, settings string) (stop func()) {
	text := fmt.Sprintf("dataDir=%s\ninitLimit=10\nsyncLimit=5\npreAllocSize=1024\n"+
		"admin.serverAddress=127.0.0.1\nadmin.serverPort=%d\nzebu.admin.anonymous=auto\n"+
		superDigest, dir, base+i) + settings
	for n := range 3 {
		text += fmt.Sprintf("server.%d=127.0.0.1:%d:%d;127.0.0.1:%d\n", n+1, base+3+n, base+6+n, base+9+n)
	}
	return start(t, Options{Config: zoocfg.LoadMember(t, dir, i+1, text), Log: zap.NewNop()})
}

// consoleRoles returns the role and the lag of each member.
func consoleRoles(port int) (roles []string) {
	url := fmt.Sprintf("http://127.0.0.1:%d/console/api/overview", port)
	resp, err := http.Post(url, "application/json", strings.NewReader("{}"))
	if err != nil {
		return nil
	}
	defer resp.Body.Close()
	var overview struct {
		Members []struct {
			Role string
			Lag  *int64
		}
	}
	json.NewDecoder(resp.Body).Decode(&overview)
	for _, m := range overview.Members {
		lag := "-"
		if m.Lag != nil {
			lag = fmt.Sprint(*m.Lag)
		}
		roles = append(roles, m.Role+" "+lag)
	}
	return roles
}
