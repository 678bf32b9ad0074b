package server

import (
	"context"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"zebu/mvcc"
	"zebu/replica"
	"zebu/server/internal/inbox"
	"zebu/server/internal/keyspace"
)

// etcdCall is a call from package gateway. Calls are reused.
type etcdCall struct {
	replica.Call
	done    chan struct{} // gets a token when the call has been answered
	timeout *time.Timer   // stops the call after keyspace.RequestTimeout
}

var etcdCalls = sync.Pool{New: func() any {
	return &etcdCall{done: make(chan struct{}, 1), timeout: time.NewTimer(keyspace.RequestTimeout)}
}}

// retryPause is the time between two attempts of a call while some servers do not know the new
// leader yet. Other waits poll at this interval too.
const retryPause = 5 * time.Millisecond

// call sends a call to the loop and returns the answer. While there is no leader, it tries again,
// as etcd does, until ctx ends or keyspace.RequestTimeout has passed. That is safe for a mutation
// too, because without a leader it has not been accepted.
//
// It also tries again if the leader has changed during the call. A mutation or a reconfiguration is
// not repeated in that case, because it may have been committed.
func (a *etcdAPI) call(ctx context.Context, asked replica.Call) (replica.Call, error) {
	c := etcdCalls.Get().(*etcdCall)
	c.timeout.Reset(keyspace.RequestTimeout)
	for {
		begun := a.service.Started()
		c.Call = asked
		answered, err := a.callOnce(ctx, c)
		if !answered {
			return replica.Call{}, err // the loop may still use c
		}
		if !mayRepeat(asked.Kind, err) {
			answer := c.Call
			c.timeout.Stop()
			c.Call = replica.Call{}
			etcdCalls.Put(c)
			return answer, err
		}
		select {
		case <-begun:
			select {
			case <-time.After(retryPause):
			case <-ctx.Done():
				return replica.Call{}, ctx.Err()
			}
		case <-ctx.Done():
			return replica.Call{}, ctx.Err()
		case <-c.timeout.C:
			return replica.Call{}, rpctypes.ErrGRPCTimeout
		case <-a.env.Stopped():
			return replica.Call{}, keyspace.ErrStopped
		}
	}
}

// mayRepeat reports whether a call that was answered with err is sent again.
func mayRepeat(kind replica.CallKind, err error) bool {
	isChange := kind == replica.Propose || kind == replica.Reconfigure
	return err == mvcc.ErrNoLeader || (err == mvcc.ErrFenced && !isChange)
}

// callOnce sends a call to the loop once and waits for the answer. answered is false if there was
// none.
func (a *etcdAPI) callOnce(ctx context.Context, c *etcdCall) (answered bool, err error) {
	if a.progress.ConfirmStall() {
		return false, errStalled
	}
	c.Handle = c
	queued := a.loop.in.Push([]inbox.Item{{Kind: inbox.Call, Call: &c.Call}})
	if !queued {
		return false, keyspace.ErrStopped
	}
	select {
	case <-c.done:
		return true, c.Err
	case <-ctx.Done():
		return false, ctx.Err()
	case <-c.timeout.C:
		return false, rpctypes.ErrGRPCTimeout
	case <-a.env.Stopped():
		return false, keyspace.ErrStopped
	}
}
