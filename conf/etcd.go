package conf

import (
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/tlsutil"

	"zebu/internal/security/etcdtls"
)

// Etcd contains the settings of the etcd API. The limits have the same meaning as etcd's flags with
// similar names.
type Etcd struct {
	// Addr (etcd.clientPort and etcd.clientPortAddress) is the address of the API. If it is not
	// set, the API is disabled.
	Addr HostPort
	// Member is set by [LoadEtcdMember]. All servers of the ensemble then have the etcd API, and
	// their server lines do not determine client ports.
	Member bool
	// Quota (etcd.quotaBytes) is the maximum size of all keys and values with their history, in
	// bytes. 0 means etcd's default of 2 GiB, and -1 means no limit.
	Quota int64
	// Period and Keep limit the history: to a time or to a number of revisions. If both are 0, the
	// history is kept until a client compacts it.
	Period time.Duration
	Keep   int64

	// CertFile (etcd.certFile) is a PEM file with the server's certificate. Without it, the port
	// does not use TLS.
	CertFile string
	KeyFile  string // etcd.keyFile: the private key of the certificate
	// TrustedCAFile (etcd.trustedCAFile) contains the CAs of client certificates. If it is set,
	// clients must have a certificate.
	TrustedCAFile string
	// ClientCertAuth (etcd.clientCertAuth) also requires client certificates. In addition, their
	// common names are used as user names.
	ClientCertAuth bool
	// TLSPolicy has etcd.clientCrlFile, etcd.clientCertAllowedHostname, etcd.clientCertAllowedCN,
	// etcd.cipherSuites, etcd.tlsMinVersion and etcd.tlsMaxVersion.
	TLSPolicy etcdtls.Policy

	// AuthToken (etcd.authToken) is the type of tokens for users: "simple", or "jwt" followed by a
	// comma and its options.
	AuthToken string

	MaxRequest int // etcd.maxRequestBytes: maximum size of a request
	MaxTxnOps  int // etcd.maxTxnOps: maximum number of operations in a transaction

	// CORS (etcd.cors) contains the origins whose web pages can use the API. "*" means all.
	CORS []string

	// ProgressInterval (etcd.watchProgressNotifyInterval) is the time between progress
	// notifications for a watch without events.
	ProgressInterval time.Duration
	// MetricsURLs (etcd.listenMetricsUrls) are additional addresses for /metrics and the health
	// checks.
	MetricsURLs []MetricsURL

	// mode (etcd.autoCompactionMode) is the unit of retention (etcd.autoCompactionRetention): a
	// time for "periodic", where a plain number means hours, or a number of revisions for
	// "revision".
	mode, retention string
}

// MaxEtcdRequest is the upper limit for etcd.maxRequestBytes. The queues between servers can hold
// twice as much.
const MaxEtcdRequest = 64 << 20

const defaultProgress = 10 * time.Minute

// MetricsURL is an address for metrics and health checks.
type MetricsURL struct {
	Addr string // host:port
	TLS  bool
}

var etcdTLSVersions = []string{"", "TLS1.2", "TLS1.3"}

var etcdKeys = []keyDef{
	{name: "etcd.clientPort", scope: zebuKey, value: func(c *Config) value { return portValue{&c.Etcd.Addr} }},
	{name: "etcd.clientPortAddress", scope: zebuKey, value: func(c *Config) value { return hostValue{&c.Etcd.Addr} }},
	{name: "etcd.quotaBytes", scope: zebuKey, value: func(c *Config) value { return multipleOf(&c.Etcd.Quota, -1, 1) }},
	{name: "etcd.autoCompactionMode", scope: zebuKey, value: func(c *Config) value { return enumValue{&c.Etcd.mode, []string{"periodic", "revision"}, nil} }},
	{name: "etcd.autoCompactionRetention", scope: zebuKey, value: func(c *Config) value { return textValue{&c.Etcd.retention} }},
	{name: "etcd.maxRequestBytes", scope: zebuKey, value: func(c *Config) value { return intValue[int]{&c.Etcd.MaxRequest, 1, MaxEtcdRequest, 1} }},
	{name: "etcd.certFile", scope: zebuKey, value: func(c *Config) value { return pathValue{&c.Etcd.CertFile} }},
	{name: "etcd.keyFile", scope: zebuKey, value: func(c *Config) value { return pathValue{&c.Etcd.KeyFile} }},
	{name: "etcd.trustedCAFile", scope: zebuKey, value: func(c *Config) value { return pathValue{&c.Etcd.TrustedCAFile} }},
	{name: "etcd.clientCertAuth", scope: zebuKey, value: func(c *Config) value { return boolValue{&c.Etcd.ClientCertAuth} }},
	{name: "etcd.clientCrlFile", scope: zebuKey, value: func(c *Config) value { return pathValue{&c.Etcd.TLSPolicy.CRLFile} }},
	{name: "etcd.clientCertAllowedHostname", scope: zebuKey, value: func(c *Config) value { return listValue{&c.Etcd.TLSPolicy.AllowedHosts} }},
	{name: "etcd.clientCertAllowedCN", scope: zebuKey, value: func(c *Config) value { return listValue{&c.Etcd.TLSPolicy.AllowedCNs} }},
	{name: "etcd.cipherSuites", scope: zebuKey, value: func(c *Config) value { return listValue{&c.Etcd.TLSPolicy.CipherSuites} }},
	{name: "etcd.tlsMinVersion", scope: zebuKey, value: func(c *Config) value { return enumValue{&c.Etcd.TLSPolicy.MinVersion, etcdTLSVersions, nil} }},
	{name: "etcd.tlsMaxVersion", scope: zebuKey, value: func(c *Config) value { return enumValue{&c.Etcd.TLSPolicy.MaxVersion, etcdTLSVersions, nil} }},
	{name: "etcd.authToken", scope: zebuKey, value: func(c *Config) value { return textValue{&c.Etcd.AuthToken} }},
	{name: "etcd.maxTxnOps", scope: zebuKey, value: func(c *Config) value { return intAtLeast(&c.Etcd.MaxTxnOps, 1) }},
	{name: "etcd.cors", scope: zebuKey, value: func(c *Config) value { return listValue{&c.Etcd.CORS} }},
	{name: "etcd.watchProgressNotifyInterval", scope: zebuKey, value: func(c *Config) value { return durationValue{&c.Etcd.ProgressInterval} }},
	{name: "etcd.listenMetricsUrls", scope: zebuKey, value: func(c *Config) value { return metricsURLsValue{&c.Etcd.MetricsURLs} }},
}

// checkEtcd checks the settings of the etcd API. It parses the retention in the same way as etcd.
func (l *loader) checkEtcd() {
	e := &l.c.Etcd
	if e.Addr.IsSet() && e.Addr.Host == "" {
		e.Addr.Host = "127.0.0.1"
	}
	for _, o := range e.CORS {
		if !isOrigin(o) {
			l.reject("etcd.cors", "expected * or origins such as https://example.com:8443")
			break
		}
	}
	const progress, least = "etcd.watchProgressNotifyInterval", 100 * time.Millisecond
	if e.ProgressInterval <= 0 {
		e.ProgressInterval = defaultProgress
	} else if e.ProgressInterval < least {
		e.ProgressInterval = least
		l.warn(l.c.settings[progress].Source, progress,
			"is less than 100ms: 100ms is used, as in etcd")
	}
	const key = "etcd.autoCompactionRetention"
	text := e.retention
	if text == "" || l.bad["etcd.autoCompactionMode"] {
		return
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if e.mode == "revision" {
		if err != nil || n < 0 {
			l.reject(key, "expected a number of revisions")
		}
		e.Keep = max(0, n)
		return
	}
	if err == nil && n >= 0 && n <= math.MaxInt64/int64(time.Hour) {
		e.Period = time.Duration(n) * time.Hour
		return
	}
	e.Period, err = time.ParseDuration(text)
	if err != nil || e.Period < 0 {
		l.reject(key, "expected hours, or a duration such as 90m")
	}
}

// durationValue is a duration in the format of etcd's flags.
type durationValue struct{ p *time.Duration }

func (v durationValue) set(text string) error {
	d, err := time.ParseDuration(text)
	if err != nil {
		return expected("a duration such as 5s or 10m")
	}
	*v.p = d
	return nil
}

func (v durationValue) String() string { return v.p.String() }

// metricsURLsValue is a list of URLs without paths, separated by commas.
type metricsURLsValue struct{ p *[]MetricsURL }

func (v metricsURLsValue) set(text string) error {
	*v.p = nil
	for part := range strings.SplitSeq(text, ",") {
		u, err := url.Parse(strings.TrimSpace(part))
		if err != nil || !isMetricsURL(u) {
			return expected("URLs such as http://127.0.0.1:2381, separated by commas")
		}
		*v.p = append(*v.p, MetricsURL{u.Host, u.Scheme == "https"})
	}
	return nil
}

func (v metricsURLsValue) String() string {
	var list []string
	for _, u := range *v.p {
		scheme := "http://"
		if u.TLS {
			scheme = "https://"
		}
		list = append(list, scheme+u.Addr)
	}
	return strings.Join(list, ",")
}

// isOrigin reports whether text is "*" or a valid value of the Origin header.
func isOrigin(text string) bool {
	if text == "*" || text == "null" {
		return true
	}
	u, err := url.Parse(text)
	return err == nil && u.Scheme != "" && u.Host != "" && hasOnlyAddress(u)
}

// isMetricsURL reports whether u consists of http or https, a host and a port.
func isMetricsURL(u *url.URL) bool {
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	return isHTTP && u.Hostname() != "" && u.Port() != "" && hasOnlyAddress(u)
}

// hasOnlyAddress reports whether u has no user, path, query or fragment.
func hasOnlyAddress(u *url.URL) bool {
	return u.User == nil && strings.Trim(u.Path, "/") == "" && u.RawQuery == "" && u.Fragment == ""
}

// checkEtcdTLS reports an error if TLS is configured but would not be used.
func (l *loader) checkEtcdTLS() {
	const (
		port    = "etcd.clientPort"
		cert    = "etcd.certFile"
		key     = "etcd.keyFile"
		ca      = "etcd.trustedCAFile"
		auth    = "etcd.clientCertAuth"
		metrics = "etcd.listenMetricsUrls"
	)
	e := &l.c.Etcd
	needs := func(given bool, key string, there bool, other string) {
		if given && !there && !l.bad[key] && !l.bad[other] {
			l.reject(key, "is set but "+other+" is not")
		}
	}
	needs(e.CertFile != "", cert, e.Addr.IsSet(), port)
	needs(e.CertFile != "", cert, e.KeyFile != "", key)
	needs(e.KeyFile != "", key, e.CertFile != "", cert)
	needs(e.TrustedCAFile != "", ca, e.CertFile != "", cert)
	needs(e.ClientCertAuth, auth, e.CertFile != "", cert)
	verifies := e.TrustedCAFile != "" || e.ClientCertAuth
	needs(e.TLSPolicy.CRLFile != "", "etcd.clientCrlFile", verifies, ca)
	needs(len(e.TLSPolicy.AllowedHosts) > 0, "etcd.clientCertAllowedHostname", verifies, ca)
	needs(len(e.TLSPolicy.AllowedCNs) > 0, "etcd.clientCertAllowedCN", verifies, ca)
	l.checkEtcdProtocol(&e.TLSPolicy.Protocol)
	needs(len(e.MetricsURLs) > 0, metrics, e.Addr.IsSet(), port)
	if e.hasSecureMetrics() && e.CertFile == "" && !l.bad[metrics] && !l.bad[cert] {
		l.reject(metrics, "has an https URL but "+cert+" is not set")
	}
}

func (e *Etcd) hasSecureMetrics() bool {
	return slices.ContainsFunc(e.MetricsURLs, func(u MetricsURL) bool { return u.TLS })
}

func (l *loader) checkEtcdProtocol(p *etcdtls.Protocol) {
	if _, err := tlsutil.GetCipherSuites(p.CipherSuites); err != nil {
		l.reject("etcd.cipherSuites", err.Error())
	}
	switch {
	case p.MinVersion != "TLS1.3":
	case p.MaxVersion == "TLS1.2":
		l.reject("etcd.tlsMinVersion", "min version (TLS1.3) is greater than max version (TLS1.2)")
	case len(p.CipherSuites) > 0:
		l.reject("etcd.cipherSuites",
			"cipher suites cannot be configured when only TLS1.3 is enabled")
	}
}
