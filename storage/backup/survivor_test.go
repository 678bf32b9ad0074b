package backup

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// dialSurvivor connects to a server without a leader, which reports only its position. The host
// "hung" never answers.
func dialSurvivor(_ context.Context, _, addr string) (net.Conn, error) {
	near, far := net.Pipe()
	if strings.HasPrefix(addr, "hung:") {
		return near, nil
	}
	go func() {
		defer far.Close()
		r, err := http.ReadRequest(bufio.NewReader(far))
		if err == nil && r.URL.Path == Path+"position" {
			fmt.Fprintf(far, "HTTP/1.0 200 OK\r\nContent-Type: %s\r\n\r\n", ContentType)
			NewWriter(far).Position(&Position{Config: threeMembers, WholeLog: true})
		}
	}()
	return near, nil
}

func TestHungMemberIsWaitedForOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := NewClient(ClientOptions{Servers: []string{"a", "hung"}, DialTLS: dialSurvivor})
		require.NoError(t, err)
		start, warnings := time.Now(), ""
		var waited time.Duration
		j := Job{Client: c, Path: t.TempDir(), Survivor: true}
		j.Warn = func(err error) {
			warnings += err.Error() + "\n"
			waited = time.Since(start)
		}
		_, err = j.Run(t.Context())
		for _, want := range []string{"hung:8080: no response", "a:8080 has no leader"} {
			if !strings.Contains(warnings, want) {
				t.Errorf("got %v and the warnings %q, want %q in them", err, warnings, want)
			}
		}
		if waited >= 2*positionTimeout {
			t.Errorf("the snapshot begins after %v, want one wait of %v", waited, positionTimeout)
		}
	})
}
