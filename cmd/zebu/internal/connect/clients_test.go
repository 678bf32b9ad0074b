package connect

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/tooltest"
)

// connectionsServer returns the URL of an AdminServer. It lists the session 1 for requests with
// this Authorization header.
func connectionsServer(t *testing.T, clientPort, authorization string) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Header.Get("Authorization") != authorization:
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprint(w, `{"command": "connections", "error": "this needs an administrator"}`)
		case r.URL.Path == "/commands/configuration":
			fmt.Fprintf(w, `{"command": "configuration", "client_port": %s}`, clientPort)
		default:
			fmt.Fprint(w, `{"command": "connections", "connections": [{"session_id": 1}]}`)
		}
	}))
	t.Cleanup(s.Close)
	return s.URL
}

func TestConnectionsPrefersAdminServer(t *testing.T) {
	allows := tooltest.FakeServer(t, tooltest.Words{"cons": " /127.0.0.1:9[1](sid=0x2)\n"})
	refuses := tooltest.FakeServer(t, tooltest.Words{})
	admin := connectionsServer(t, "", "digest super:right")
	for _, c := range []struct {
		client, password string
		session          int64
	}{{allows, "right", 1}, {allows, "wrong", 2}, {refuses, "right", 1}, {refuses, "wrong", 0}} {
		o := Options{Servers: []string{c.client}, Auth: []string{"digest:super:" + c.password}}
		m := &Member{Client: c.client, Admin: admin, Commands: defaultCommands}
		r, err := newTarget(t, o).Connections(t.Context(), m)
		if c.session == 0 {
			assert.Equal(t, &AccessError{"AdminServer: this needs an administrator"}, err)
			continue
		}
		require.NoError(t, err)
		assert.Equal(t, c.session, r.All()[0].Session)
	}
}

// TestConnectionsOfZooKeeper checks that a guessed AdminServer gets no credentials, and counts only
// if it has the member's client port.
func TestConnectionsOfZooKeeper(t *testing.T) {
	client := tooltest.FakeServer(t, tooltest.Words{})
	for port, isOwn := range map[string]bool{portOf(client): true, "1": false} {
		servers := []string{client, connectionsServer(t, port, "")}
		target := newTarget(t, Options{Servers: servers, Auth: []string{"digest:a:b"}})
		_, err := target.Connections(t.Context(), &Member{Client: client, isApache: true})
		assert.Equal(t, isOwn, err == nil, "%v", err)
	}
}

func TestAdminServerIsNotAlwaysGuessed(t *testing.T) {
	client := tooltest.FakeServer(t, tooltest.Words{})
	admin := connectionsServer(t, portOf(client), "")
	target := newTarget(t, Options{Servers: []string{admin}})
	apache := &Member{Client: client, isApache: true}
	require.NotEmpty(t, target.guessCommandsURL(t.Context(), apache))
	assert.Empty(t, target.guessCommandsURL(t.Context(), &Member{Client: client}), "zebu")
	target.wantsTLS, target.names[0].plainAdmin = true, false
	assert.Empty(t, target.guessCommandsURL(t.Context(), apache), "plain HTTP despite TLS")
}

func TestFailureOfAdminServerIsNoEmptyList(t *testing.T) {
	for body, status := range map[string]int{
		`{}`: http.StatusOK,
		`{"command": "connections", "error": "not serving"}`: http.StatusOK,
		`{"command": "connections"}`:                         http.StatusNotFound,
	} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			fmt.Fprint(w, body)
		}))
		t.Cleanup(s.Close)
		m := &Member{Admin: s.URL, Commands: defaultCommands}
		_, err := newTarget(t, Options{Servers: []string{s.URL}}).Connections(t.Context(), m)
		assert.ErrorAs(t, err, new(*AccessError), body)
	}
}

func TestEmptyListDiffersFromNoResponse(t *testing.T) {
	ask := func(response string) error {
		client := tooltest.FakeServer(t, tooltest.Words{"wchp": response})
		target := newTarget(t, Options{Servers: []string{client}})
		_, err := target.Watches(t.Context(), &Member{Client: client})
		return err
	}
	assert.NoError(t, ask("\n"))
	assert.ErrorContains(t, ask(""), "without a response")
}
