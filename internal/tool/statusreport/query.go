package statusreport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"zebu/internal/client"
	"zebu/internal/client/fourletter"
	"zebu/internal/tool/connect"
	"zebu/proto"
	"zebu/status"
)

// Query says which servers to ask, and how.
type Query struct {
	connect.Servers
	Timeout time.Duration // limits the query of each server
}

// Run queries all servers concurrently.
func (q *Query) Run(ctx context.Context) *Report {
	r := &Report{Problems: []string{}, Servers: make([]Server, len(q.Addrs))}
	var group sync.WaitGroup
	for i, addr := range q.Addrs {
		group.Go(func() { r.Servers[i] = q.queryServer(ctx, addr) })
	}
	group.Wait()
	r.findProblems(q.Single)
	return r
}

// queryServer first sends srvr, which every server answers, and then the
// commands that may be disabled.
func (q *Query) queryServer(ctx context.Context, addr string) Server {
	ctx, cancel := context.WithTimeout(ctx, q.Timeout)
	defer cancel()
	s := Server{Address: addr}
	sum, err := QuerySummary(ctx, s.recordCertificate(q.Dial), addr)
	switch {
	case errors.Is(err, fourletter.ErrNotServing):
		s.Role, s.Reason = Looking, "it is electing or joining a leader"
		var why *fourletter.NotServingError
		if errors.As(err, &why) {
			s.Reason = why.Reason
		}
		s.queryLastZxid(ctx, q.Dial)
		return s
	case err != nil:
		s.Role, s.Reason = Down, FailureReason(err, q.Timeout)
		return s
	}
	s.Role, s.Version, s.LastZxid, s.warning = sum.Mode, sum.Version, sum.Zxid, sum.Problems
	epoch, zxid := int64(sum.Zxid.Epoch()), sum.Zxid.String()
	s.Epoch, s.Zxid, s.Nodes = &epoch, &zxid, &sum.Nodes
	s.Connections, s.Outstanding = &sum.Connections, &sum.Outstanding
	s.Latency = &latency{sum.LatencyMin, sum.LatencyAvg, sum.LatencyMax}
	s.Summary = &sum
	var more sync.WaitGroup
	more.Go(func() {
		if text, err := fourletter.AskWith(ctx, q.Dial, addr, "mntr"); err == nil {
			v := fourletter.ParseMonitor(text)
			if global, ok := v.Int("global_sessions"); ok {
				local, _ := v.Int("local_sessions")
				sessions := global + local
				s.Sessions = &sessions
			}
			s.Monitor, s.Etcd, s.Discovery = v, etcdFrom(v), discoveryFrom(v)
			s.TLS = cmp.Or(tlsFrom(v), s.TLS)
		}
	})
	more.Go(func() {
		if text, err := fourletter.AskWith(ctx, q.Dial, addr, "conf"); err == nil {
			s.Config = fourletter.ParseConfig(text)
			if id, ok := s.Config.Int("serverId"); ok && s.Role != status.Standalone {
				s.ID = &id
			}
		}
	})
	more.Wait()
	return s
}

// queryLastZxid asks a server that does not serve clients for its last zxid. Only zebu answers.
func (s *Server) queryLastZxid(ctx context.Context, dial client.DialFunc) {
	text, err := fourletter.AskWith(ctx, dial, s.Address, "zxid")
	var z proto.Zxid
	if _, scanErr := fmt.Sscanf(text, "Zxid: 0x%x", (*int64)(&z)); err != nil || scanErr != nil {
		return
	}
	s.LastZxid, s.Epoch, s.Zxid = z, new(int64(z.Epoch())), new(z.String())
}

// QuerySummary sends srvr to a server.
func QuerySummary(
	ctx context.Context, dial client.DialFunc, addr string,
) (fourletter.Summary, error) {
	text, err := fourletter.AskWith(ctx, dial, addr, "srvr")
	if err != nil {
		return fourletter.Summary{}, err
	}
	return fourletter.ParseSummary(text)
}

// FailureReason returns a short description of why a server did not answer.
func FailureReason(err error, limit time.Duration) string {
	var dns *net.DNSError
	var timed net.Error
	switch {
	case errors.As(err, &timed) && timed.Timeout():
		return fmt.Sprintf("no answer within %v", limit)
	case errors.Is(err, syscall.ECONNREFUSED):
		return "connection refused"
	case errors.As(err, &dns) && dns.IsNotFound:
		return "no such host"
	}
	var op *net.OpError
	if errors.As(err, &op) {
		err = op.Err // without the addresses, which the report shows anyway
	}
	var call *os.SyscallError
	if errors.As(err, &call) {
		err = call.Err
	}
	return err.Error()
}

// readInts stores the values with the given names. It reports whether v has them all.
func readInts(v fourletter.Values, values map[string]*int64) bool {
	for name, to := range values {
		n, ok := v.Int(name)
		if !ok {
			return false
		}
		*to = n
	}
	return true
}
