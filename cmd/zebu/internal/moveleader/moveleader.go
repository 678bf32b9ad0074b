// Package moveleader is 'zebu move-leader'. It sends the AdminServer's command move_leader to the
// servers of an ensemble until it reaches the leader.
package moveleader

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"slices"
	"sync/atomic"
	"time"

	"zebu/cmd/zebu/internal/connect"
	"zebu/internal/monitor/journal"
	"zebu/internal/text/terminal"
	"zebu/internal/text/ui"
	"zebu/proto"
)

const (
	// timeout is how long one server may take. It is longer than the server's own limits.
	timeout = 20 * time.Second
	// maxAnswer is the largest answer that is read, in bytes.
	maxAnswer = 64 << 10
)

// Options are the arguments of [Run].
type Options struct {
	Target     *connect.Target
	CommandURL string  // admin.commandURL; if it is "", each server names its own
	To         []int64 // the meanings of the id that the user has typed; nil lets the leader choose
	JSON       bool
}

// answer is the result of the command move_leader.
type answer struct {
	Server *int64 `json:"server_id"`
	Leader *int64 `json:"leader_id"`
	Error  string `json:"error"`
}

// Run moves the leader, and prints the result.
func Run(ctx context.Context, o Options, out io.Writer) error {
	members, missing, err := o.Target.FindAdminServers(ctx)
	if err != nil {
		return err
	}
	to, err := chooseID(o.To, members)
	if err != nil {
		return err
	}
	var problems []error
	var leader *int64 // as a member on this machine has named it
	for _, m := range members {
		if m.Silent != "" {
			problems = append(problems, errors.New(m.Silent))
			continue
		}
		url := m.CommandsURL(o.CommandURL) + "/move_leader"
		if o.To != nil {
			url += fmt.Sprintf("?to=%d", to)
		}
		a, mayHaveMoved, err := post(ctx, o.Target, url)
		if err == nil {
			return a.print(out, o.JSON)
		}
		err = fmt.Errorf("%s: %w", m.AdminURL(), err)
		if mayHaveMoved { // the next server might be the new leader, and move it again
			return err
		}
		problems = append(problems, err)
		if m.Socket != "" {
			leader = cmp.Or(a.Leader, leader)
		}
	}
	problems = append(problems, missing...)
	isLocalLeader := func(m connect.Member) bool { return m.Socket != "" && int64(m.ID) == *leader }
	if leader != nil && !slices.ContainsFunc(members, isLocalLeader) {
		return fmt.Errorf("leadership transfer failed; run this command on the host of the "+
			"leader, server %s:\n%w",
			journal.ServerName(proto.ServerID(*leader)), errors.Join(problems...))
	}
	return fmt.Errorf("leadership transfer failed:\n%w", errors.Join(problems...))
}

// chooseID returns the meaning of an id that a member has, or else the first. Below 256, which is
// the range of myid, digits are always decimal.
func chooseID(meanings []int64, members []connect.Member) (int64, error) {
	exists := func(id int64) bool {
		return slices.ContainsFunc(members, func(m connect.Member) bool { return int64(m.ID) == id })
	}
	switch {
	case len(meanings) < 2, meanings[0] < 256, !exists(meanings[1]):
		return cmp.Or(meanings...), nil
	case exists(meanings[0]):
		return 0, fmt.Errorf("--to is ambiguous: write %#x or %#x", meanings[0], meanings[1])
	}
	return meanings[1], nil
}

// post sends the command to one server. After an error, mayHaveMoved says whether the server may
// have begun a transfer.
func post(
	ctx context.Context, t *connect.Target, url string,
) (a answer, mayHaveMoved bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var sent atomic.Bool
	trace := &httptrace.ClientTrace{WroteHeaders: func() { sent.Store(true) }}
	resp, err := t.Post(httptrace.WithClientTrace(ctx, trace), url)
	if err != nil {
		return a, sent.Load(), err
	}
	defer resp.Body.Close()
	err = json.NewDecoder(io.LimitReader(resp.Body, maxAnswer)).Decode(&a)
	problem := string(terminal.Printable([]byte(a.Error)))
	switch {
	case err != nil, problem == "" && (a.Server == nil || a.Leader == nil):
		return a, false, fmt.Errorf("HTTP status %d: this is not a response from a zebu "+
			"AdminServer; check the port and --command-url", resp.StatusCode)
	case resp.StatusCode == http.StatusMisdirectedRequest && a.Leader != nil:
		return a, false, fmt.Errorf("%s; server %d is", problem, *a.Leader)
	case problem != "":
		return a, resp.StatusCode == http.StatusConflict, errors.New(problem)
	}
	return a, true, nil
}

func (a *answer) print(out io.Writer, asJSON bool) (err error) {
	if asJSON {
		return ui.JSONLines(out).Encode(map[string]any{
			"moved":  *a.Leader != *a.Server,
			"from":   *a.Server,
			"leader": *a.Leader,
		})
	}
	if *a.Leader == *a.Server {
		_, err = fmt.Fprintf(out, "Server %d is already the leader.\n", *a.Leader)
	} else {
		_, err = fmt.Fprintf(out, "Moved the leader from server %d to server %d.\n",
			*a.Server, *a.Leader)
	}
	return err
}
