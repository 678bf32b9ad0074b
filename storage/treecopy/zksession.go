package treecopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"zebu/internal/client"
	"zebu/internal/sys/sleep"
	"zebu/proto"
)

// connect opens a session and adds the identities.
func (z *zkStore) connect(ctx context.Context) (*client.Client, error) {
	c, err := client.New(client.Options{
		Servers:          z.servers,
		ReconnectTimeout: z.reconnectTimeout,
		Dial:             z.dial,
		Login:            z.login,
	})
	if err != nil {
		return nil, err
	}
	for _, a := range z.auths {
		if err = c.AddAuth(ctx, a.Scheme, []byte(a.Credentials)); err != nil {
			err = fmt.Errorf("addauth %s: %w", a.Scheme, err)
			break
		}
	}
	if err == nil {
		_, err = c.Exists(ctx, "/", false)
		if errors.Is(err, proto.ErrNoAuth) {
			err = nil
		}
	}
	if err != nil {
		z.closeSession(c)
		return nil, err
	}
	return c, nil
}

// closeSession closes a session. If the server cannot be reached, the session expires by itself.
func (z *zkStore) closeSession(c *client.Client) {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	_ = c.Close(ctx)
}

// session returns the current session.
func (z *zkStore) session() *client.Client { return z.c.Load() }

// renew makes one attempt to replace the session old and to set the watch again.
func (z *zkStore) renew(ctx context.Context, old *client.Client) error {
	if err := z.renewing.Acquire(ctx, 1); err != nil {
		return err
	}
	defer z.renewing.Release(1)
	if z.session() != old {
		return nil
	}
	c, err := z.connect(ctx)
	if err != nil {
		return err
	}
	z.forwardEvents(c)
	f := z.queue.Load()
	if f != nil {
		err = cmp.Or(z.checkHistory(ctx, c), c.AddWatch(ctx, z.root, proto.AddWatchRecursive))
	}
	if err != nil {
		z.closeSession(c)
		return err
	}
	z.c.Store(c)
	z.closeSession(old)
	if f != nil {
		f.resync(time.Now())
	}
	return nil
}

// renewPatiently calls renew until it reaches a server, or the reconnect timeout has passed.
func (z *zkStore) renewPatiently(ctx context.Context, old *client.Client) error {
	for deadline := time.Now().Add(z.reconnectTimeout); ; {
		err := z.renew(ctx, old)
		if !errors.Is(err, proto.ErrConnectionLoss) || time.Now().After(deadline) ||
			!sleep.For(ctx, time.Second) {
			return err
		}
	}
}

// do calls f. It calls f again if the session has expired, or if the connection broke before the
// reply. It returns a *nodeError if the server refuses the request, or if the connection breaks
// every time.
func (z *zkStore) do(ctx context.Context, f func(*client.Client) error) error {
	for try := 1; ; try++ {
		c := z.session()
		err := f(c)
		var lost *client.ConnectionError
		var code proto.ErrCode
		var path *client.PathError
		switch {
		case err == nil:
			return nil
		case errors.Is(err, proto.ErrSessionExpired) && z.borrowed:
			return err
		case errors.Is(err, proto.ErrSessionExpired), c != z.session():
			if err := z.renewPatiently(ctx, c); err != nil {
				return err
			}
			try = 0
		case errors.As(err, &lost):
			if !lost.Lost {
				return err
			}
			if try == maxAttempts {
				return &nodeError{
					fmt.Errorf("%w (%d times; larger than jute.maxbuffer?)", err, maxAttempts),
				}
			}
		case errors.As(err, &code), errors.As(err, &path):
			return &nodeError{err}
		default:
			return err
		}
	}
}

func (z *zkStore) close() {
	z.closeSession(z.session())
	z.eventLoops.Wait()
}
