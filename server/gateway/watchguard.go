package gateway

import (
	"context"
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"zebu/mvcc"
)

// errLogInAgain ends a stream, because a stream cannot get another token. After this code, etcd's
// Go client logs in and resumes its watches.
var errLogInAgain = status.Error(codes.Unavailable,
	"zebu: authentication has been enabled, or the user's password has changed: log in again")

// watchGuard cancels the watches of a stream that its user may no longer read. It remembers the
// user, so the watches outlast their token.
type watchGuard struct {
	*Server
	ctx     context.Context
	end     context.CancelCauseFunc // ends the stream
	watches Watches

	mu             fairLock
	user, password string          // see [Authenticator.PasswordID]
	requested      []*guardedWatch // the watches without a response, in order
	byID           map[int64]*guardedWatch
	stopFollowing  func() bool
}

type guardedWatch struct {
	key, rangeEnd []byte
	checked       uint64 // the revision of the permissions that allow it
	denied        bool
	reported      bool // the client knows that it is denied
}

// follow checks all watches now, and after each change of the permissions.
func (g *watchGuard) follow() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.ctx.Err() != nil {
		return
	}
	_, current := g.Authenticator.Revision()
	g.stopFollowing = context.AfterFunc(current, g.follow)
	for id, w := range g.byID {
		if err := g.check(id, w); err != nil {
			g.end(err)
			return
		}
	}
}

// close must be called after the stream has ended.
func (g *watchGuard) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.stopFollowing != nil {
		g.stopFollowing()
	}
}

// create creates a watch that has been permitted. The permissions may change meanwhile, so it is
// checked again with its first response.
func (g *watchGuard) create(r *pb.WatchCreateRequest) {
	g.mu.Lock()
	g.requested = append(g.requested, &guardedWatch{key: r.Key, rangeEnd: r.RangeEnd})
	g.rememberUser()
	g.mu.Unlock()
	g.watches.Create(r)
}

// rememberUser identifies the client, unless that has succeeded before. It cannot succeed while
// authentication is disabled. The caller holds mu.
func (g *watchGuard) rememberUser() {
	if g.user == "" {
		c, _ := g.identify(g.ctx) // the client stays anonymous
		g.user, g.password = c.user, g.Authenticator.PasswordID(c.user)
	}
}

// filter returns what the client gets in place of a response, which may be nil.
func (g *watchGuard) filter(d *mvcc.WatchResponse) (*mvcc.WatchResponse, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	w := g.byID[d.Watch]
	if d.Created {
		w, g.requested = g.requested[0], g.requested[1:]
		if d.Canceled {
			return d, nil // a refusal
		}
		g.byID[d.Watch] = w
	}
	if d.Canceled {
		delete(g.byID, d.Watch)
	} else if w != nil {
		if err := g.check(d.Watch, w); err != nil {
			return nil, err
		}
	}
	switch {
	case w == nil || !w.denied || d.Created:
		return d, nil
	case w.reported:
		return nil, nil
	}
	w.reported = true
	reason := rpctypes.ErrGRPCPermissionDenied.Error()
	return &mvcc.WatchResponse{Watch: d.Watch, Canceled: true, Reason: reason}, nil
}

// check cancels a watch if the permissions have changed, and no longer allow it. An error ends the
// stream. The caller holds mu.
func (g *watchGuard) check(id int64, w *guardedWatch) error {
	if newest, _ := g.Authenticator.Revision(); w.denied || newest == 0 || newest == w.checked {
		return nil
	}
	g.rememberUser()
	if g.user == "" {
		return errLogInAgain
	}
	var checked uint64
	permit := func(state *mvcc.Store) error {
		// The state is behind the newest revision while this server receives a snapshot.
		answer, _ := g.Authenticator.Query(state, &pb.AuthStatusRequest{})
		if st, _ := answer.(*pb.AuthStatusResponse); st.GetEnabled() {
			checked = st.AuthRevision
		}
		r := &pb.WatchCreateRequest{Key: w.key, RangeEnd: w.rangeEnd}
		return g.Authenticator.Permit(state, g.user, math.MaxUint64, r)
	}
	err := g.outlastStall(true, func() error {
		return g.retryRefused(g.ctx, func() error { return g.readState(permit) })
	})
	switch {
	case isDenied(err):
		w.denied = true
		g.watches.Cancel(id)
		return nil
	case err == errNoState:
		return errNotJoined
	case err != nil:
		return err
	case g.password != g.Authenticator.PasswordID(g.user):
		return errLogInAgain
	}
	w.checked = checked
	return nil
}
