package etcdflags

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/types"

	"zebu/conf"
	"zebu/transport/peerport"
)

// Flags is a checked configuration in etcd's terms.
type Flags struct {
	PrintVersion bool

	Name            string
	DataDir, WALDir string

	ListenClient, AdvertiseClient types.URLs
	ListenPeer, AdvertisePeer     types.URLs

	// If there are addresses in ListenHTTP, those in ListenClient serve only gRPC.
	ListenHTTP    types.URLs
	JSON          bool // --enable-grpc-gateway
	HostWhitelist []string
	MaxLearners   *int // nil if there is no limit

	// MetricsSockets has the Unix sockets of --listen-metrics-urls. Server has the other URLs.
	MetricsSockets types.URLs

	ForceNewCluster bool

	// These fields count only at the first start.
	InitialCluster types.URLsMap
	Token          string
	Existing       bool // --initial-cluster-state=existing
	HasPeerURLs    bool // those of this member are given, and not the default
	MayOmitPeers   bool // --initial-cluster is missing, but other peer flags are given
	Discovery      bool // the members were to come from a discovery service

	// AutoTLS is set if the client URLs need a self-signed certificate.
	AutoTLS         bool
	SelfSignedYears int
	PeerTLS         *peerport.TLSOptions // nil if no peer URL uses TLS

	MaxStreams                                            uint32
	KeepaliveMinTime, KeepaliveInterval, KeepaliveTimeout time.Duration
	RequestTimeout                                        time.Duration
	TokenTTL                                              time.Duration
	BcryptCost                                            int

	LogLevel, LogFormat string
	LogOutputs          []string

	// Server has the flags that correspond to keys of zoo.cfg. Package conf checks their values.
	Server   conf.EtcdMemberOptions
	Warnings []conf.Warning
}

// Parse reads the arguments and the environment. For --help it returns [flag.ErrHelp].
func Parse(args, environ []string) (*Flags, error) {
	v, err := read(args, environ)
	if err != nil {
		return nil, err
	}
	v.replaceUnusable()
	f := &Flags{
		PrintVersion:      v.isTrue("version"),
		Name:              v.text("name"),
		DataDir:           cmp.Or(v.text("data-dir"), v.text("name")+".etcd"),
		WALDir:            v.text("wal-dir"),
		SelfSignedYears:   int(v.number("self-signed-cert-validity")),
		MaxStreams:        uint32(v.number("max-concurrent-streams")),
		KeepaliveMinTime:  v.duration("grpc-keepalive-min-time"),
		KeepaliveInterval: v.duration("grpc-keepalive-interval"),
		KeepaliveTimeout:  v.duration("grpc-keepalive-timeout"),
		TokenTTL:          time.Duration(v.number("auth-token-ttl")) * time.Second,
		BcryptCost:        int(v.number("bcrypt-cost")),
		LogLevel:          v.text("log-level"),
		LogFormat:         v.text("log-format"),
		LogOutputs:        v.list("log-outputs"),
	}
	if f.PrintVersion {
		return f, nil
	}
	v.readMetricsSockets(f)
	v.readClientURLs(f)
	v.readCluster(f)
	v.readPeerTLS(f)
	v.readServerKeys(f)
	f.Warnings = v.warnings
	return f, errors.Join(v.errs...)
}

func (v *values) numberInRange(name string, least, most uint64) uint64 {
	n := v.number(name)
	if n < least || n > most {
		v.reject(name, fmt.Sprintf("expected a number from %d to %d", least, most))
		return least
	}
	return n
}

// UsesTLS reports whether the scheme of a URL requires TLS.
func UsesTLS(u url.URL) bool { return u.Scheme == "https" || u.Scheme == "unixs" }

// IsUnix reports whether a URL names a Unix socket.
func IsUnix(u url.URL) bool { return u.Scheme == "unix" || u.Scheme == "unixs" }

func (v *values) urls(name string) types.URLs {
	if v.text(name) == "" {
		return nil
	}
	urls, err := types.NewURLs(v.list(name))
	if err != nil {
		v.reject(name, err.Error())
	}
	return slices.Compact(urls)
}

func (v *values) readClientURLs(f *Flags) {
	f.ListenClient = v.urls("listen-client-urls")
	f.AdvertiseClient = v.urls("advertise-client-urls")
	if f.AdvertiseClient == nil {
		f.AdvertiseClient = f.ListenClient
	}
	f.ListenHTTP = v.urls("listen-client-http-urls")
	f.JSON, f.HostWhitelist = v.isTrue("enable-grpc-gateway"), v.list("host-whitelist")
	if v.has("host-whitelist") && len(f.HostWhitelist) == 0 {
		f.HostWhitelist = []string{""} // etcd then allows no host
	}
	v.readClientTLS(f)
}

func (v *values) readMetricsSockets(f *Flags) {
	const name = "listen-metrics-urls"
	var others []string
	for _, item := range v.list(name) {
		if u, err := url.Parse(item); err == nil && IsUnix(*u) {
			f.MetricsSockets = append(f.MetricsSockets, *u)
		} else if !slices.Contains(others, item) {
			others = append(others, item)
		}
	}
	v.setValue(name, strings.Join(others, ","))
}

func (v *values) readCluster(f *Flags) {
	f.ListenPeer = v.urls("listen-peer-urls")
	f.AdvertisePeer = v.urls("initial-advertise-peer-urls")
	f.HasPeerURLs = v.has("initial-advertise-peer-urls") || v.has("initial-cluster")
	if slices.ContainsFunc(f.ListenPeer, IsUnix) {
		v.reject("listen-peer-urls", peerport.ErrUnixSocket.Error())
	}
	if v.has("max-learners") {
		limit := int(v.number("max-learners"))
		f.MaxLearners = &limit
	}
	f.ForceNewCluster = v.isTrue("force-new-cluster")
	f.Token = v.text("initial-cluster-token")
	state := v.text("initial-cluster-state")
	f.Existing = state == "existing"
	if !f.Existing && state != "new" {
		v.reject("initial-cluster-state", "expected new or existing")
	}
	if !v.has("initial-cluster") {
		f.InitialCluster = types.URLsMap{f.Name: f.AdvertisePeer}
		f.MayOmitPeers = f.HasPeerURLs || v.has("listen-peer-urls")
		f.Discovery = v.has("discovery") || v.has("discovery-srv") || v.has("discovery-endpoints")
		return
	}
	var err error
	if f.InitialCluster, err = types.NewURLsMap(v.text("initial-cluster")); err != nil {
		v.reject("initial-cluster", "expected NAME=URL,NAME=URL: "+err.Error())
	}
	if own, ok := f.InitialCluster[f.Name]; ok && !v.has("initial-advertise-peer-urls") {
		f.AdvertisePeer = own
	}
}

// syncTime is how long a member may take to receive the state of the leader, in milliseconds.
const syncTime = 60_000

func (v *values) readServerKeys(f *Flags) {
	// A leader pings twice in a tick. A follower of etcd waits for up to two election timeouts.
	heartbeat := v.numberInRange("heartbeat-interval", 1, 10_000)
	election := v.numberInRange("election-timeout", 5*heartbeat, 50_000)
	tick, syncLimit := int(2*heartbeat), int(election/heartbeat)
	f.RequestTimeout = 5*time.Second + 2*time.Duration(election)*time.Millisecond // as in etcd
	f.Server = conf.EtcdMemberOptions{
		File:         v.text("zookeeper-config"),
		PlainClients: !f.clientsUseTLS(),
		Flags:        map[string]string{"forceSync": "--unsafe-no-fsync"},
		Settings:     map[string]conf.Setting{},
		Defaults: map[string]string{
			"tickTime":                    strconv.Itoa(tick),
			"syncLimit":                   strconv.Itoa(syncLimit),
			"initLimit":                   strconv.Itoa(max(syncLimit, syncTime/tick)),
			"connectToLearnerMasterLimit": strconv.Itoa(syncLimit),
			"minSessionTimeout":           "4000",
			"maxSessionTimeout":           "40000",
			"admin.enableServer":          "false",
			"autopurge.purgeInterval":     "5m",
			// A purge removes only whole logs. This size fits into one preallocation.
			"txnLogSizeLimitInKb": "64000",
		},
	}
	for _, d := range supported {
		if d.key == "" {
			continue
		}
		f.Server.Flags[d.key] = "--" + d.name
		switch {
		case v.has(d.name):
			f.Server.Settings[d.key] = v.given[d.name]
		case d.defaultValue != "":
			f.Server.Defaults[d.key] = d.defaultValue
		}
	}
	if v.has("election-timeout") {
		f.Server.Flags["zebu.electionTimeout"] = "--election-timeout"
		source := v.given["election-timeout"].Source
		value := strconv.FormatUint(election, 10)
		f.Server.Settings["zebu.electionTimeout"] = conf.Setting{Value: value, Source: source}
	}
	if v.isTrue("unsafe-no-fsync") {
		source := v.given["unsafe-no-fsync"].Source
		f.Server.Settings["forceSync"] = conf.Setting{Value: "no", Source: source}
	}
}
