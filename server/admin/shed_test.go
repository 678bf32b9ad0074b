package admin

import (
	"net/http"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/wait"
)

func TestShedConnections(t *testing.T) {
	g := startGuarded(t, nil)
	client, _, err := zk.Connect([]string{g.server.Addr().String()}, time.Minute, zk.WithLogInfo(false))
	require.NoError(t, err)
	defer client.Close()
	_, err = client.Create("/mine", nil, zk.FlagEphemeral, zk.WorldACL(zk.PermAll))
	require.NoError(t, err)
	before := g.server.Conns()[0]
	const bad, ok = http.StatusBadRequest, http.StatusOK
	for _, tt := range []struct {
		body string
		code int
		want string
	}{
		{``, bad, "body is required"},
		{`percentage=5`, bad, "Invalid JSON"},
		{`{"percentage":"many"}`, bad, "Invalid JSON"},
		{`{}`, bad, "Missing required field"},
		{`{"percentage":101}`, bad, "between 0 and 100"},
		{`{"percentage":-1}`, bad, "between 0 and 100"},
		{`{"percentage":"0"}`, ok, `"connections_shed" : 0,`},
		{`{"percentage":100}`, ok, "\"connections_shed\" : 1,\n  \"percentage_requested\" : 100,"},
	} {
		w := g.ask(visitor{auth: asSuper}, "POST /commands/shed_connections", []byte(tt.body))
		assert.Equal(t, tt.code, w.Code, tt.body)
		assert.Contains(t, w.Body.String(), tt.want, tt.body)
	}
	wait.Until(t, "the session has a new connection", func() bool {
		now := g.server.Conns()
		return len(now) == 1 && now[0].Remote != before.Remote && now[0].Session == before.Session
	})
	code, _, _ := ask(t, g.handler, http.MethodPost, "/commands/shed", "", `{"percentage":100}`)
	assert.Equal(t, http.StatusUnauthorized, code, "without credentials")
}
