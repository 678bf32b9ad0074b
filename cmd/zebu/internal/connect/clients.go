package connect

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"

	"zebu/internal/client/connlist"
	"zebu/internal/client/fourletter"
)

// AccessAdvice names the steps after which a command can list the clients of a server.
const AccessAdvice = "For zebu, run the command on the server's host as root, or pass the " +
	"credentials of super with --auth. For ZooKeeper, enable its AdminServer, and add " +
	"http://HOST:PORT to --server unless its port is 8080."

// AccessError means that a server runs, but does not show its clients to this user.
type AccessError struct{ Reason string }

// Error implements error.
func (e *AccessError) Error() string { return e.Reason + ". " + AccessAdvice }

// Connections returns the client connections of a member.
func (t *Target) Connections(ctx context.Context, m *Member) (*connlist.Response, error) {
	return list(ctx, t, m, "connections", connlist.ParseCons, "cons")
}

// Ephemerals returns the ephemeral znodes of all sessions.
func (t *Target) Ephemerals(ctx context.Context, m *Member) (*connlist.Ephemerals, error) {
	return list(ctx, t, m, "dump", connlist.ParseDump, "dump")
}

// Watches returns the data watches on a member.
func (t *Target) Watches(ctx context.Context, m *Member) (*connlist.Watches, error) {
	return list(ctx, t, m, "watches_by_path", connlist.ParseWatches, "wchp", "wchc")
}

// MemberAt returns the member with this client port. If there is none, it returns a member that has
// only that port.
func MemberAt(members []Member, addr string) *Member {
	for _, m := range members {
		if cmp.Or(m.Client, m.Unconfirmed) == addr {
			return &m
		}
	}
	return &Member{Unconfirmed: addr, NoAdmin: "its AdminServer is unknown"}
}

// list returns the first complete response to an AdminServer command or to the equivalent
// four-letter words. The words show the same to every client, so few servers allow them.
func list[T any](
	ctx context.Context, t *Target, m *Member, command string, parse func(string) *T,
	words ...string,
) (*T, error) {
	reason := cmp.Or(m.Silent, m.NoAdmin)
	ask := func(commandsURL string, credentials bool) *T {
		result := new(T)
		if err := t.runCommand(ctx, commandsURL+"/"+command, credentials, result); err != nil {
			reason = "AdminServer: " + FailureReason(err, t.Timeout)
			return nil
		}
		return result
	}
	if m.Socket != "" || (m.Admin != "" && m.Silent == "") {
		if result := ask(m.CommandsURL(""), true); result != nil {
			return result, nil
		}
	}
	if url := t.spareSocket(ctx, m); url != "" {
		if result := ask(url+defaultCommands, false); result != nil {
			return result, nil
		}
	}
	addr := cmp.Or(m.Client, m.Unconfirmed)
	if addr == "" {
		return nil, &AccessError{reason}
	}
	for _, word := range words {
		switch text, err := t.ask(ctx, addr, word); {
		case err == nil, errors.Is(err, fourletter.ErrNoAnswer) && text != "": // an empty list
			return parse(text), nil
		case !errors.Is(err, fourletter.ErrNotAllowed):
			return nil, errors.New(FailureReason(err, t.Timeout))
		}
	}
	// A guess comes last, because a firewall can make it wait.
	if url := t.guessCommandsURL(ctx, m); url != "" {
		if result := ask(url, false); result != nil {
			return result, nil
		}
	}
	return nil, &AccessError{reason}
}

// spareSocket returns the URL of a local socket that [Target.Find] has passed over for the
// AdminServer, or "".
func (t *Target) spareSocket(ctx context.Context, m *Member) string {
	addr := cmp.Or(m.Client, withoutScheme(m.Etcd))
	if m.Socket != "" || m.Admin == "" || addr == "" {
		return ""
	}
	c := new(contact)
	(&search{Target: t}).trySocket(ctx, c, addr, false)
	return c.Socket
}

// guessCommandsURL looks for the AdminServer of a member that has not announced it, as ZooKeeper
// does not. The result must get no credentials. It is "" unless that server has the member's client
// port.
func (t *Target) guessCommandsURL(ctx context.Context, m *Member) string {
	scheme, port := "http", defaultAdminPort
	for _, n := range t.names {
		if n.scheme != "" {
			scheme, port = n.scheme, portOf(n.admin)
		}
	}
	if !m.isApache || (scheme == "http" && !t.allowsHTTP()) {
		return ""
	}
	url := scheme + "://" + net.JoinHostPort(hostOf(m.Client), port) + defaultCommands
	var config struct {
		Port int `json:"client_port"`
	}
	err := t.runCommand(ctx, url+"/configuration", false, &config)
	if err != nil || strconv.Itoa(config.Port) != portOf(m.Client) {
		return ""
	}
	return url
}

// runCommand decodes the response to a command of an AdminServer.
func (t *Target) runCommand(ctx context.Context, url string, credentials bool, result any) error {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	resp, err := t.call(ctx, http.MethodGet, url, credentials)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, connlist.MaxSize+1))
	var head struct{ Command, Error string }
	switch {
	case err != nil:
		return err
	case len(body) > connlist.MaxSize:
		return fmt.Errorf("response of more than %d bytes", connlist.MaxSize)
	case json.Unmarshal(body, &head) != nil || head.Command == "":
		return fmt.Errorf("unexpected response with HTTP status %d", resp.StatusCode)
	case head.Error != "" || resp.StatusCode != http.StatusOK:
		return errors.New(cmp.Or(head.Error, resp.Status))
	}
	return json.Unmarshal(body, result)
}
