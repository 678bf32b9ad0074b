package treecopy

import (
	"context"
	"errors"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/internal/client"
	"zebu/internal/sys/sleep"
)

// checkInterval is the interval at which Follow checks that the source responds. Tests lower it.
var checkInterval = time.Second

const (
	// checkOverdue is the time without a response from the source after which it counts as lag.
	checkOverdue = 2 * time.Second
	// checkTimeout limits one check. It is also how long a stopped Follow waits for a lost end.
	checkTimeout = 5 * time.Second
)

// monitor reports when the source is lost and when it is back, until ctx ends. It returns an error
// if following cannot continue. Once stop has ended, it checks the destination too.
func (m *Mirror) monitor(ctx, stop context.Context, src store) error {
	alive := time.Now()
	m.queue.recordCheck(alive, false)
	for sleep.For(ctx, checkInterval) {
		once, cancel := context.WithTimeout(ctx, checkTimeout)
		end := &EndError{Err: src.check(once)}
		patience := m.o.Patience
		if stop.Err() != nil {
			patience = min(patience, checkTimeout)
			if end.Err == nil {
				end = &EndError{Destination: true, Err: m.dst.check(once)}
			}
		}
		cancel()
		switch {
		case ctx.Err() != nil:
		case end.Err == nil:
			alive = time.Now()
			if m.queue.recordCheck(alive, false) {
				m.notify("the source is reachable again")
			}
		case errors.Is(end, ErrWentBack), time.Since(alive) > patience:
			return end
		case !end.Destination && m.queue.recordCheck(alive, true):
			m.notify(fmt.Sprintf("lost the source, so changes are not copied: %v", end.Err))
		}
	}
	return nil
}

func (m *Mirror) notify(text string) {
	if m.o.Notify != nil {
		m.o.Notify(text)
	}
}

// check also replaces a session without a connection, because servers that went back refuse it.
func (z *zkStore) check(ctx context.Context) error {
	c := z.session()
	if c.State() != client.Connected {
		return z.renew(ctx, c)
	}
	return z.checkHistory(ctx, c)
}

func (z *zkStore) flush(ctx context.Context) error {
	return z.do(ctx, func(c *client.Client) error {
		err := c.Sync(ctx, "/")
		for want := c.Queued(); err == nil && z.forwarded(c) < want; {
			if !sleep.For(ctx, time.Millisecond) {
				return ctx.Err()
			}
		}
		return err
	})
}

// revision returns the current revision of the cluster.
func (e *etcdStore) revision(ctx context.Context) (int64, error) {
	r, err := e.get(ctx, e.key("/"), clientv3.WithCountOnly())
	if err != nil {
		return 0, err
	}
	return r.Header.Revision, nil
}

// flush gives up after requestTimeout, because some servers send no progress notifications.
func (e *etcdStore) flush(ctx context.Context) error {
	want, err := e.revision(ctx)
	ctx, cancel := context.WithTimeout(clientv3.WithRequireLeader(ctx), requestTimeout)
	defer cancel()
	for err == nil && e.delivered.Load() < want {
		if e.c.RequestProgress(ctx) != nil || !sleep.For(ctx, 20*time.Millisecond) {
			break
		}
	}
	return err
}
