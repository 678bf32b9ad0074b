package connect

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"zebu/conf"
	"zebu/internal/client"
)

// Options are the flags that name servers and credentials.
type Options struct {
	Servers []string // --server, and arguments with the same meaning
	// AdminServers are arguments in which a host without a port stands for its AdminServer.
	AdminServers []string
	Only         bool // do not look for the other members
	Timeout      time.Duration
	// OnlyCredentials says that the command gets its addresses elsewhere, and needs no default.
	OnlyCredentials bool
	// AppliesChroot says that the command passes its paths through [Target.FullPath]. For any other
	// command, a chroot causes a warning.
	AppliesChroot bool
	// Warn, if set, receives warnings about options that the user may not have meant, and about
	// logins. Any goroutine may call it, also with the same text again.
	Warn func(text string)

	Auth     []string           // SCHEME:CREDENTIALS, ip, x509 or @FILE
	EtcdUser string             // USER:PASSWORD or @FILE
	TLS      client.TLSSettings // the files of the flags
	// Properties names a file with properties of ZooKeeper's client. They take precedence over
	// those in the environment.
	Properties string
	// Local selects the configuration of this machine's server.
	Local conf.Options
}

// ReadVariables fills in what the flags have left open from the variables ZEBU_*. A key always
// comes from the same place as its certificate.
func (o *Options) ReadVariables() {
	server := os.Getenv("ZEBU_SERVER")
	if server != "" && len(o.Servers)+len(o.AdminServers) == 0 && o.Local.File == "" {
		o.Servers = []string{server}
	}
	if auth := os.Getenv("ZEBU_AUTH"); auth != "" && len(o.Auth) == 0 {
		o.Auth = []string{auth}
	}
	o.EtcdUser = cmp.Or(o.EtcdUser, os.Getenv("ZEBU_ETCD_USER"))
	o.TLS.CACert = cmp.Or(o.TLS.CACert, os.Getenv("ZEBU_CACERT"))
	if o.TLS.Cert == "" {
		o.TLS.Cert, o.TLS.Key = os.Getenv("ZEBU_CERT"), cmp.Or(o.TLS.Key, os.Getenv("ZEBU_KEY"))
	}
}

func (o *Options) warn(text string) {
	if o.Warn != nil {
		o.Warn(text)
	}
}

// Files returns the files for TLS.
func (o *Options) Files() client.TLSFiles {
	return client.TLSFiles{CACert: o.TLS.CACert, Cert: o.TLS.Cert, Key: o.TLS.Key, Flags: "--"}
}

// Target checks the options and reads the files that they name. It does not connect.
func (o *Options) Target() (t *Target, err error) {
	t = &Target{Timeout: o.Timeout, TLS: o.Files(), only: o.Only}
	if t.names, err = o.parseNames(); err != nil {
		return nil, err
	}
	if !o.AppliesChroot {
		o.WarnOfChroot()
	} else if t.Chroot, err = o.Chroot(); err != nil {
		return nil, err
	}
	if err := t.setCredentials(o); err != nil {
		return nil, err
	}
	settings := o.TLS
	settings.Properties = conf.ClientProperties(os.Getenv)
	if o.Properties != "" {
		more, err := conf.ReadProperties(o.Properties)
		if err != nil {
			return nil, fmt.Errorf("--client-configuration: %w", err)
		}
		maps.Copy(settings.Properties, more)
	}
	t.setLogins(o, settings.Properties)
	if err := t.setTLS(o, settings); err != nil {
		return nil, err
	}
	t.Local = len(t.names) == 0 && !o.OnlyCredentials
	t.namesConfig = o.Local.File != ""
	// The user may want another server, so a file that was not asked for may have errors.
	t.local, err = localServer(o.Local)
	if err != nil && (t.Local || o.Local.File != "") {
		if o.Local.File != "" || !isForbidden(LocalFile()) {
			return nil, err
		}
		t.Hint = "this user cannot read " + LocalFile() + ", so the default port was used; " +
			"specify the server with --server or ZEBU_SERVER"
	}
	if t.Local {
		if err := t.nameLocalServer(); err != nil {
			return nil, err
		}
	}
	t.setDial()
	return t, nil
}

func (t *Target) setCredentials(o *Options) (err error) {
	for _, arg := range o.Auth {
		text, err := Secret(arg)
		if err != nil {
			return fmt.Errorf("--auth: %w", err)
		}
		if text == "ip" || text == "x509" { // each connection has these identities
			t.identity = Auth{Scheme: text}
			continue
		}
		if t.identity, err = parseAuth(text); err != nil {
			return fmt.Errorf("--auth: %w", err)
		}
		t.Auth = append(t.Auth, t.identity)
	}
	if t.EtcdUser, err = Secret(o.EtcdUser); err != nil {
		return fmt.Errorf("--etcd-user: %w", err)
	}
	if user, _, ok := strings.Cut(t.EtcdUser, ":"); o.EtcdUser != "" && (!ok || user == "") {
		return errors.New("--etcd-user: expected USER:PASSWORD")
	}
	return nil
}

// setTLS loads the certificates if the flags, the variables, the properties of ZooKeeper's client
// or an https:// address ask for TLS.
func (t *Target) setTLS(o *Options, settings client.TLSSettings) (err error) {
	if t.dialTLS, err = settings.Dialer(); err != nil {
		return err
	}
	https := func(n name) bool { return n.scheme == "https" }
	t.wantsTLS = t.dialTLS != nil || slices.ContainsFunc(t.names, https)
	byFlags := t.TLS.IsSet() || (o.Properties != "" && t.dialTLS != nil)
	return t.choosePlainAdmins(byFlags)
}

// choosePlainAdmins marks the names for which the user has chosen HTTP. It fails if one of them
// would get a secret although the user has asked for TLS.
//
// tlsByFlags says that flags or their variables have asked for TLS. Only these count for
// AdminServer arguments, because the properties in the environment are for client ports.
func (t *Target) choosePlainAdmins(tlsByFlags bool) error {
	hasSecret := len(t.Auth) > 0 || t.EtcdUser != ""
	for i := range t.names {
		switch n := &t.names[i]; {
		case n.adminFirst && !tlsByFlags:
			n.plainAdmin = n.scheme != "https"
		case n.scheme != "http":
		case hasSecret && t.wantsTLS:
			return fmt.Errorf("http://%s would receive the credentials without TLS; use "+
				"https://, or disable TLS", n.admin)
		default:
			n.plainAdmin = true
		}
	}
	return nil
}

// nameLocalServer names the server of this machine's zoo.cfg, or the default one.
func (t *Target) nameLocalServer() error {
	n := name{client: "127.0.0.1:" + DefaultPort, admin: "127.0.0.1:" + defaultAdminPort}
	if c := t.local; c != nil {
		n = name{client: LocalAddress(c, t.wantsTLS)}
		if c.Admin.Enabled {
			n.admin = localAddress(c.Admin.Addr)
		}
		if n.client == "" && n.admin == "" {
			return NoClientPort(c)
		}
	}
	t.names, t.defaultEtcd = []name{n}, "127.0.0.1:"+defaultEtcdPort
	return nil
}
