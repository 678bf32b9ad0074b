package shell

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"zebu/internal/client"
	"zebu/internal/client/fourletter"
	"zebu/internal/monitor/status"
	"zebu/internal/security/certs"
	"zebu/internal/text/terminal"
)

// outageTimeout limits the question why a server opens no session. Tests raise it.
var outageTimeout = time.Second

// outageHint returns the hint for a failure to connect to servers that run but do not serve, or "".
func (s *shell) outageHint(err error) string {
	failed, ok := errors.AsType[*client.ConnectionError](err)
	if !ok || failed.Lost || errors.As(err, new(*certs.HandshakeError)) {
		return ""
	}
	ctx, cancel := context.WithTimeout(context.Background(), outageTimeout)
	defer cancel()
	servers, _, _ := client.ParseServers(s.host) // the session has checked them
	hints := make([]string, len(servers))
	var asked sync.WaitGroup
	for i, addr := range servers {
		asked.Go(func() { hints[i] = s.whyNotServing(ctx, addr) })
	}
	asked.Wait()
	return cmp.Or(hints...)
}

func (s *shell) whyNotServing(ctx context.Context, addr string) string {
	dial := s.o.Dial
	if dial == nil {
		dial = client.DialPlain
	}
	text, err := fourletter.Ask(ctx, dial, addr, "srvr")
	advice := " See zebu status --server " + terminal.ShellWord(addr)
	if why, ok := errors.AsType[*fourletter.NotServingError](err); ok {
		return "The server is running but not serving: " + terminal.Line(why.Reason) + "." + advice
	}
	if errors.Is(err, fourletter.ErrNotServing) {
		return "The server is running, but has no quorum or is still starting." + advice
	}
	if sum, _ := fourletter.ParseSummary(text); sum.Mode == status.ReadOnly && !s.o.ReadOnly {
		return "The server has no quorum and only accepts reads, with -r." + advice
	}
	return ""
}
