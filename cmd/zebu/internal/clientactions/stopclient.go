// Package clientactions is 'zebu limit' and 'zebu end-session'. It sends an order to one member,
// which passes it on to the leader.
package clientactions

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"zebu/cmd/zebu/internal/connect"
	"zebu/internal/client/connlist"
	"zebu/internal/text/terminal"
	"zebu/internal/text/ui"
)

const (
	// timeout is how long one server may take. It is longer than the server's own limits.
	timeout = 20 * time.Second
	// maxAnswer is the largest answer that is read, in bytes.
	maxAnswer = connlist.MaxSize
)

// Command has what all of these commands need.
type Command struct {
	Target   *connect.Target
	Results  ui.Results
	Warnings io.Writer

	all     []connect.Member
	members []connect.Member // those with an AdminServer; the last to respond comes first
}

func (c *Command) warn(text string) {
	if text != "" {
		_, _ = fmt.Fprintln(c.Warnings, "Warning:", terminal.Line(text))
	}
}

// call runs a command of the AdminServer at the first member that accepts it. A query makes it an
// order.
func (c *Command) call(ctx context.Context, name string, query url.Values, result any) (err error) {
	if c.members == nil {
		c.all = c.Target.Find(ctx)
		if c.members, _, err = c.Target.AdminServers(ctx, c.all); err != nil {
			return err
		}
	}
	var problems []error
	for i, m := range c.members {
		if m.Silent != "" {
			problems = append(problems, errors.New(m.Silent))
			continue
		}
		isFinal, err := c.send(ctx, m.CommandsURL("")+"/"+name, query, result)
		if err == nil || isFinal {
			c.members = slices.Concat(c.members[i:], c.members[:i])
			return err
		}
		problems = append(problems, fmt.Errorf("%s: %w", m.Name(), err))
	}
	return errors.Join(problems...)
}

// send asks one server. isFinal says that no other one must be asked: the leader has refused, or a
// znode might have another owner by then.
func (c *Command) send(
	ctx context.Context, address string, query url.Values, result any,
) (isFinal bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var sent atomic.Bool
	ctx = httptrace.WithClientTrace(ctx,
		&httptrace.ClientTrace{WroteHeaders: func() { sent.Store(true) }})
	send := c.Target.Get
	if query != nil {
		send, address = c.Target.Post, address+"?"+query.Encode()
	}
	resp, err := send(ctx, address)
	if err != nil {
		return sent.Load() && strings.HasPrefix(query.Get("session"), "/"), err
	}
	defer resp.Body.Close()
	var body json.RawMessage
	var head struct{ Command, Error string }
	err = json.NewDecoder(io.LimitReader(resp.Body, maxAnswer)).Decode(&body)
	switch {
	case err != nil || json.Unmarshal(body, &head) != nil || head.Command == "":
		return false, fmt.Errorf("HTTP status %d: this is not a response from an AdminServer",
			resp.StatusCode)
	case strings.HasPrefix(head.Error, "Unknown command"):
		return false, errors.New("it does not support admin actions: it runs ZooKeeper")
	case head.Error != "":
		return resp.StatusCode == http.StatusConflict, errors.New(terminal.Line(head.Error))
	}
	return true, json.Unmarshal(body, result)
}
