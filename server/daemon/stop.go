package daemon

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"
)

// The limits of the steps before a server stops. With the time for the rest, they stay below the
// 10 s after which zkServer.sh and Docker kill a process.
const (
	handOverTimeout = 2 * time.Second
	drainTimeout    = 2 * time.Second
)

// prepareStop lets a leader hand over, and then answers the requests in flight. All parts of the
// server still run meanwhile. It returns early if running ends, because a part has failed.
func (d *Daemon) prepareStop(running context.Context, tasks *errgroup.Group) {
	if !d.cfg.Quorum.FastFailover {
		return
	}
	handOver, cancel := context.WithTimeout(running, handOverTimeout)
	defer cancel()
	d.server.HandOver(handOver)

	drain, giveUp := context.WithTimeout(running, drainTimeout)
	defer giveUp()
	tasks.Go(func() error {
		d.server.AwaitNoQuorum(drain)
		giveUp()
		return nil
	})
	etcdStopped := make(chan struct{})
	tasks.Go(func() error {
		defer close(etcdStopped)
		if d.etcd != nil {
			d.etcd.gateway.Stop(drain)
		}
		return nil
	})
	d.server.Drain(drain)
	select {
	case <-etcdStopped:
	case <-drain.Done(): // the gateway may wait for handlers that end only with the server
	}
}
