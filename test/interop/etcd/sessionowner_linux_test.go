package etcd

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/must"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

func TestOwnerOfSessionOnAnotherMember(t *testing.T) {
	t.Parallel()
	e := peertest.NewEnsemble(t, "zebu", "zebu")
	e.Lines = append(e.Lines,
		"admin.enableServer=true", "admin.serverAddress=127.0.0.1", "admin.serverPort=0")
	e.Start(1, 2)
	holder := peertest.Connect(t, time.Minute, e.Member(1).Addr())
	require.NoError(t, holder.AddAuth("digest", []byte("ann:secret")))
	holder.MustCreate("/lock", "", zk.FlagEphemeral)
	e.AwaitSameZxid()

	const owner = " (ann), connected to server 1"
	wait.Until(t, "the owner in a dry run", func() bool {
		return strings.Contains(mustOrder(e, 2, "end-session -n /lock"), owner)
	})
	console := regexp.MustCompile(`http://\S+/console/`).FindString(e.Member(2).LogSinceStart())
	for route, want := range map[string]string{"sessions": `"server":"1"`, "session": owner} {
		wait.Until(t, "the owner in the console's "+route, func() bool {
			query := strings.NewReader(fmt.Sprintf(`{"id":"%#x"}`, holder.SessionID()))
			r := must.Get(http.NewRequest(http.MethodPost, console+"api/"+route, query))(t)
			r.Header.Set("Authorization", "digest super:test")
			resp, err := http.DefaultClient.Do(r)
			require.NoError(t, err)
			defer resp.Body.Close()
			return strings.Contains(string(must.Get(io.ReadAll(resp.Body))(t)), want)
		})
	}
}
