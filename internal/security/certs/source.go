package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"zebu/internal/monitor/loglimit"
	"zebu/internal/security/revocation"
)

// Source has the current certificates of one link. Its methods can be called from several
// goroutines.
type Source struct {
	options  Options
	protocol protocol
	log      *zap.Logger
	failures loglimit.Limiter
	expired  loglimit.Limiter // warnings about expired certificates of peers
	// revocation is nil if it is not checked. It outlives a trust store, to keep its lists.
	revocation *revocation.Checker
	stop       func() // ends the waiting for revocation lists

	mu          sync.Mutex // guards the fields below
	keys        loadedStore[keyPairs]
	trust       loadedStore[*trust]
	server      *tls.Config // made from keys and trust
	lastWarning map[string]int
	counters    Counters
}

// loadedStore is the content of a store, and the state for reloading it.
type loadedStore[T any] struct {
	value     T
	seen      fileInfos // describes the files before they were read
	retry     time.Time // when to read the files again although they have not changed. Zero: never
	lastError string    // why the files could not be read last time
}

// New reads the stores. If a store cannot be used, the error is an [Error].
func New(o Options, log *zap.Logger) (*Source, error) {
	if o.Lookup == nil {
		o.Lookup = func(ctx context.Context, host string) ([]netip.Addr, error) {
			return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		}
	}
	if err := o.checkRevocation(); err != nil {
		return nil, err
	}
	p, notes, err := o.protocol()
	if err != nil {
		return nil, err
	}
	s := &Source{options: o, protocol: p, log: log, lastWarning: map[string]int{}}
	s.failures.Period, s.expired.Period = time.Minute, 24*time.Hour
	stopped := make(chan struct{})
	s.revocation, s.stop = o.newChecker(), sync.OnceFunc(func() { close(stopped) })
	if s.revocation != nil {
		s.revocation.Warn, s.revocation.Stopped = s.warnOfDownload, stopped
	}
	s.keys.seen = o.KeyStore.statFiles(false)
	keyNotes, err := s.loadKeys()
	if err != nil {
		return nil, err
	}
	s.trust.seen = o.TrustStore.statFiles(true)
	trustNotes, err := s.loadTrust()
	if err != nil {
		return nil, err
	}
	for _, note := range slices.Concat(notes, keyNotes, trustNotes) {
		s.warnf("%s", note)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keys.scheduleReload(time.Now())
	s.trust.scheduleReload(time.Now())
	s.server = s.serverConfig()
	s.logCertificates()
	return s, nil
}

// Link returns the name of the link.
func (s *Source) Link() string { return s.options.Link }

// loadKeys reads the key store. It returns notes for the log.
func (s *Source) loadKeys() ([]string, error) {
	pairs, notes, err := s.options.readKeys()
	if err == nil {
		s.keys.value = pairs
	}
	return notes, err
}

func (s *Source) loadTrust() ([]string, error) {
	t, notes, err := s.options.readTrust()
	if err == nil {
		t.revocation = s.revocation
		s.trust.value = t
	}
	return notes, err
}

// readKeys returns the keys that the key store contains, or nil if there is no key store.
func (o *Options) readKeys() (keyPairs, []string, error) {
	store := &o.KeyStore
	if store.Location == "" {
		return nil, nil, nil
	}
	c, certFile, keyFile, err := o.readStore("keyStore", store, false)
	if err != nil {
		return nil, nil, err
	}
	separate := keyFile != ""
	if !separate {
		keyFile = certFile
	} else {
		other, err := o.readFileOf("keyStore", store, keyFile, "keyLocation")
		if err != nil {
			return nil, nil, err
		}
		c.keys = other.keys
	}
	pairs, notes, err := c.pairs(certFile, keyFile)
	if err != nil {
		name := "keyStore.location"
		if len(c.certs) > 0 && separate {
			name = "keyStore.keyLocation"
		}
		return nil, nil, &Error{o.key(name), err}
	}
	return pairs, notes, nil
}

// readStore reads the first file of a store and returns the name of the second.
func (o *Options) readStore(
	name string, store *Store, trust bool,
) (c *contents, first, second string, err error) {
	if err := store.checkType(); err != nil {
		return nil, "", "", &Error{o.key(name + ".type"), err}
	}
	first, second = store.files(trust)
	c, err = o.readFileOf(name, store, first, "location")
	return c, first, second, err
}

// readFileOf reads one file of a store. key is the end of the configuration key that names it.
func (o *Options) readFileOf(name string, store *Store, file, key string) (*contents, error) {
	passwords, passwordErr := store.passwords()
	if store.OptionalPassword {
		passwords = append(passwords, "")
	} else if passwordErr != nil {
		return nil, &Error{o.key(name + ".passwordPath"), passwordErr}
	}
	c, err := read(file, passwords)
	switch {
	case passwordErr != nil && needsOtherPassword(c, err):
		return nil, &Error{o.key(name + ".passwordPath"), passwordErr}
	case err != nil:
		return nil, &Error{o.key(name + "." + key), err}
	}
	return c, nil
}

// current reads files that have changed and returns the configuration for accepted connections, the
// keys and the trust store. If the files of a store cannot be used, the last good ones stay
// in use. That happens, for example, when the certificate has been replaced but not yet its key.
func (s *Source) current() (*tls.Config, keyPairs, *trust) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	newKeys := reload(s, &s.keys, s.options.KeyStore.statFiles(false), now, s.loadKeys)
	newTrust := reload(s, &s.trust, s.options.TrustStore.statFiles(true), now, s.loadTrust)
	if newKeys || newTrust {
		s.server = s.serverConfig()
		s.logCertificates()
	}
	return s.server, s.keys.value, s.trust.value
}

// reload reads a store again if its files have changed. It reports whether it has done so.
func reload[T any](
	s *Source, l *loadedStore[T], files fileInfos, now time.Time, load func() ([]string, error),
) bool {
	if files == nil {
		return false
	}
	if files.equal(l.seen) && (l.retry.IsZero() || now.Before(l.retry)) {
		return false
	}
	changed := !files.equal(l.seen)
	l.seen = files
	notes, err := load()
	if err != nil {
		if changed || l.lastError != err.Error() {
			s.counters.ReloadFailures++
			s.warnf("cannot use the changed certificates, the previous ones stay in use: %v", err)
		}
		l.lastError, l.retry = err.Error(), now.Add(time.Second)
		return false
	}
	for _, note := range notes {
		s.warnf("%s", note)
	}
	l.lastError = ""
	l.scheduleReload(now)
	return true
}

// scheduleReload plans to read the files once more if they were written just before they were read.
// A later change might then leave the same time and size.
func (l *loadedStore[T]) scheduleReload(now time.Time) {
	const granularity = 50 * time.Millisecond
	l.retry = time.Time{}
	for _, f := range l.seen {
		if f != nil && now.Sub(f.ModTime()).Abs() < granularity {
			l.retry = now.Add(granularity)
		}
	}
}

// fileInfos are the properties of files that change with their content. A file that cannot be
// accessed has nil.
type fileInfos []os.FileInfo

// statFiles returns the current properties of the files of a store. It follows symbolic links. It
// returns nil if the store must not be read again, because a file is a pipe or the like.
func (s *Store) statFiles(trust bool) fileInfos {
	if s.Location == "" {
		return nil
	}
	first, second := s.files(trust)
	var list fileInfos
	for _, name := range []string{first, second, s.PasswordPath} {
		if name == "" {
			continue
		}
		info, err := os.Stat(name)
		if err != nil {
			info = nil
		} else if !info.Mode().IsRegular() && !info.IsDir() {
			return nil
		}
		list = append(list, info)
	}
	return list
}

func (f fileInfos) equal(t fileInfos) bool {
	return slices.EqualFunc(f, t, func(a, b os.FileInfo) bool {
		if a == nil || b == nil {
			return a == nil && b == nil
		}
		return os.SameFile(a, b) && a.ModTime().Equal(b.ModTime()) && a.Size() == b.Size()
	})
}

// ServerConfig returns a configuration that always uses the current files. To change other fields
// for some connections, call its GetConfigForClient and change a clone of the result.
func (s *Source) ServerConfig() *tls.Config {
	return &tls.Config{
		MinVersion:             s.protocol.min,
		SessionTicketsDisabled: true,
		NextProtos:             s.options.NextProtos,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			c, _, _ := s.current()
			if s.options.ClientNames {
				c = c.Clone()
				c.VerifyConnection = s.verifyWithAddr(hello)
			}
			return c, nil
		},
	}
}

// baseConfig returns the settings that servers and clients have in common.
func (s *Source) baseConfig() *tls.Config {
	return &tls.Config{
		MinVersion:   s.protocol.min,
		MaxVersion:   s.protocol.max,
		CipherSuites: s.protocol.suites,
		NextProtos:   s.options.NextProtos,
		// An identity depends on the certificate, so a resumed session must not skip it.
		SessionTicketsDisabled: true,
	}
}

// serverConfig returns the configuration for the current certificates.
func (s *Source) serverConfig() *tls.Config {
	c := s.baseConfig()
	if pairs := s.keys.value; len(pairs) == 1 {
		c.Certificates = []tls.Certificate{*pairs[0]}
	} else if len(pairs) > 1 {
		c.GetCertificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			return pairs.forServer(hello), nil
		}
	}
	trust := s.trust.value
	// The certificate itself is checked in VerifyConnection.
	switch s.options.ClientAuth {
	case Need:
		c.ClientAuth = tls.RequireAnyClientCert
		if s.options.Strict { // then Go's own check comes first. It also sets VerifiedChains
			c.ClientAuth = tls.RequireAndVerifyClientCert
		}
	case Want:
		c.ClientAuth = tls.RequestClientCert
	case None:
		return c
	}
	if trust.pool != nil {
		c.ClientCAs = trust.pool // Java's clients choose their certificate by this list
	}
	c.VerifyConnection = func(state tls.ConnectionState) error {
		return s.verify(trust, state.PeerCertificates, x509.ExtKeyUsageClientAuth)
	}
	return c
}

// verifyWithAddr returns a function that checks a client's certificate and its names.
func (s *Source) verifyWithAddr(hello *tls.ClientHelloInfo) func(tls.ConnectionState) error {
	return func(state tls.ConnectionState) error {
		_, _, trust := s.current()
		err := s.verify(trust, state.PeerCertificates, x509.ExtKeyUsageClientAuth)
		if err != nil || len(state.PeerCertificates) == 0 {
			return err
		}
		addr, err := netip.ParseAddrPort(hello.Conn.RemoteAddr().String())
		if err != nil {
			return fmt.Errorf("address of the client: %w", err)
		}
		ctx, cancel := context.WithTimeout(hello.Context(), 5*time.Second)
		defer cancel()
		return s.checkAddr(ctx, state.PeerCertificates[0], addr.Addr())
	}
}

// ClientConfig returns a configuration for connections to servers. It always uses the current
// files. The server's certificate must fit one of the hosts, the first of which is also the name
// that is sent in SNI. Without hosts, no names are checked; see [CheckNames].
func (s *Source) ClientConfig(hosts ...string) *tls.Config {
	c := s.baseConfig()
	c.InsecureSkipVerify = true // VerifyConnection checks the certificate
	c.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		if _, pairs, _ := s.current(); pairs != nil {
			return pairs.forClient(request), nil
		}
		return &tls.Certificate{}, nil
	}
	c.VerifyConnection = func(state tls.ConnectionState) error {
		_, _, trust := s.current()
		err := s.verify(trust, state.PeerCertificates, x509.ExtKeyUsageServerAuth)
		if err != nil || len(hosts) == 0 {
			return err
		}
		return CheckNames(state.PeerCertificates[0], hosts)
	}
	if len(hosts) > 0 {
		c.ServerName = strings.Trim(hosts[0], "[]")
	}
	return c
}
