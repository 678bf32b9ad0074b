package container

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"zebu/conf"
	"zebu/internal/client/fourletter"
	"zebu/internal/monitor/status"
	"zebu/internal/sys/sleep"
	"zebu/proto"
	"zebu/quorum"
	"zebu/storage/filenames"
)

const (
	podTimeout  = 2 * time.Second
	podInterval = 500 * time.Millisecond
)

// awaitFirstPod keeps the pods that Bitnami's chart adds to a standalone server from electing a
// leader without its data. Kubernetes starts them first, and restarts that server last. Pods with
// low ids need not wait, as long as they are no quorum.
func (c *container) awaitFirstPod(ctx context.Context, cfg *conf.Config) {
	q := &cfg.Quorum
	ids := slices.Sorted(slices.Values(q.Config.Voters().IDs()))
	own := slices.Index(ids, q.ServerID)
	if own < 1 || !q.Config.Verifier().HasQuorum(quorum.NewSet(ids[1:own+1]...)) {
		return
	}
	modeOf := func(id proto.ServerID) status.Mode { return askMode(ctx, cfg, q.Config.Member(id)) }
	hasHistory := hasLogs(cfg.DataLogDir) || hasFiles(filenames.Dir(cfg.DataDir), "snapshot.[^0]*")
	if hasHistory && modeOf(ids[0]) != status.Standalone { // or its volume is a leftover
		return
	}
	defer answerProbes(cfg.Client.Addr)()
	first := q.Config.Member(ids[0]).Addrs[0]
	leads := func(id proto.ServerID) bool { return modeOf(id) == status.Leader }
	for ctx.Err() == nil && !isElecting(first) && !slices.ContainsFunc(ids, leads) {
		c.warnOfRetry(fmt.Errorf("%s may have the only copy of the data, and is not in the "+
			"ensemble yet. If Kubernetes does not restart that pod, delete it, but keep its "+
			"volume (docs/reference/charts.md#zookeeper)", first.Host))
		sleep.For(ctx, podInterval)
	}
}

// askMode returns the mode of a member, or "".
func askMode(ctx context.Context, cfg *conf.Config, m *quorum.Member) status.Mode {
	ctx, cancel := context.WithTimeout(ctx, podTimeout)
	defer cancel()
	addr := proto.HostPort{Host: m.Addrs[0].Host, Port: cmp.Or(m.Client.Port, cfg.Client.Addr.Port)}
	text, _ := fourletter.Ask(ctx, new(net.Dialer).DialContext, addr.String(), "srvr")
	summary, _ := fourletter.ParseSummary(text)
	return summary.Mode
}

// isElecting reports whether a server has opened its election port, which a standalone one does
// not. The proxy of a service mesh accepts every connection, but then closes it.
func isElecting(peer quorum.PeerAddr) bool {
	addr := proto.HostPort{Host: peer.Host, Port: peer.Election}
	conn, err := net.DialTimeout("tcp", addr.String(), podTimeout)
	if err != nil {
		return false
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(podInterval))
	_, err = conn.Read(make([]byte, 1))
	return errors.Is(err, os.ErrDeadlineExceeded)
}

// answerProbes responds to ruok as a server without a quorum does. Otherwise the rollout would
// never reach the first pod.
func answerProbes(addr conf.HostPort) (stop func()) {
	l, err := net.Listen("tcp", net.JoinHostPort(addr.Host, fmt.Sprint(addr.Port)))
	if err != nil {
		return func() {} // the server reports that
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			_ = conn.SetDeadline(time.Now().Add(podInterval))
			request := make([]byte, 64)
			_, _ = io.ReadAtLeast(conn, request, 4)
			if string(request[:4]) == "ruok" {
				fmt.Fprint(conn, "imok")
			}
			conn.Close()
		}
	})
	return func() {
		l.Close()
		serving.Wait()
	}
}
