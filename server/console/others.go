package console

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"zebu/internal/monitor/journal"
	"zebu/internal/monitor/memberinfo"
	"zebu/internal/security/certs"
	"zebu/proto"
	"zebu/server/httpaccess"
)

// The console gets traffic, events and connections from the AdminServers of the other members. That
// gives a visitor neither the position of this server in the network nor its rights:
//
//   - Only the hosts of the server lines are asked, and only for three fixed routes. A member names
//     its port, and nothing else. No redirection is followed, and no proxy is used.
//   - The request has the visitor's own passwords, or else one that every ACL treats as
//     world:anyone. It never has the scheme ip or x509.
//   - It has this server's certificate only if the visitor has shown one too, which cannot be
//     passed on. A member needs it for admin.needClientAuth, and may take this server as a viewer.
//   - Passwords go only to a port that the member is known to hold now.
//   - The callers restrict each answer to what this server would show the visitor of its own.
//   - An error says nothing about what listens at an address.

// othersTimeout is how long the console waits for the report of another member.
const othersTimeout = 2 * time.Second

// anonymous is the header Authorization for a visitor without a password. Without any header, the
// address of this server would count as the identity.
const anonymous = "digest anonymous:"

// newOthersClient returns the client for the AdminServers of the other members.
func (c *console) newOthersClient(withCert bool) *http.Client {
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) {
		return c.dialTLS(ctx, addr, withCert)
	}
	return &http.Client{
		Transport: &http.Transport{
			DialTLSContext:  dial,
			IdleConnTimeout: 5 * time.Second,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error {
			return http.ErrUseLastResponse
		},
	}
}

// dialTLS trusts what this server's AdminServer trusts.
func (c *console) dialTLS(ctx context.Context, addr string, withCert bool) (net.Conn, error) {
	sources := c.Server.Report().TLS.All()
	i := slices.IndexFunc(sources, func(s *certs.Source) bool { return s.Link() == "AdminServer" })
	if i < 0 {
		return nil, errors.New("this server has no trust store for HTTPS")
	}
	host, _, _ := net.SplitHostPort(addr)
	config := sources[i].ClientConfig(host)
	if !withCert {
		config.GetClientCertificate = nil
	}
	// The transport lets a dial go on after its request has ended.
	ctx, cancel := context.WithTimeout(ctx, othersTimeout)
	defer cancel()
	return (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", addr)
}

// adminURL returns the URL of a member's AdminServer at the host of its server line, or "".
func adminURL(m memberinfo.Member) string {
	m.Admin, m.SecureAdmin = atOwnHost(&m, m.Admin), atOwnHost(&m, m.SecureAdmin)
	return m.AdminURL()
}

// atOwnHost returns the port of an address that a member has named, with the host of its server
// line. It returns "" if this server cannot reach the port.
func atOwnHost(m *memberinfo.Member, bound string) string {
	located := memberinfo.Locate(bound, m.Host, memberinfo.IsLoopback(m.Host))
	_, port, err := net.SplitHostPort(located)
	if err != nil {
		return ""
	}
	return net.JoinHostPort(m.Host, port)
}

// holdsAdminPort reports whether the member itself listens at its [adminURL]. Any program can take
// that port if the member is down, or has bound it at another address.
func holdsAdminPort(m *memberinfo.Member) bool {
	host, _, _ := net.SplitHostPort(cmp.Or(m.SecureAdmin, m.Admin)) // they are one listener
	return m.Heard && (memberinfo.IsWildcard(host) || strings.EqualFold(host, m.Host))
}

// note says why something of a server is missing.
type note struct {
	Server string `json:"server,omitempty"` // empty if it is about all servers
	Text   string `json:"text"`
}

// addNotes adds what a server has withheld, unless the list says so already.
func addNotes(notes []note, server string, texts []string) []note {
	for _, text := range texts {
		text = httpaccess.WithoutFlags(text)
		if !slices.Contains(notes, note{"", text}) && !slices.Contains(notes, note{server, text}) {
			notes = append(notes, note{server, text})
		}
	}
	return notes
}

// answerOf is the answer of another member.
type answerOf[T any] struct {
	server string
	answer *T
}

// askOthers gets a route from all other members. limit is the largest size of an answer.
func askOthers[T any](c *console, r *request, route string, limit int64) ([]answerOf[T], []note) {
	all := c.Server.Report().Roster()
	answers, errs := make([]T, len(all.Members)), make([]error, len(all.Members))
	var group sync.WaitGroup
	for i, m := range all.Members {
		if m.ID != all.Self {
			group.Go(func() { errs[i] = c.askOther(r, &m, route, limit, &answers[i]) })
		}
	}
	group.Wait()
	var found []answerOf[T]
	var notes []note
	for i, m := range all.Members {
		if errors.Is(errs[i], errNoAnswer) && !m.Heard {
			errs[i] = errDown
		}
		if errs[i] != nil {
			notes = append(notes, note{journal.ServerName(m.ID), errs[i].Error()})
		} else if m.ID != all.Self {
			found = append(found, answerOf[T]{journal.ServerName(m.ID), &answers[i]})
		}
	}
	return found, notes
}

var (
	errNoAdminServer = errors.New("it advertises no AdminServer that this server can reach. It " +
		"may be down, run Apache ZooKeeper, or have " +
		"admin.serverAddress=127.0.0.1 or admin.enableServer=false")
	errDown     = errors.New("it is down or unreachable from this server")
	errRefused  = errors.New("it refuses you. Sign in with its password of super")
	errNoAnswer = errors.New("its AdminServer returned no report. It may be down or firewalled, " +
		"or require a client certificate (admin.needClientAuth)")
)

// isEncrypted reports whether the browser has used HTTPS, to this server or to a proxy before it.
func (r *request) isEncrypted() bool {
	return r.TLS != nil || strings.HasPrefix(r.Header.Get("Origin"), "https://")
}

func (c *console) askOther(
	r *request, m *memberinfo.Member, route string, limit int64, into any,
) error {
	base := adminURL(*m)
	if base == "" {
		return errNoAdminServer
	}
	ctx, cancel := context.WithTimeout(r.ctx, othersTimeout)
	defer cancel()
	out, err := http.NewRequestWithContext(ctx, http.MethodGet, base+route, nil)
	if err != nil {
		return errNoAdminServer
	}
	password, etcdUser := "", ""
	wouldDecrypt := r.isEncrypted() && out.URL.Scheme != "https"
	if holdsAdminPort(m) && !wouldDecrypt {
		etcdUser = r.Header.Get(proto.EtcdUserHeader)
		if strings.HasPrefix(r.Header.Get("Authorization"), "digest ") {
			password = r.Header.Get("Authorization")
		}
	}
	out.Header.Set("Authorization", cmp.Or(password, anonymous))
	if etcdUser != "" {
		out.Header.Set(proto.EtcdUserHeader, etcdUser)
	}
	client := c.others
	if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
		client = c.othersWithCert
	}
	resp, err := client.Do(out)
	if err != nil {
		return errNoAnswer
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusForbidden && holdsAdminPort(m) {
		return errRefused
	}
	if resp.StatusCode != http.StatusOK ||
		json.NewDecoder(io.LimitReader(resp.Body, limit)).Decode(into) != nil {
		return errNoAnswer
	}
	return nil
}
