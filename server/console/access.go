package console

import (
	"errors"
	"net/http"
	"net/netip"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"

	"zebu/conf"
	"zebu/internal/security/audit"
	"zebu/internal/security/origin"
	"zebu/server/httpaccess"
)

// access is what a call needs (docs/reference/adminserver.md#access-control).
type access int

const (
	public   access = iota // the answer has more details for a user who has signed in
	reports                // the same; httpaccess.View says what it may show about clients
	sessions               // like public, if the guard shows sessions to the user
	readZnodes
	writeZnodes
	signInEtcd // the call itself checks a password
	readKeys
	writeKeys
	giveOrders
)

func (a access) writes() bool { return a == writeZnodes || a == writeKeys }

// tokenHeader contains the token of an etcd user.
const tokenHeader = "Etcd-Token"

// authorize checks a request and adds the user's credentials to it.
func (c *console) authorize(r *request, a access) error {
	switch a {
	case public:
		return c.authorizePublic(r)
	case sessions:
		return c.authorizeSessions(r)
	case giveOrders:
		return c.authorizeOrders(r)
	case reports:
		return c.authorizeReports(r)
	}
	v := httpaccess.NewVisit(r.Request, audit.Console)
	v.Event.Target = r.URL.Path
	r.ctx = audit.WithCaller(r.ctx, v.Caller())
	need, err := c.needOf(r, a)
	if err != nil {
		c.Guard.Record(v, audit.Failure)
		return err
	}
	if err := c.Guard.Admit(r.ctx, need, v); err != nil {
		return c.explainRefusal(r, err)
	}
	if need != httpaccess.KeysOfUser {
		r.ids = v.IDs
		return nil
	}
	// The etcd API checks the token.
	if token := r.Header.Get(tokenHeader); token != "" {
		r.ctx = metadata.AppendToOutgoingContext(r.ctx, rpctypes.TokenFieldNameGRPC, token)
	} else if a != signInEtcd {
		c.Guard.Record(v, audit.Failure)
		return errEtcdSignIn
	}
	return nil
}

// authorizeHistory checks that the user may see old values. The ACLs of old znodes are not applied,
// so their history is only for administrators.
func (c *console) authorizeHistory(r *request, a access) error {
	v := httpaccess.NewVisit(r.Request, audit.Console)
	v.Event.Target = r.URL.Path
	_ = v.ReadEtcdUser(r.Request) // an invalid header names no user
	need := httpaccess.Administration
	if a == readKeys || a == writeKeys {
		need = httpaccess.AllKeys
	}
	err := c.Guard.Admit(r.ctx, need, v)
	refusal, isRefused := errors.AsType[*httpaccess.Refusal](err)
	switch {
	case err == nil:
		c.Guard.Record(v, audit.Success)
	case isRefused && need == httpaccess.AllKeys:
		return &failure{http.StatusForbidden,
			hasOldValues + "sign in as an etcd user with the role root.", "etcd"}
	case isRefused:
		return notAuthorized(hasOldValues, refusal)
	}
	return err
}

const hasOldValues = "History includes old and deleted values: "

// authorizePublic checks a call that needs no credentials. It sets r.ids if there are valid ones.
func (c *console) authorizePublic(r *request) error {
	c.identify(r)
	return c.Guard.Admit(r.ctx, httpaccess.Reports, httpaccess.NewVisit(r.Request, ""))
}

// identify sets r.ids if the user may read znodes.
func (c *console) identify(r *request) {
	if need, err := c.needOf(r, readZnodes); err == nil {
		v := httpaccess.NewVisit(r.Request, "")
		_ = c.Guard.Admit(r.ctx, need, v) // a refusal leaves no identities
		r.ids = v.IDs
	}
}

// authorizeSessions checks a call for what the commands connections, dump and watches show.
func (c *console) authorizeSessions(r *request) error {
	if err := c.admitToSessions(r); err != nil {
		return c.explainRefusal(r, err)
	}
	c.identify(r)
	return nil
}

func (c *console) admitToSessions(r *request) error {
	v := httpaccess.NewVisit(r.Request, "")
	_ = v.ReadEtcdUser(r.Request) // an invalid header names no user
	return c.Guard.Admit(r.ctx, httpaccess.Diagnostics, v)
}

// explainRefusal replaces a refusal if the user is a viewer, or has not signed in.
func (c *console) explainRefusal(r *request, err error) error {
	v := httpaccess.NewVisit(r.Request, "")
	refusal, isRefused := errors.AsType[*httpaccess.Refusal](err)
	if !isRefused || refusal.AuthLevel == httpaccess.NoCredentials {
		return err
	}
	view := c.Guard.View(r.ctx, v)
	switch {
	case view.Znodes == nil && view.Sessions != nil:
		return errOnlyViewer
	case r.hasSignedIn():
		return err
	}
	return &failure{http.StatusForbidden, refusalFailure(refusal).Text, "znode"}
}

// hasSignedIn reports whether the user has given credentials. Until then the page uses the scheme
// ip, so that it needs no sign-in where the address is enough.
func (r *request) hasSignedIn() bool {
	header := r.Header.Get("Authorization")
	return header != "" && header != "ip"
}

var errOnlyViewer = &failure{http.StatusForbidden,
	"Viewers can see only traffic and events.", "znode"}

// authorizeReports checks a call for the traffic or the events, and sets r.view. It refuses other
// web sites, which could make this server ask the other members.
func (c *console) authorizeReports(r *request) error {
	if c.isFromOtherSite(r) {
		return errOtherSite
	}
	v := httpaccess.NewVisit(r.Request, "")
	_ = v.ReadEtcdUser(r.Request) // an invalid header names no user
	if err := c.Guard.Admit(r.ctx, httpaccess.Reports, v); err != nil {
		return err
	}
	r.view = httpaccess.View{Znodes: errNoSnapshot, Keys: errNoSnapshot}
	if c.Config.Admin.Snapshot {
		r.view = c.Guard.View(r.ctx, v)
	}
	return nil
}

func (c *console) isFromOtherSite(r *request) bool {
	return !origin.Allowed(r.Request, nil) && !origin.IsSameOrigin(r.Request, c.Guard.Names)
}

var errNoSnapshot = fail(http.StatusForbidden,
	"Stored data is hidden because admin.snapshot.enabled is false.")

var errOtherSite = fail(http.StatusForbidden, "To see stored data, open the console at an IP "+
	"address or at localhost, or add its host name to "+conf.HostNamesKey+" in zoo.cfg.")

// needOf returns what a call needs from the guard, or an error if no user can make the call.
func (c *console) needOf(r *request, a access) (httpaccess.Need, error) {
	switch {
	case c.isFromOtherSite(r):
		return 0, errOtherSite
	case !c.Config.Admin.Snapshot:
		return 0, errNoSnapshot
	case a.writes() && !c.Config.Admin.Restore:
		return 0, fail(http.StatusForbidden,
			"The console is read-only because admin.restore.enabled is false.")
	case !c.Server.Server().Serving:
		return 0, errNotServing
	case a == readZnodes || a == writeZnodes:
		return httpaccess.Znodes, nil
	case c.Etcd == nil:
		return 0, fail(http.StatusNotFound,
			"The etcd API is disabled on this server. Set etcd.clientPort to enable it.")
	case a == signInEtcd:
		return httpaccess.KeysOfUser, nil
	}
	users, err := pb.NewAuthClient(c.Etcd).AuthStatus(r.ctx, &pb.AuthStatusRequest{})
	switch {
	case err == nil && !users.Enabled:
		return httpaccess.Keys, nil
	case err != nil && !errors.Is(err, rpctypes.ErrGRPCUserEmpty):
		return 0, err
	}
	return httpaccess.KeysOfUser, nil
}

func (r *request) remote() netip.AddrPort {
	a, _ := netip.ParseAddrPort(r.RemoteAddr)
	return netip.AddrPortFrom(a.Addr().Unmap(), a.Port())
}

// check lets the page test credentials. The server keeps nothing about a user.
func (*console) check(*request, *struct{}) (any, error) { return struct{}{}, nil }

// lacksCredentials reports whether a report is refused to a user who has not signed in.
func (r *request) lacksCredentials() bool {
	_, isRefused := errors.AsType[*httpaccess.Refusal](r.view.Znodes)
	return isRefused && !r.hasSignedIn()
}
