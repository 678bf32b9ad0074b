package server

import (
	"context"
	"errors"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"zebu/mvcc"
	"zebu/replica"
	"zebu/server/internal/delay"
	"zebu/server/internal/inbox"
	"zebu/server/internal/keyspace"
)

// etcdCall is a call from package gateway. Calls are reused.
type etcdCall struct {
	replica.Call
	done    chan struct{} // gets a token when the call has been answered
	timeout *time.Timer   // fires when the call must check whether it waits any longer
	checks  int           // how often it may still decide to wait for checkInterval

	mu        sync.Mutex
	values    *mvcc.Values // what the response lacks
	abandoned bool         // the caller has stopped waiting, so the call is never reused
}

// ReadLater leaves the values of the response to the caller. The loop calls it.
func (c *etcdCall) ReadLater(values *mvcc.Values) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.abandoned {
		values.Close()
		return
	}
	c.values = values
}

// Answered wakes the caller. The loop calls it.
func (c *etcdCall) Answered() { c.done <- struct{}{} }

// abandon releases the values of the response, now or when they arrive. Otherwise the storage could
// not be closed.
func (c *etcdCall) abandon() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.values.Close()
	c.values, c.abandoned = nil, true
}

// callResult is an answered call.
type callResult struct {
	replica.Call
	values *mvcc.Values // the caller must close them
}

// checkInterval is the interval at which a waiting call checks whether this server is cut off.
const checkInterval = 250 * time.Millisecond

// newCall returns an unused call whose timer is running.
func (a *etcdAPI) newCall() *etcdCall {
	if c, ok := a.freeCalls.Get().(*etcdCall); ok {
		c.timeout.Reset(checkInterval)
		return c
	}
	return &etcdCall{done: make(chan struct{}, 1), timeout: time.NewTimer(checkInterval)}
}

// retryPause is the time between two attempts of a call while some servers do not know the new
// leader yet. Other waits poll at this interval too.
const retryPause = 5 * time.Millisecond

// call sends a call to the loop and returns the answer. While there is no leader, it tries again,
// as etcd does, until ctx ends, keyspace.RequestTimeout has passed or this server is cut off.
//
// A mutation or a reconfiguration is repeated only if the loop reports that it has had no effect.
// Other calls are also repeated if the leader has changed.
func (a *etcdAPI) call(ctx context.Context, asked replica.Call) (replica.Call, error) {
	answer, _, err := a.callAndRetry(ctx, asked)
	return answer.Call, err
}

// callAndRetry is call. If ctx ends while the loop has the call, it also returns that.
func (a *etcdAPI) callAndRetry(
	ctx context.Context, asked replica.Call,
) (answer callResult, open *etcdCall, err error) {
	began := a.env.Now()
	defer func() { a.env.Delays.Add(delay.Commit, began, a.env.Now()) }()
	c := a.newCall()
	c.checks = int(keyspace.RequestTimeout/checkInterval) - 1
	for {
		if a.loop.diskHangs.Load() {
			return answer, nil, keyspace.ErrTryElsewhere
		}
		begun := a.service.Started()
		if !a.leaderIsSilent() {
			c.Call = asked
			answered, err := a.callOnce(ctx, c)
			if !answered { // the loop may still use c
				c.abandon()
				if errors.Is(err, ctx.Err()) {
					open = c
				}
				return answer, open, err
			}
			if !mayRepeat(&c.Call, err) {
				answer = callResult{c.Call, c.values}
				c.timeout.Stop()
				c.Call, c.values = replica.Call{}, nil
				a.freeCalls.Put(c)
				return answer, nil, err
			}
		}
		if err := a.awaitRetry(ctx, c, begun); err != nil {
			return answer, nil, err
		}
	}
}

// isChange reports whether a call must not be executed twice.
func isChange(c *replica.Call) bool { return c.Kind == replica.Propose || c.Reconfig != nil }

// mayRepeat reports whether a call that was answered with err is sent again.
func mayRepeat(c *replica.Call, err error) bool {
	return err == mvcc.ErrNoLeader || (err == mvcc.ErrFenced && !isChange(c))
}

// leaderIsSilent reports whether a call must be held back, because this server hears no leader. A
// server whose keys differ refuses the call with that reason instead.
func (a *etcdAPI) leaderIsSilent() bool {
	return a.loop.contact.silence(a.env.Now()) >= leaderSilence && !a.keys.Differs()
}

// awaitRetry waits until a call that has had no effect can be sent again. begun is closed when this
// server serves.
func (a *etcdAPI) awaitRetry(ctx context.Context, c *etcdCall, begun <-chan struct{}) error {
	var paused <-chan time.Time
	for {
		select {
		case <-begun:
			begun, paused = nil, time.After(retryPause)
		case <-paused:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-c.timeout.C:
			if err := a.keepWaiting(c, true); err != nil {
				return err
			}
		case <-a.env.Stopped():
			return keyspace.ErrStopped
		}
	}
}

// isCutOff reports whether an answer is unlikely to come soon.
func (a *etcdAPI) isCutOff() bool {
	if a.loop.contact.silence(a.env.Now()) >= leaderAbsence {
		return true
	}
	return a.loop.diskHangs.Load() && !a.loop.role.Load().serving
}

// keepWaiting sets the timer of a call again, or returns why the call must end. mayRefuse says that
// the call can be repeated at another server.
func (a *etcdAPI) keepWaiting(c *etcdCall, mayRefuse bool) error {
	switch {
	case c.checks == 0:
		return rpctypes.ErrGRPCTimeout
	case mayRefuse && a.isCutOff():
		return keyspace.ErrTryElsewhere
	}
	c.checks--
	c.timeout.Reset(checkInterval)
	return nil
}

// callOnce sends a call to the loop once and waits for the answer. answered is false if there was
// none.
func (a *etcdAPI) callOnce(ctx context.Context, c *etcdCall) (answered bool, err error) {
	if a.progress.ConfirmStall() {
		return false, errStalled
	}
	c.Caller = c
	mayRefuse := !isChange(&c.Call) // the leader may get a change, and commit it
	queued := a.loop.in.Push([]inbox.Item{{Kind: inbox.Call, Call: &c.Call}})
	if !queued {
		return false, keyspace.ErrStopped
	}
	for err == nil {
		select {
		case <-c.done:
			return true, c.Err
		case <-ctx.Done():
			err = ctx.Err()
		case <-c.timeout.C:
			err = a.keepWaiting(c, mayRefuse)
		case <-a.env.Stopped():
			err = keyspace.ErrStopped
		}
	}
	return false, err
}
