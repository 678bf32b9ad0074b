package top

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gdamore/tcell/v2"

	"zebu/internal/client"
	"zebu/internal/client/fourletter"
	"zebu/internal/sys/interrupt"
	"zebu/internal/tool/statusreport"
)

// RunOnTerminal is [Run] on the terminal of this process. It also ends on a signal.
func RunOnTerminal(ctx context.Context, o Options) error {
	ctx, stop := interrupt.Context(ctx, interrupt.Stop)
	defer stop()
	screen, err := tcell.NewScreen()
	if err == nil {
		err = screen.Init()
	}
	if err != nil {
		return fmt.Errorf("open the terminal that TERM names: %w", err)
	}
	defer screen.Fini()
	Run(ctx, screen, o)
	return nil
}

// NewOptions returns options that show the servers of q. auth is the identity for znodes as
// SCHEME:CREDENTIALS, or "". etcd may be nil.
func NewOptions(q *statusreport.Query, interval time.Duration, auth string, etcd *Etcd) Options {
	s := &source{q, auth}
	return Options{Interval: interval, Query: s.sample, Ask: s.ask, Connect: s.connect, Etcd: etcd}
}

// source talks to the client ports of the servers.
type source struct {
	*statusreport.Query
	auth string
}

func (s *source) sample(ctx context.Context) Sample {
	sample := Sample{Time: time.Now()}
	report := s.Run(ctx)
	sample.Problems = slices.Concat(report.Problems, report.Warnings)
	for i := range report.Servers {
		server := &report.Servers[i]
		sample.Servers = append(sample.Servers, Server{
			Address: server.Address,
			Role:    server.Role,
			Lag:     statusreport.Optional(server.Lag),
			Version: statusreport.ShortVersion(server.Version),
			Summary: server.Summary,
			Monitor: server.Monitor,
			Config:  server.Config,
		})
	}
	return sample
}

func (s *source) ask(ctx context.Context, addr, word string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	text, err := fourletter.AskWith(ctx, s.Dial, addr, word)
	switch {
	case errors.Is(err, fourletter.ErrNoAnswer) && text != "": // an empty list is an empty line
	case errors.Is(err, fourletter.ErrNotAllowed):
		return "", fmt.Errorf("%s on %s: %w", word, addr, err)
	case err != nil:
		return "", fmt.Errorf("%s on %s: %s",
			word, addr, statusreport.FailureReason(err, s.Timeout))
	}
	return text, nil
}

func (s *source) connect(ctx context.Context) (*client.Client, error) {
	c, err := client.New(client.Options{
		Servers:          strings.Join(s.Addrs, ","),
		Dial:             s.Dial,
		ReconnectTimeout: s.Timeout,
	})
	if err != nil || s.auth == "" {
		return c, err
	}
	scheme, secret, _ := strings.Cut(s.auth, ":")
	if err := c.AddAuth(ctx, scheme, []byte(secret)); err != nil {
		return nil, errors.Join(fmt.Errorf("--auth: %w", err), c.Close(ctx))
	}
	return c, nil
}
