package etcdflags

import (
	"net/url"
	"slices"
	"strings"

	"zebu/conf"
	"zebu/transport/peerport"
)

func (f *Flags) clientsUseTLS() bool {
	urls := slices.Concat(f.ListenClient, f.ListenHTTP, f.MetricsSockets)
	return slices.ContainsFunc(urls, UsesTLS)
}

// readClientTLS checks the flags against the URLs. Package conf checks their other combinations.
func (v *values) readClientTLS(f *Flags) {
	hasCert := v.has("cert-file") || v.isTrue("auto-tls")
	secure := f.clientsUseTLS()
	metricsMayUseTLS := strings.Contains(v.text("listen-metrics-urls"), "https:") ||
		v.has("zookeeper-config")
	switch {
	case secure && !hasCert:
		v.reject("listen-client-urls", "TLS needs --cert-file and --key-file, or --auto-tls")
	case !secure && !metricsMayUseTLS:
		v.dropFlags("no client URL has the scheme https", "auto-tls")
	}
	f.AutoTLS = v.isTrue("auto-tls") && !v.has("cert-file")
	if f.AutoTLS && (v.has("trusted-ca-file") || v.isTrue("client-cert-auth")) {
		v.warnAs(conf.Serious, "auto-tls", "clients need certificates, although etcd ignores "+
			"--client-cert-auth and --trusted-ca-file with this flag. Remove those two to let "+
			"all clients connect")
	}
	for _, u := range slices.Concat(f.ListenClient, f.ListenHTTP) {
		if !UsesTLS(u) && hasCert {
			v.warnAs(conf.NoEffect, "listen-client-urls",
				u.String()+" accepts plain text and requires no certificate")
		}
	}
}

// dropFlags removes flags that have no effect in their combination, with a warning.
func (v *values) dropFlags(why string, names ...string) {
	v.warnFlags("has no effect, because "+why, names...)
	for _, name := range names {
		delete(v.given, name)
	}
}

// warnFlags warns about those of the flags that are set.
func (v *values) warnFlags(message string, names ...string) {
	for _, name := range names {
		if v.has(name) && v.text(name) != "false" {
			v.warnAs(conf.Serious, name, message)
		}
	}
}

func (v *values) verifiesPeers() bool {
	return v.has("peer-trusted-ca-file") || v.isTrue("peer-client-cert-auth")
}

func (v *values) readPeerTLS(f *Flags) {
	const urls = "listen-peer-urls"
	secure := slices.ContainsFunc(f.ListenPeer, UsesTLS)
	selfSigned := v.isTrue("peer-auto-tls") && !v.has("peer-cert-file")
	switch {
	case slices.ContainsFunc(f.ListenPeer, func(u url.URL) bool { return UsesTLS(u) != secure }):
		v.reject(urls, "expected only http or only https. "+peerport.SchemeSteps)
	case !secure && (v.has("peer-cert-file") || selfSigned || v.verifiesPeers()):
		v.warnAs(conf.NoEffect, urls,
			"members use plain text and no certificates, because the scheme is http")
	case !secure:
	case selfSigned:
		v.dropFlags("the certificates of --peer-auto-tls cannot be verified",
			"peer-trusted-ca-file", "peer-client-cert-auth", "peer-cert-allowed-cn",
			"peer-cert-allowed-hostname", "peer-client-cert-file", "peer-client-key-file")
		f.PeerTLS = v.peerTLSOptions(true)
	case !v.has("peer-cert-file") || !v.has("peer-key-file"):
		v.reject(urls, "TLS needs --peer-cert-file and --peer-key-file, or --peer-auto-tls")
	case !v.verifiesPeers():
		v.warnFlags("does not restrict the members that connect: they need no certificates "+
			"without --peer-trusted-ca-file", "peer-cert-allowed-cn", "peer-cert-allowed-hostname")
		fallthrough
	default:
		f.PeerTLS = v.peerTLSOptions(false)
	}
}

func (v *values) peerTLSOptions(selfSigned bool) *peerport.TLSOptions {
	o := &peerport.TLSOptions{
		CertFile:       v.text("peer-cert-file"),
		KeyFile:        v.text("peer-key-file"),
		ClientCertFile: v.text("peer-client-cert-file"),
		ClientKeyFile:  v.text("peer-client-key-file"),
		TrustedCAFile:  v.text("peer-trusted-ca-file"),
		ClientCertAuth: v.isTrue("peer-client-cert-auth"),
		SkipHostCheck:  v.isTrue("peer-skip-client-san-verification"),
		SelfSigned:     selfSigned,
	}
	o.Policy.CRLFile = v.text("peer-crl-file")
	o.Policy.AllowedCNs = v.list("peer-cert-allowed-cn")
	o.Policy.AllowedHosts = v.list("peer-cert-allowed-hostname")
	return o
}
