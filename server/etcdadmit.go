package server

import (
	"context"
	"errors"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"zebu/internal/sys/turns"
	"zebu/mvcc"
	"zebu/server/internal/keyspace"
)

// Turns returns the scheduler that the clients of both APIs share.
func (a *etcdAPI) Turns() *turns.Scheduler { return a.loop.turns }

// admit waits until a mutation may be proposed. Unless it returns an error, the caller must end the
// write.
func (a *etcdAPI) admit(ctx context.Context, request mvcc.Message) (turns.Write, error) {
	w, err := a.awaitTurn(ctx, turns.RequestCost+int64(request.Size()))
	if err != nil {
		return w, err
	}
	if err := a.keys.Admit(ctx, request); err != nil {
		a.loop.turns.EndWrite(w, false)
		return turns.Write{}, err
	}
	return w, nil
}

func (a *etcdAPI) awaitTurn(ctx context.Context, cost int64) (turns.Write, error) {
	client := turns.FromContext(ctx)
	if client == nil {
		client = &a.ownTurns
	}
	if w, ok := a.loop.turns.TryWrite(client, cost); ok {
		return w, nil
	}
	bounded, cancel := context.WithTimeout(ctx, keyspace.RequestTimeout)
	defer cancel()
	w, err := a.loop.turns.AwaitWrite(bounded, client, cost)
	if errors.Is(err, turns.ErrTooMany) || (err != nil && ctx.Err() == nil) {
		err = rpctypes.ErrGRPCRequestTooManyRequests
	}
	return w, err
}

// endLater ends the write of a call when the loop has answered it, although its client has stopped
// waiting. Otherwise a client with short deadlines could have any amount in flight.
func (a *etcdAPI) endLater(c *etcdCall, w turns.Write) {
	c.timeout.Reset(time.Duration(c.checks) * checkInterval)
	a.env.Go(func() {
		select {
		case <-c.done:
		case <-c.timeout.C:
		case <-a.env.Stopped():
		}
		a.loop.turns.EndWrite(w, false)
	})
}
