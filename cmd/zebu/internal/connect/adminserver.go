package connect

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"zebu/internal/client/fourletter"
	"zebu/internal/monitor/memberinfo"
	"zebu/internal/monitor/status"
	"zebu/internal/sys/sleep"
	"zebu/proto"
	"zebu/storage/backup"
)

// maxDescription is the largest answer in which an AdminServer describes its ensemble, in bytes.
const maxDescription = 1 << 20

// Get sends a request with the user's credentials to an AdminServer or an etcd API that
// [Target.Find] has returned. The caller must close the body.
func (t *Target) Get(ctx context.Context, url string) (*http.Response, error) {
	return t.send(ctx, http.MethodGet, url)
}

// Post is like [Target.Get], with the method POST and no body.
func (t *Target) Post(ctx context.Context, url string) (*http.Response, error) {
	return t.send(ctx, http.MethodPost, url)
}

func (t *Target) send(ctx context.Context, method, url string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, nil)
	if err != nil {
		return nil, err
	}
	if _, trusted := t.trusted.Load(req.URL.Scheme + "://" + req.URL.Host); !trusted {
		return nil, errNotMember
	}
	if err := t.addCredentials(req); err != nil {
		return nil, err
	}
	return t.roundTrip(req)
}

func (t *Target) addCredentials(req *http.Request) error {
	authorization, err := t.Authorization()
	req.Header.Set("Authorization", authorization)
	if t.EtcdUser != "" {
		user := base64.StdEncoding.EncodeToString([]byte(t.EtcdUser))
		req.Header.Set(proto.EtcdUserHeader, user)
	}
	return err
}

// roundTrip follows no redirection and uses no proxy, which would get the credentials.
func (t *Target) roundTrip(req *http.Request) (*http.Response, error) {
	if req.URL.Scheme == socketScheme {
		return t.sockets.RoundTrip(req)
	}
	req.Header.Set(proto.CommandHeader, "1")
	transport := &http.Transport{DialTLSContext: t.dialHTTPS, DisableKeepAlives: true}
	defer transport.CloseIdleConnections() // ends a dial that has outlived the request
	return transport.RoundTrip(req)
}

// Authorization returns the value of that header for AdminServers.
func (t *Target) Authorization() (string, error) {
	switch a := t.identity; {
	case a == Auth{} && t.TLS.Cert != "" && !t.noAdminCerts.Load():
		return "x509", nil
	case a == Auth{}:
		return "ip", nil
	case a == Auth{Scheme: "ip"}, a == Auth{Scheme: "x509"}:
		return a.Scheme, nil
	case a.Scheme == "digest" && a.Credentials != "" &&
		!strings.ContainsAny(a.Credentials, " \r\n"):
		return "digest " + a.Credentials, nil
	}
	return "", errors.New("--auth: expected digest:USER:PASSWORD without spaces, ip or x509")
}

// FindAdminServers is like [Target.Find], but returns only members with a [Member.AdminURL]. It
// fails if there is none. missing says why the others have none.
func (t *Target) FindAdminServers(ctx context.Context) (found []Member, missing []error, _ error) {
	return t.AdminServers(ctx, t.Find(ctx))
}

// AdminServers is [Target.FindAdminServers] for members that have already been found.
func (t *Target) AdminServers(
	ctx context.Context, members []Member,
) (found []Member, missing []error, _ error) {
	for _, m := range members {
		if m.AdminURL() != "" {
			found = append(found, m)
		} else {
			missing = append(missing, fmt.Errorf("%s: %s", m.Name(), m.NoAdmin))
		}
	}
	if len(found) == 0 {
		for i, m := range members {
			if m.Named && m.Failure != "" && !t.usesTLS(m.Client) && speaksTLS(ctx, m.Client) {
				missing[i] = fmt.Errorf("%s requires TLS: use --cacert, and --cert if it checks "+
					"clients (%s)", m.Client, m.NoAdmin)
			}
		}
		return nil, nil, fmt.Errorf("found no AdminServer:\n%w", errors.Join(missing...))
	}
	return found, missing, nil
}

// speaksTLS reports whether a port responds to a TLS handshake with a certificate.
func speaksTLS(ctx context.Context, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	conn, err := new(tls.Dialer).DialContext(ctx, "tcp", addr)
	if err == nil {
		_ = conn.Close()
	}
	return err == nil || errors.As(err, new(*tls.CertificateVerificationError))
}

// BackupClient returns a client for the AdminServers of the ensemble.
func (t *Target) BackupClient(ctx context.Context) (*backup.Client, error) {
	members, _, err := t.FindAdminServers(ctx)
	if err != nil {
		return nil, err
	}
	return t.backupClient(members)
}

// FollowClient is like [Target.BackupClient], but waits only briefly for a minority of the members,
// which a continuous backup discovers later. No other goroutine may use t during the call.
func (t *Target) FollowClient(ctx context.Context) (*backup.Client, error) {
	timeout := t.Timeout
	t.Timeout = min(timeout, 2*time.Second)
	members := t.Find(ctx)
	t.Timeout = timeout
	up := slices.DeleteFunc(slices.Clone(members), func(m Member) bool {
		return m.Failure != "" || m.Silent != ""
	})
	lacksAdmin := func(m Member) bool { return m.AdminURL() == "" }
	if len(up) <= len(members)/2 || len(slices.DeleteFunc(up, lacksAdmin)) == 0 {
		return t.BackupClient(ctx)
	}
	return t.backupClient(slices.DeleteFunc(members, lacksAdmin))
}

func (t *Target) backupClient(members []Member) (*backup.Client, error) {
	authorization, err := t.Authorization()
	if err != nil {
		return nil, err
	}
	o := backup.ClientOptions{
		Authorization: authorization,
		EtcdUser:      t.EtcdUser,
		DialTLS:       t.dialHTTPS,
		Transports:    map[string]http.RoundTripper{socketScheme: &t.sockets},
		Discover:      t.discover,
	}
	for _, m := range members {
		o.Servers = append(o.Servers, m.AdminURL())
	}
	return backup.NewClient(o)
}

// discover reports the members' AdminServers until ctx ends. It searches often while a member is
// down, and otherwise only to notice reconfigurations.
func (t *Target) discover(ctx context.Context, found func(url string)) {
	const whileDown, whileUp = 2 * time.Second, time.Minute
	for interval := whileDown; sleep.For(ctx, interval); {
		interval = whileUp
		for _, m := range t.Find(ctx) {
			if m.AdminURL() != "" && m.ID != proto.NoServer {
				found(m.AdminURL())
			}
			if m.Socket == "" && (m.Failure != "" || m.Client+m.Etcd == "") {
				interval = whileDown
			}
		}
	}
}

// Summary returns the answer to srvr of a member that has no client port. It asks the AdminServer,
// or else the etcd API.
func (t *Target) Summary(ctx context.Context, m *Member) (fourletter.Summary, error) {
	r, err := t.rosterByHTTP(ctx, m)
	switch {
	case err != nil:
		return fourletter.Summary{}, err
	case strings.HasPrefix(r.Summary, status.ErrNotServing):
		return fourletter.Summary{}, fourletter.AnswerError("srvr", r.Summary)
	}
	return fourletter.ParseSummary(r.Summary)
}

// Remains returns what such a member says about its data while it has no leader, or nil.
func (t *Target) Remains(ctx context.Context, m *Member) *memberinfo.RecoveryReport {
	r, err := t.rosterByHTTP(ctx, m)
	if err != nil {
		return nil
	}
	return r.Remains
}

func (t *Target) rosterByHTTP(ctx context.Context, m *Member) (r memberinfo.Roster, err error) {
	if m.AdminURL() != "" {
		err = t.getJSON(ctx, m.AdminURL()+memberinfo.Path, &r)
	} else {
		err = t.callJSON(ctx, http.MethodGet, m.Etcd+etcdRosterPath, true, &r)
	}
	return r, err
}

// errOtherAnswer means that an HTTP server has answered, but not as expected.
var errOtherAnswer = errors.New("it is not the AdminServer of a zebu server")

// getJSON sends a request without credentials, and decodes the answer.
func (t *Target) getJSON(ctx context.Context, url string, v any) error {
	return t.callJSON(ctx, http.MethodGet, url, false, v)
}

func (t *Target) callJSON(ctx context.Context, method, url string, credentials bool, v any) error {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	resp, err := t.call(ctx, method, url, credentials)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body := io.LimitReader(resp.Body, maxDescription)
	if resp.StatusCode != http.StatusOK || json.NewDecoder(body).Decode(v) != nil {
		return fmt.Errorf("HTTP status %d: %w", resp.StatusCode, errOtherAnswer)
	}
	return nil
}

// call is like send, but the caller decides whether the URL may get the credentials.
func (t *Target) call(
	ctx context.Context, method, url string, credentials bool,
) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, nil)
	if err == nil && credentials {
		err = t.addCredentials(req)
	}
	if err != nil {
		return nil, err
	}
	return t.roundTrip(req)
}
