package top

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/gdamore/tcell/v2"

	"zebu/cmd/zebu/internal/connect"
	"zebu/cmd/zebu/internal/statusreport"
	"zebu/internal/client"
	"zebu/internal/monitor/traffic"
	"zebu/internal/sys/interrupt"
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
		return fmt.Errorf("open the terminal specified by TERM: %w", err)
	}
	defer screen.Fini()
	Run(ctx, screen, o)
	return nil
}

// NewOptions looks for the members of an ensemble, and returns options that show them. etcd may be
// nil.
func NewOptions(
	ctx context.Context, t *connect.Target, interval time.Duration, etcd *Etcd,
) Options {
	s := &source{Query: statusreport.NewQuery(ctx, t), target: t, find: t.Find}
	s.members, s.foundAt = s.Members, time.Now()
	return Options{
		Interval: interval,
		Query:    s.sample,
		Member:   s.member,
		Target:   t,
		Connect:  s.connect,
		Traffic:  s.traffic,
		Order:    traffic.ByLoad,
		Etcd:     etcd,
	}
}

// source talks to the servers.
type source struct {
	*statusreport.Query
	target *connect.Target
	find   func(context.Context) []connect.Member

	mu        sync.Mutex
	members   []connect.Member // from the latest search
	foundAt   time.Time
	isFinding bool
}

// findInterval is the shortest time between two searches for AdminServers that are missing.
const findInterval = 10 * time.Second

// traffic looks for the members again while some give no report, because a member that was down
// has not named its AdminServer.
func (s *source) traffic(ctx context.Context, q TrafficQuery) (*Traffic, error) {
	s.mu.Lock()
	members := s.members
	s.mu.Unlock()
	result, err := QueryTraffic(ctx, s.target, members, q)
	if err != nil || len(result.Missing) > 0 {
		s.findAgain(context.WithoutCancel(ctx)) // the target's timeout ends it
	}
	return result, err
}

// findAgain begins a search if one is due. It does not wait, because a member may hang.
func (s *source) findAgain(ctx context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isFinding || time.Since(s.foundAt) < findInterval {
		return
	}
	s.isFinding = true
	go func() {
		members := s.find(ctx)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.members, s.foundAt, s.isFinding = members, time.Now(), false
	}()
}

func (s *source) sample(ctx context.Context) Sample {
	sample := Sample{Time: time.Now(), NoteOnOthers: noteOnOthers(s.Members)}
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

// noteOnOthers returns a line if the ensemble may have further members than these, or else "".
func noteOnOthers(members []connect.Member) string {
	why := connect.WhyNoOthers(members)
	if why == "" {
		return ""
	}
	return "the other members are unknown: " + why
}

// member looks for the members again if this one has no AdminServer, for the next reload.
func (s *source) member(ctx context.Context, addr string) *connect.Member {
	s.mu.Lock()
	m := connect.MemberAt(s.members, addr)
	s.mu.Unlock()
	if m.AdminURL() == "" {
		s.findAgain(context.WithoutCancel(ctx))
	}
	return m
}

func (s *source) connect(ctx context.Context) (*client.Client, error) {
	return s.target.Connect(ctx, s.Addrs...)
}
