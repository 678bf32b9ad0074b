package connect

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"zebu/internal/monitor/journal"
	"zebu/internal/security/certs"
	"zebu/internal/sys/sock"
	"zebu/proto"
)

// Member is a server that the user has named, or another member of its ensemble.
type Member struct {
	ID       proto.ServerID // [proto.NoServer] if it is unknown, or the server is standalone
	Named    bool
	Observer bool
	// OnlyHTTP says that the member has no client port, like those of 'zebu etcd'.
	OnlyHTTP bool
	// NoRoster says that a named port of the etcd API has told neither its state nor its members.
	NoRoster bool

	Client   string // HOST:PORT for [Target.Dial], or ""
	Admin    string // URL of the AdminServer without a path, or ""
	Commands string // the path of its commands
	Etcd     string // URL of the etcd API, or ""
	Socket   string // URL of the local socket, if requests go there instead of to Admin; or ""
	// NoClient and NoAdmin say why there is no such address.
	NoClient, NoAdmin string
	// Silent is the reason if the search has waited in vain for the member's HTTP port, or "". A
	// command that asks each member once need not wait again.
	Silent string

	// Unconfirmed is a client port that does not answer, and may not be the member's. It must get
	// no credentials.
	Unconfirmed string
	Failure     string // why the client port has not answered, or ""
	// MayBeUp says that the client port has not answered, and that the reason may be this machine's
	// network or a wrong address.
	MayBeUp bool

	isApache bool // its client port has answered as Apache ZooKeeper
}

// Name returns the member's name for messages.
func (m *Member) Name() string {
	if m.ID != proto.NoServer {
		return "server " + journal.ServerName(m.ID)
	}
	return cmp.Or(m.Client, m.Admin, m.Etcd, m.Unconfirmed, "the server")
}

// AdminURL returns the URL below which the member has the AdminServer's routes, or "".
func (m *Member) AdminURL() string { return cmp.Or(m.Socket, m.Admin) }

// CommandsURL returns the URL of the member's commands. path replaces the AdminServer's
// admin.commandURL, unless it is "".
func (m *Member) CommandsURL(path string) string {
	if m.Socket != "" {
		return m.Socket + defaultCommands
	}
	return m.Admin + "/" + strings.Trim(cmp.Or(path, m.Commands), "/")
}

// WhyNoRoster explains [Member].NoRoster.
const WhyNoRoster = "it does not list its members; if etcd authentication is enabled, use " +
	"--etcd-user"

// WhyNoOthers returns why the ensemble may have further members than these, or "".
func WhyNoOthers(members []Member) string {
	i := slices.IndexFunc(members, func(m Member) bool { return m.NoRoster })
	hasID := func(m Member) bool { return m.ID != proto.NoServer }
	if i < 0 || slices.ContainsFunc(members, hasID) {
		return ""
	}
	return members[i].Name() + ": " + WhyNoRoster
}

// WantsCertificate reports whether a [FailureReason] says that a server has responded, but requires
// a client certificate, or another one.
func WantsCertificate(reason string) bool {
	return strings.Contains(reason, "requires a certificate") ||
		strings.Contains(reason, "refuses our certificate")
}

// FailureReason returns a short description of why a server did not answer.
func FailureReason(err error, limit time.Duration) string {
	var dns *net.DNSError
	var handshake *certs.HandshakeError
	switch {
	case isTimeout(err):
		return fmt.Sprintf("no response within %v", limit)
	case sock.Is(err, syscall.ECONNREFUSED):
		return "connection refused"
	case errors.As(err, &dns) && dns.IsNotFound:
		return "no such host"
	case errors.As(err, &handshake):
		return handshake.Error() // without what net/http may have added
	}
	var op *net.OpError
	if errors.As(err, &op) {
		err = op.Err // without the addresses, which the caller shows anyway
	}
	var call *os.SyscallError
	if errors.As(err, &call) {
		err = call.Err
	}
	return err.Error()
}
