package daemon

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/internal/client"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// TestTrafficOfAnotherMember looks at the console of server 1 for a client of server 3.
func TestTrafficOfAnotherMember(t *testing.T) {
	base := peertest.FreePorts(t, 12)
	for i := range 3 {
		startInDir(t, t.TempDir(), base, i, "localSessionsEnabled=true\n")
	}
	zk, err := client.New(client.Options{Servers: fmt.Sprint("127.0.0.1:", base+11)})
	require.NoError(t, err)
	defer zk.Close(t.Context())
	wait.NoError(t, "a session", func() error { return zk.Connected(t.Context()) })
	for i := range 200 {
		_, _ = zk.Exists(t.Context(), fmt.Sprint("/jobs/", i), false)
	}
	await := func(pattern string, get func() (string, error)) {
		t.Helper()
		wait.NoError(t, pattern, func() error {
			text, err := get()
			if err == nil && !regexp.MustCompile(pattern).MatchString(text) {
				err = fmt.Errorf("got %s", text)
			}
			return err
		})
	}

	call := func(name, body string) func() (string, error) {
		return func() (string, error) {
			url := fmt.Sprintf("http://127.0.0.1:%d/console/api/%s", base, name)
			r, _ := http.NewRequest(http.MethodPost, url, strings.NewReader(body))
			r.Header.Set("Authorization", asSuper)
			resp, err := http.DefaultClient.Do(r)
			if err != nil {
				return "", err
			}
			defer resp.Body.Close()
			text, err := io.ReadAll(resp.Body)
			return string(text), err
		}
	}
	await(`"/jobs/\*"[^}]*"servers":\["3"\]`, call("traffic", `{"order":"load","past":true}`))
	await(`"server":"3","kind":"start"`, call("events", `{}`))
	// Only server 3 knows this session, because it is local.
	await(`"open":true`, call("session", fmt.Sprintf(`{"id":"%v"}`, zk.SessionID())))
	await(fmt.Sprintf(`"console":"http://127.0.0.1:%d/console/"`, base+2), call("overview", `{}`))
}
