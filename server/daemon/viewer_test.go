package daemon

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/internal/client"
	"zebu/test/harness/certstest"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
	"zebu/test/harness/zoocfg"
)

// The members require certificates. Only server 2 has a client, and the visitors ask server 1.
func TestConsoleWithCertificatesShowsOtherMembers(t *testing.T) {
	base, authority := peertest.FreePorts(t, 8), certstest.Authority(t, "ca")
	store := certstest.Dir(t, certstest.Member(t, authority, "127.0.0.1"), authority)
	for i := range 2 {
		dir := t.TempDir()
		text := fmt.Sprintf("dataDir=%s\ninitLimit=10\nsyncLimit=5\npreAllocSize=1024\n"+
			"admin.serverAddress=127.0.0.1\nadmin.serverPort=%d\nsslQuorum=true\n"+
			"ssl.quorum.keyStore.location=%s\nssl.quorum.trustStore.location=%[3]s\n"+
			"admin.forceHttps=true\nadmin.needClientAuth=true\nzebu.admin.anonymous=deny\n"+
			"zebu.admin.viewers=x509:CN=a,O=b; x509:CN=oncall\n", dir, base+i, store)
		for n := range 2 {
			text += fmt.Sprintf("server.%d=127.0.0.1:%d:%d;127.0.0.1:%d\n",
				n+1, base+2+n, base+4+n, base+6+n)
		}
		start(t, Options{Config: zoocfg.LoadMember(t, dir, i+1, text), Log: zap.NewNop()})
	}
	zk, err := client.New(client.Options{Servers: fmt.Sprint("127.0.0.1:", base+7)})
	require.NoError(t, err)
	defer zk.Close(t.Context())
	wait.NoError(t, "a write", func() error {
		_, err := zk.Set(t.Context(), "/", nil, -1)
		return err
	})
	ask := func(user, method string, port int, path string) string {
		config := certstest.ServerConfig(t, authority, certstest.Client(t, authority, user))
		config = &tls.Config{Certificates: config.Certificates, InsecureSkipVerify: true}
		transport := &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}
		r, _ := http.NewRequestWithContext(t.Context(), method,
			fmt.Sprint("https://127.0.0.1:", port, path), strings.NewReader(`{"kind":"session"}`))
		resp, err := transport.RoundTrip(r)
		require.NoError(t, err)
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body)
		return string(body)
	}
	for user, want := range map[string]bool{"oncall": true, "app": false} {
		wait.NoError(t, "the events for "+user, func() error {
			for _, got := range []string{
				ask(user, "POST", base, "/console/api/events"),
				ask(user, "GET", base+1, "/zebu/events?kind=session"),
			} {
				require.NotContains(t, got, zk.SessionID().String(),
					"%s gets the id of a session", user)
				if strings.Contains(got, "writes from") != want {
					return fmt.Errorf("got %s; want the client: %t", got, want)
				}
			}
			return nil
		})
	}
}
