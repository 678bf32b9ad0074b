// Package httpaccess decides who may use the HTTP routes that give or change data or settings
// (docs/reference/adminserver.md). Each of them calls [Guard.Admit].
//
// The rule is that data, secrets and clients are only for administrators, unless the operator has
// chosen otherwise. [Decide] has the rule, as a function of [Facts] that the server collects.
// Callers at the local socket may use all routes, because they can read and change the files. A
// loopback address proves nothing: any local user or proxy has one.
//
// Tests fail for a route or a command whose access is not decided, and for a gRPC method that the
// gateway's audit log does not list. [Guard.View] decides who sees clients and paths, in events
// and in traffic.
//
// zebu's commands pass the check of Host with any name, because they send Sec-Zebu-Command: 1, a
// header that web pages cannot set. It grants nothing else.
package httpaccess

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"net"
	"net/http"
	"net/netip"
	"strings"

	"zebu/internal/security/audit"
	"zebu/internal/security/certs"
	"zebu/internal/sys/localsocket"
	"zebu/proto"
)

// Guard admits or refuses requests. Its methods may be called concurrently.
type Guard struct {
	// Inspect adds what the server knows to the facts. It sets v.IDs.
	Inspect func(ctx context.Context, need Need, v *Visit, f *Facts) error
	Policy  string   // the value of zebu.admin.anonymous
	Names   []string // the host names of this server
	Audit   *audit.Logger
}

// Visit is a request and its credentials.
type Visit struct {
	// Event describes the request for the audit log. If it has no operation, nothing is logged.
	Event audit.Event

	Host          string
	Remote, Local netip.Addr
	TLS           *tls.ConnectionState // nil with plain HTTP
	Scheme, Data  string               // the header Authorization
	Malformed     bool                 // that header is not valid

	EtcdUser, EtcdPassword string

	IDs []proto.ID // the visitor's identities in ACLs; set by [Guard.Admit]

	socketUser string // the caller at the local socket, or ""
}

// NewVisit returns the visit of a request.
func NewVisit(r *http.Request, op audit.Operation) *Visit {
	if user := localsocket.Caller(r.Context()); user != "" {
		return &Visit{Event: audit.Event{Operation: op}, socketUser: user}
	}
	v := &Visit{
		Event:  audit.Event{Operation: op},
		Host:   HostToCheck(r),
		Remote: parseAddr(r.RemoteAddr),
		TLS:    r.TLS,
	}
	if local, ok := r.Context().Value(http.LocalAddrContextKey).(net.Addr); ok {
		v.Local = AddrOf(local)
	}
	v.Scheme, v.Data, _ = strings.Cut(r.Header.Get("Authorization"), " ")
	// The connection itself identifies the client, so these schemes need no data.
	byConnection := v.Scheme == "ip" || v.Scheme == "x509"
	v.Malformed = !v.Remote.IsValid() || (v.Scheme != "" && v.Data == "" && !byConnection)
	return v
}

// ReadEtcdUser adds the name and password of an etcd user, if the request has them.
func (v *Visit) ReadEtcdUser(r *http.Request) error {
	user, err := base64.StdEncoding.DecodeString(r.Header.Get(proto.EtcdUserHeader))
	if name, password, ok := strings.Cut(string(user), ":"); ok {
		v.EtcdUser, v.EtcdPassword = name, password
	}
	return err
}

// AddrOf returns the IP address of a socket. It is not valid if the socket has none.
func AddrOf(a net.Addr) netip.Addr { return parseAddr(a.String()) }

func parseAddr(text string) netip.Addr {
	a, _ := netip.ParseAddrPort(text)
	return a.Addr().Unmap().WithZone("")
}

// Subject returns the subject of the visitor's certificate, which the handshake has verified.
func (v *Visit) Subject() (subject string, ok bool) {
	if v.TLS == nil || len(v.TLS.PeerCertificates) == 0 {
		return "", false
	}
	subject, err := certs.SubjectName(v.TLS.PeerCertificates[0].RawSubject)
	return subject, err == nil
}

// Caller returns the visitor's address and names for the audit log. The names are those that the
// visitor claims, so that a refusal shows them too.
func (v *Visit) Caller() audit.Caller {
	if v.socketUser != "" {
		return audit.Caller{User: v.socketUser}
	}
	c := audit.Caller{IP: v.Remote.String()}
	// Without a colon, the data may be a password.
	if user, _, ok := strings.Cut(v.Data, ":"); ok && v.Scheme == "digest" {
		c = c.WithUser(user)
	}
	subject, _ := v.Subject()
	return c.WithUser(subject).WithUser(v.EtcdUser)
}

// Admit returns nil if the visitor may use a route now. Otherwise it writes to the audit log.
// The error is a [Refusal], unless the server cannot decide at the moment.
func (g *Guard) Admit(ctx context.Context, need Need, v *Visit) error {
	if need == Nothing {
		return nil
	}
	if need == Diagnostics {
		v.Scheme = cmp.Or(v.Scheme, "ip")
	}
	f, err := g.inspect(ctx, need, v)
	if err == nil {
		if refusal := Decide(need, f); refusal != nil {
			err = refusal
		}
	}
	if err != nil {
		g.Record(v, audit.Failure)
	}
	if err != nil || f.AuthLevel < Anonymous {
		v.IDs = nil
	}
	return err
}

// inspect returns the facts about a visitor of the AdminServer, and sets v.IDs. Only a visitor who
// could try a password at the etcd API gets it checked. The check is costly, and its time tells
// whether the password is right.
func (g *Guard) inspect(ctx context.Context, need Need, v *Visit) (*Facts, error) {
	withoutUser := *v
	withoutUser.EtcdUser, withoutUser.EtcdPassword = "", ""
	f, err := g.factsOf(ctx, need, &withoutUser)
	v.IDs = withoutUser.IDs
	if err == nil && v.EtcdUser != "" && f.checkEtcdPorts(KeysOfUser) == nil {
		return g.factsOf(ctx, need, v)
	}
	return f, err
}

func (g *Guard) factsOf(ctx context.Context, need Need, v *Visit) (*Facts, error) {
	f := &Facts{
		Policy:   g.Policy,
		Names:    g.Names,
		Host:     v.Host,
		Local:    v.Local,
		HTTPS:    v.TLS != nil,
		AtSocket: v.socketUser != "",
	}
	return f, g.Inspect(ctx, need, v, f)
}

// Record writes the result of a visit to the audit log.
func (g *Guard) Record(v *Visit, result audit.Result) {
	if v.Event.Operation == "" || !g.Audit.Enabled() {
		return
	}
	e, c := v.Event, v.Caller()
	e.User, e.IP, e.Result = c.User, c.IP, result
	g.Audit.Log(e)
}
