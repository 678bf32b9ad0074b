package backup

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"zebu/internal/client"
	"zebu/proto"
)

const (
	defaultPort = "8080" // the AdminServer's default
	// readTimeout is how long a server may send nothing.
	readTimeout = 30 * time.Second
)

// errSilent is wrapped by the error for a server that has not responded in time.
var errSilent = errors.New("no response")

// ClientOptions say how to reach the AdminServers of an ensemble.
type ClientOptions struct {
	Servers       []string // [http://|https://]HOST[:PORT]
	Authorization string   // the value of that header
	EtcdUser      string   // USER:PASSWORD, or ""
	// DialTLS opens connections for HTTPS. If it is set, HTTPS is the default.
	DialTLS client.DialFunc
	// Transports send the requests for servers whose URLs have other schemes.
	Transports map[string]http.RoundTripper
	// Discover runs while a job follows the log, and reports the URLs of members, which may have
	// been down or unknown before. It may be nil.
	Discover func(ctx context.Context, found func(server string))
}

// Client sends requests to the AdminServers of an ensemble.
type Client struct {
	header    http.Header
	transport *http.Transport // used directly, so that no redirection gets the credentials
	discover  func(context.Context, func(string))

	mu      sync.Mutex
	servers []string // URLs without a path
}

func (c *Client) hasCredentials() bool { return c.header.Get("Authorization") != "" }

func (c *Client) knownServers() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.servers)
}

func (c *Client) addServer(server string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Contains(c.servers, server) {
		c.servers = append(c.servers, server)
	}
}

// NewClient checks the options. It does not connect.
func NewClient(o ClientOptions) (*Client, error) {
	c := &Client{
		header:    http.Header{"Authorization": {o.Authorization}},
		transport: &http.Transport{DialTLSContext: o.DialTLS, DisableKeepAlives: true},
		discover:  o.Discover,
	}
	c.header.Set(proto.CommandHeader, "1")
	if o.EtcdUser != "" {
		c.header.Set(proto.EtcdUserHeader, base64.StdEncoding.EncodeToString([]byte(o.EtcdUser)))
	}
	for scheme, transport := range o.Transports {
		c.transport.RegisterProtocol(scheme, transport)
	}
	scheme := "http://"
	if o.DialTLS != nil {
		scheme = "https://"
	}
	for _, server := range o.Servers {
		if strings.Contains(server, "@") {
			return nil, errors.New("the address of a server must not contain credentials")
		}
		full := server
		if !strings.Contains(server, "://") {
			full = scheme + server
		}
		u, err := url.Parse(strings.TrimSuffix(full, "/"))
		if err != nil || u.Hostname() == "" || u.Path+u.RawQuery != "" ||
			(u.Scheme != "http" && u.Scheme != "https" && o.Transports[u.Scheme] == nil) {
			return nil, fmt.Errorf("server %q: expected [https://]HOST[:PORT] of an AdminServer",
				server)
		}
		host := net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), defaultPort))
		c.servers = append(c.servers, u.Scheme+"://"+host)
	}
	return c, nil
}

// call is a request to one server.
type call struct {
	server, route string
	after         HistoryPoint
	follow        bool
	timeout       func() time.Duration // if set, it replaces readTimeout for the next read
}

// do sends a request and passes the answer to read.
func (c *Client) do(ctx context.Context, q call, read func(*frameReader) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if q.timeout == nil {
		q.timeout = func() time.Duration { return readTimeout }
	}
	timer := time.AfterFunc(q.timeout(), func() { cancel(fmt.Errorf("%w in time", errSilent)) })
	defer timer.Stop()
	body, err := c.open(ctx, q)
	if err == nil {
		defer body.Close()
		err = read(newFrameReader(timedReader{body, timer, q.timeout}))
	}
	if err == io.ErrUnexpectedEOF {
		err = errors.New("the server has closed the connection")
	}
	if err != nil {
		return fmt.Errorf("%s: %w", q.server, err)
	}
	return nil
}

func (c *Client) open(ctx context.Context, q call) (io.ReadCloser, error) {
	query := url.Values{
		"zxid":   {q.after.Zxid.String()},
		"txn":    {q.after.Txn},
		"token":  {q.after.Token},
		"follow": {strconv.FormatBool(q.follow)},
	}
	target := q.server + Path + q.route + "?" + query.Encode()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, target, nil)
	if err != nil {
		return nil, err
	}
	req.Header = c.header
	resp, err := c.transport.RoundTrip(req)
	var op *net.OpError
	switch {
	case errors.Is(err, io.EOF), errors.As(err, &op) && op.Op == "read":
		return nil, fmt.Errorf("%w (check that this is the AdminServer's port, and whether it "+
			"needs https:// and --cacert for TLS)", err)
	case err != nil:
		return nil, err
	case resp.StatusCode == http.StatusBadRequest && resp.Header.Get("Content-Type") == "":
		_ = resp.Body.Close()
		return nil, errors.New("HTTP status 400: if the port requires TLS, use --cacert")
	case resp.Header.Get("Content-Type") != ContentType:
		_ = resp.Body.Close()
		return nil, fmt.Errorf("HTTP status %d: this is not the AdminServer of a zebu server that "+
			"supports backups", resp.StatusCode)
	}
	return resp.Body, nil
}

// timedReader runs a timer during each read.
type timedReader struct {
	r       io.Reader
	timer   *time.Timer
	timeout func() time.Duration
}

func (t timedReader) Read(b []byte) (int, error) {
	t.timer.Reset(t.timeout())
	defer t.timer.Stop()
	return t.r.Read(b)
}
