package recipes

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"path"
	"strings"
	"time"

	"github.com/go-zookeeper/zk"
)

// contextError is returned when a context has ended. It is never transient, although
// context.DeadlineExceeded implements net.Error.
type contextError struct {
	cause   error
	connErr error // why there was no connection at that time; nil if there was one
}

func (e *contextError) Error() string {
	if e.connErr == nil {
		return e.cause.Error()
	}
	return fmt.Sprintf("%v: no connection to ZooKeeper: %v", e.cause, e.connErr)
}

func (e *contextError) Unwrap() error { return e.cause }

// contextError returns the error for a call whose context has ended.
func (c *Client) contextError(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return &contextError{context.Cause(ctx), c.connErr}
}

// call runs one request and waits for the response until the context ends. The server may still
// execute the request after that, because it cannot be cancelled. While a rate limit refuses the
// request, call repeats it.
func call[T any](ctx context.Context, c *Client, f func(*zk.Conn) (T, error)) (T, error) {
	return callWithCleanup(ctx, c, f, nil)
}

// callWithCleanup is like call, but passes a response to cleanup if it arrives after
// callWithCleanup has returned.
func callWithCleanup[T any](
	ctx context.Context, c *Client, f func(*zk.Conn) (T, error), cleanup func(T, error),
) (T, error) {
	type result struct {
		v   T
		err error
	}
	var zero T
	if ctx.Err() != nil {
		return zero, c.contextError(ctx)
	}
	if c.isClosed() {
		return zero, c.closeErr
	}
	answer := make(chan result) // unbuffered: either the caller or cleanup gets the result
	returned := make(chan struct{})
	// Close does not wait for this goroutine, because go-zookeeper may leave requests unanswered
	// when it closes.
	go func() {
		select {
		case <-c.authenticated:
		case <-c.done:
		}
		v, err := zero, zk.ErrConnectionClosed
		if !c.isClosed() { // perhaps because the credentials were rejected
			v, err = outlastRateLimit(ctx, c, f)
		}
		select {
		case answer <- result{v, err}:
		case <-returned:
			if cleanup != nil {
				cleanup(v, err)
			}
		}
	}()
	defer close(returned)
	select {
	case r := <-answer:
		if transient(r.err) && c.isClosed() {
			return zero, c.closeErr
		}
		return r.v, r.err
	case <-ctx.Done():
		return zero, c.contextError(ctx)
	case <-c.connClosed:
		return zero, c.closeErr
	}
}

// outlastRateLimit repeats a request, with growing pauses, while the server refuses it because of
// load. That is safe for any request, because a refused one has no effect. If ctx or the client
// ends, it returns that error.
func outlastRateLimit[T any](
	ctx context.Context, c *Client, f func(*zk.Conn) (T, error),
) (T, error) {
	const throttledOp = "unknown error: -127" // go-zookeeper has no name for THROTTLEDOP
	for pause := 5 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		v, err := f(c.conn)
		if err == nil || (!errors.Is(err, zk.ErrAPIError) && err.Error() != throttledOp) {
			return v, err
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return v, c.contextError(ctx)
		case <-c.done:
			return v, c.closeErr
		}
	}
}

func (c *Client) isClosed() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

// retry repeats an idempotent request until there is a response. It needs no delay, because
// go-zookeeper holds requests back while there is no connection.
func retry[T any](ctx context.Context, c *Client, f func(*zk.Conn) (T, error)) (T, error) {
	for {
		v, err := call(ctx, c, f)
		if err == nil || !transient(err) {
			return v, err
		}
	}
}

// transient reports whether err means that no response arrived. Errors that a server has returned
// are not transient.
func transient(err error) bool {
	var ctxErr *contextError
	if err == nil || errors.As(err, &ctxErr) {
		return false
	}
	var network net.Error
	for _, t := range []error{
		zk.ErrConnectionClosed, zk.ErrNoServer, zk.ErrSessionExpired, zk.ErrSessionMoved,
		io.EOF, net.ErrClosed, io.ErrClosedPipe,
	} {
		if errors.Is(err, t) {
			return true
		}
	}
	return errors.As(err, &network)
}

type node struct {
	data []byte
	stat *zk.Stat
}

func (c *Client) get(ctx context.Context, p string) (node, error) {
	return retry(ctx, c, readNode(p))
}

// exists returns a nil stat if the node does not exist.
func (c *Client) exists(ctx context.Context, p string) (*zk.Stat, error) {
	return retry(ctx, c, readStat(p))
}

func (c *Client) children(ctx context.Context, p string) ([]string, error) {
	l, err := retry(ctx, c, readListing(p))
	return l.names, err
}

// sync makes later reads see all earlier writes, no matter which server has processed them.
func (c *Client) sync(ctx context.Context, p string) error {
	_, err := retry(ctx, c, func(conn *zk.Conn) (string, error) { return conn.Sync(p) })
	return err
}

// create sends one request to create a node. After a transient error, the node may exist.
func (c *Client) create(ctx context.Context, p string, data []byte, flags int32) (string, error) {
	return c.createWithCleanup(ctx, p, data, flags, nil)
}

// createWithCleanup is create with the cleanup of [callWithCleanup].
func (c *Client) createWithCleanup(
	ctx context.Context, p string, data []byte, flags int32, cleanup func(string, error),
) (string, error) {
	if err := c.checkParent(ctx, p); err != nil {
		return "", err
	}
	send := func(*zk.Conn) (string, error) { return c.sendCreate(p, data, flags) }
	return callWithCleanup(ctx, c, send, cleanup)
}

// ensureEphemeral creates an ephemeral node without data, whose name only the caller uses.
func (c *Client) ensureEphemeral(ctx context.Context, p string) error {
	for {
		_, err := c.create(ctx, p, nil, zk.FlagEphemeral)
		if errors.Is(err, zk.ErrNodeExists) {
			return nil
		}
		if !transient(err) {
			return err
		}
	}
}

// multi sends one transaction. After a transient error, it may have been executed.
func (c *Client) multi(ctx context.Context, ops ...any) ([]zk.MultiResponse, error) {
	return call(ctx, c, func(conn *zk.Conn) ([]zk.MultiResponse, error) {
		return conn.Multi(ops...)
	})
}

// set sends one request to set a node's data. After a transient error, it may have been executed.
func (c *Client) set(ctx context.Context, p string, data []byte, version int32) (*zk.Stat, error) {
	return call(ctx, c, func(conn *zk.Conn) (*zk.Stat, error) { return conn.Set(p, data, version) })
}

// compareAndSet is set for a version that has been read from the node.
func (c *Client) compareAndSet(
	ctx context.Context, p string, data []byte, version int32,
) (*zk.Stat, error) {
	if version != -1 {
		return c.set(ctx, p, data, version)
	}
	// On older servers, a node has the version -1 after 2^32-1 changes. In a request that means any
	// version, so the transaction checks the version after the change instead.
	results, err := c.multi(ctx,
		&zk.SetDataRequest{Path: p, Data: data, Version: -1},
		&zk.CheckVersionRequest{Path: p, Version: 0})
	if err != nil {
		return nil, err
	}
	return results[0].Stat, nil
}

// remove deletes a node. It returns nil if the node does not exist. Nothing may create the node
// again, because remove repeats its request after a lost connection.
func (c *Client) remove(ctx context.Context, p string) error {
	_, err := retry(ctx, c, func(conn *zk.Conn) (struct{}, error) {
		return struct{}{}, conn.Delete(p, -1)
	})
	if errors.Is(err, zk.ErrNoNode) {
		return nil
	}
	return err
}

// removeAsync deletes a node in the background, however long it takes.
func (c *Client) removeAsync(p string) {
	c.spawn(func() {
		// It ends with the client, whose session owns the node. Any other error is final.
		_ = c.remove(context.Background(), p)
	})
}

// removeFailedAttempt deletes the node of an attempt that has failed with err. After a Try method
// it waits for the deletion, so that the next attempt does not find the node. It also waits at the
// end of the sequence numbers, so that the caller can delete the directory.
func (c *Client) removeFailedAttempt(ctx context.Context, p string, err error) {
	if errors.Is(err, ErrNotAcquired) || errors.Is(err, errSequenceEnd) {
		if err := c.remove(ctx, p); err == nil {
			return
		}
	}
	c.removeAsync(p)
}

// ensure creates a persistent node and its missing ancestors.
func (c *Client) ensure(ctx context.Context, p string) error {
	return c.ensureWith(ctx, p, func(_ *zk.Conn, p string) (string, error) {
		return c.sendCreate(p, nil, zk.FlagPersistent)
	})
}

// ensureContainer creates a container node and missing containers above it, as Curator does. A
// server deletes a container some time after its last child. If the server does not support
// containers, the nodes are persistent.
func (c *Client) ensureContainer(ctx context.Context, p string) error {
	return c.ensureWith(ctx, p, func(conn *zk.Conn, p string) (string, error) {
		created, err := conn.CreateContainer(p, nil, zk.FlagContainer, c.acl)
		if err != nil && strings.HasSuffix(err.Error(), "-6") { // the code of Unimplemented
			return conn.Create(p, nil, zk.FlagPersistent, c.acl)
		}
		return created, err
	})
}

func (c *Client) ensureWith(
	ctx context.Context, p string, create func(*zk.Conn, string) (string, error),
) error {
	for {
		err := c.checkParent(ctx, p)
		if err == nil {
			_, err = retry(ctx, c, func(conn *zk.Conn) (string, error) { return create(conn, p) })
		}
		switch {
		case err == nil:
			c.noteCreated(p)
			return nil
		case errors.Is(err, zk.ErrNodeExists):
			return nil
		case !errors.Is(err, zk.ErrNoNode):
			return fmt.Errorf("create %s: %w", p, err)
		}
		if err := c.ensureWith(ctx, path.Dir(p), create); err != nil {
			return err
		}
	}
}

// uuid returns a random UUID (RFC 9562, version 4).
func uuid() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}
