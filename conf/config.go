package conf

import (
	"net"
	"slices"
	"strconv"
	"time"

	"zebu/proto"
)

// Config is the effective configuration of a server. All fields are valid. A field that is not
// configured contains ZooKeeper's default.
//
// The comments contain the key in zoo.cfg or the Java system property of each field
// (docs/reference/configuration.md). The property "zookeeper.X" can also be set with the key X in
// zoo.cfg.
type Config struct {
	// File is the path of zoo.cfg. It is empty if the configuration is the embedded default or
	// comes from ZooKeeperServerMain's arguments.
	File string
	// Text is the content of File without secrets. The AdminServer's command initial_configuration
	// sends it to any client.
	Text string

	DataDir    string // dataDir: snapshots, myid and epoch files
	DataLogDir string // dataLogDir: transaction logs; the default is DataDir

	Client    Client
	Session   Session
	Limits    Limits
	Throttle  Throttle
	Log       TxnLog
	Snapshot  Snapshot
	Tree      Tree
	Auth      Auth
	Kerberos  Kerberos
	Admin     Admin
	Metrics   Metrics
	Quorum    Quorum
	Etcd      Etcd
	Discovery Discovery

	ClientLimits ClientLimits

	SSL       TLS // ssl.*: the client ports
	QuorumSSL TLS // ssl.quorum.*: the links between servers, and the AdminServer
	// SSLQuorum (sslQuorum) makes this server connect to the others with TLS. PortUnification
	// (portUnification) lets them connect to it with TLS and in plain text.
	SSLQuorum, PortUnification bool

	// TickTime (tickTime) is the unit of session expiry and of all limits in ticks.
	TickTime proto.Millis
	// FourLetterWords (4lw.commands.whitelist) contains the allowed four-letter words. srvr is
	// always allowed, and "*" allows all.
	FourLetterWords []string
	// ReadOnlyMode (readonlymode.enabled) allows reads on a server without a quorum.
	ReadOnlyMode bool
	// Audit (audit.enable) writes a log line for the result of each write
	// (docs/protocol/administration.md#audit-log).
	Audit     bool
	AuditFile AuditFile

	props    map[string]Setting // all active Java system properties by their full names
	settings map[string]Setting // all configured keys
	warnings []Warning

	startErrs Errors // see StartErrors
}

// AuditFile contains the settings of the file for the audit log.
type AuditFile struct {
	Path   string // zebu.audit.file; if it is empty, the lines go to the server's log
	MaxKiB int    // zebu.audit.fileSizeLimitInKb
	Keep   int    // zebu.audit.retainCount: number of old files
}

// Client contains the settings of the client ports.
type Client struct {
	// Addr (clientPort and clientPortAddress) is the address for plain connections. If it is not
	// set, there is no such port.
	Addr       HostPort
	SecureAddr HostPort // secureClientPort and secureClientPortAddress
	// PortUnification (client.portUnification) accepts both TLS and plain text at Addr.
	PortUnification bool
	// MaxHandshakes (netty.server.outstandingHandshake.limit) is the number of TLS handshakes at a
	// time. Others wait. If it is not positive, there is no limit.
	MaxHandshakes int
	// DropEarly (netty.server.earlyDropSecureConnectionHandshakes) closes TLS connections before
	// the handshake while the server does not serve clients.
	DropEarly bool
	// Backlog (clientPortListenBacklog) is the length of the accept queue. -1 means the system's
	// default.
	Backlog int
	// KeepAlive (clientTcpKeepAlive) enables TCP keep-alive.
	KeepAlive bool
	// HandshakeTimeout (nio.sessionlessCnxnTimeout) is the maximum time of a connection without a
	// session.
	HandshakeTimeout time.Duration
}

// Session contains the limits for the timeouts that clients negotiate.
type Session struct {
	MinTimeout proto.Millis // minSessionTimeout; the default is 2 ticks
	MaxTimeout proto.Millis // maxSessionTimeout; the default is 20 ticks
	// CloseTxn (closeSessionTxn.enabled) includes the paths of a session's ephemeral nodes in its
	// closeSession transaction.
	CloseTxn bool
	// DerivedPasswords (zebu.session.derivedPasswords) gives clients ZooKeeper's passwords, which
	// follow from the session ids.
	DerivedPasswords bool
}

// Limits contains the limits for connections and requests.
type Limits struct {
	MaxClientCnxns int // maxClientCnxns: connections from one IP address; 0 means no limit
	MaxCnxns       int // maxCnxns: all connections; 0 means no limit
	// MaxBuffer (jute.maxbuffer) is the maximum size of a request in bytes.
	MaxBuffer int
	// Outstanding (globalOutstandingLimit) is the maximum number of outstanding requests. Above it,
	// the server stops reading from connections that have an outstanding request.
	Outstanding int
	// LargeRequestThreshold (largeRequestThreshold) is the size in bytes above which a request is
	// large. -1 means that no request is.
	LargeRequestThreshold int
	// LargeRequestMaxBytes (largeRequestMaxBytes) is the maximum total size of outstanding large
	// requests.
	LargeRequestMaxBytes int
}

// Throttle contains the settings that limit the rates of connections and requests
// (docs/protocol/client.md#limits).
type Throttle struct {
	MaxRequests int // request_throttle_max_requests; 0 means no limit
	// OpWaitTime (throttled_op_wait_time) is the maximum time that a request waits in the queue.
	// After that the server rejects it without executing it. 0 means no limit.
	OpWaitTime time.Duration

	ConnTokens        int           // connection_throttle_tokens: size of the bucket; 0 disables it
	ConnFillTime      time.Duration // connection_throttle_fill_time
	ConnFillCount     int           // connection_throttle_fill_count
	ConnFreezeTime    time.Duration // connection_throttle_freeze_time; negative: no random drops
	ConnDropIncrease  float64       // connection_throttle_drop_increase
	ConnDropDecrease  float64       // connection_throttle_drop_decrease
	ConnDecreaseRatio float64       // connection_throttle_decrease_ratio
	ConnWeighted      bool          // connection_throttle_weight_enabled
	ConnGlobalWeight  int           // connection_throttle_global_session_weight
	ConnRenewWeight   int           // connection_throttle_renew_session_weight
	ConnLocalWeight   int           // connection_throttle_local_session_weight
}

// TxnLog contains the settings of the transaction log (docs/protocol/files.md#transaction-logs).
type TxnLog struct {
	PreAlloc       int64         // preAllocSize: bytes here, KiB in the file
	SizeLimit      int64         // txnLogSizeLimitInKb: bytes here; negative means no limit
	ForceSync      bool          // forceSync: fsync before a write is acknowledged
	FsyncWarn      time.Duration // fsync.warningthresholdms
	SlowRequest    time.Duration // zebu.slowRequestMs: from when a request is recorded as slow
	AutoCreateDirs bool          // datadir.autocreate: create missing directories
	AutoCreateDB   bool          // db.autocreate: start with an empty data directory
}

// Snapshot contains the settings for taking and purging snapshots (docs/protocol/files.md#snapshots
// and docs/protocol/files.md#purge).
type Snapshot struct {
	Count int // snapCount: number of transactions between snapshots
	// LogLimit (snapSizeLimitInKb) is the size of the log between snapshots, in bytes. There is no
	// limit if it is not positive.
	LogLimit int64
	// Compression (snapshot.compression.method) is "", "gz" or "snappy".
	Compression string
	// LastZxid (serializeLastProcessedZxid.enabled) adds the last processed zxid to snapshots.
	LastZxid bool
	// TrustEmpty (snapshot.trust.empty) allows a start from logs without a snapshot.
	TrustEmpty bool
	// Retain (autopurge.snapRetainCount) is the number of snapshots that a purge keeps, at least 3.
	Retain int
	// PurgeInterval (autopurge.purgeInterval) is the time between purges. 0 disables them. The unit
	// in the file is hours.
	PurgeInterval time.Duration
}

// Tree contains the settings of the tree of znodes.
type Tree struct {
	ExtendedTypes bool // extendedTypesEnabled: TTL nodes
	Emulate353TTL bool // emulate353TTLNodes
	Digest        bool // digest.enabled: tree digests in transactions and snapshots
	EnforceQuota  bool // enforceQuota
	SkipACL       bool // skipACL
	SkipExistsACL bool // zebu.exists.skipACL
	Keeper        bool // zebu.keeper: ClickHouse Keeper's extensions of the protocol
	// ContainerCheck (znode.container.checkIntervalMs) is the time between checks for containers
	// and TTL nodes to delete.
	ContainerCheck time.Duration
	// ContainerPerMinute (znode.container.maxPerMinute) is the maximum rate at which these nodes
	// are deleted.
	ContainerPerMinute int
	// ContainerMaxNeverUsed (znode.container.maxNeverUsedIntervalMs) is the age at which a
	// container that has never had a child is deleted. 0 means never.
	ContainerMaxNeverUsed time.Duration
}

// Auth contains the settings of authentication (docs/protocol/authentication.md).
type Auth struct {
	// SuperDigest (DigestAuthenticationProvider.superDigest) is "super:" followed by the hash of
	// the super user's password.
	SuperDigest string
	// DigestAlg (DigestAuthenticationProvider.digestAlg) is the hash algorithm of the digest
	// scheme. The default is SHA1.
	DigestAlg string
	// Digest (DigestAuthenticationProvider.enabled) enables the digest scheme.
	Digest bool
	// Schemes contains the supported schemes that authProvider.* enables: "sasl", "x509",
	// "ensemble", "digest" and "ip". The order is not defined, and each occurs once. digest and ip
	// work even if they are missing here. A port for TLS enables x509 too.
	Schemes []string
	// SuperUsers (superUser, superUser.*) are SASL identities with all permissions.
	SuperUsers []string
	// SASLSuperPassword (SASLAuthenticationProvider.superPassword) is the SASL password of the user
	// super.
	SASLSuperPassword string
	// LetAnySASLUser (letAnySaslUserDoX) is an id in ACLs that matches all SASL users.
	LetAnySASLUser string
	// X509SuperUser (X509AuthenticationProvider.superUser) is a distinguished name with all
	// permissions.
	X509SuperUser string
	// EnsembleNames (ensembleAuthName) are the names of this ensemble for the ensemble scheme.
	EnsembleNames []string
	// JAASFile (java.security.auth.login.config) is the file with SASL users and passwords.
	JAASFile string
	// JAASSection (sasl.serverconfig) is the section of JAASFile for the client port.
	JAASSection string
	// AllowFailedSASL (allowSaslFailedClients) keeps connections open after their SASL
	// authentication has failed.
	AllowFailedSASL bool
	// RemoveHost and RemoveRealm (kerberos.removeHostFromPrincipal,
	// kerberos.removeRealmFromPrincipal) shorten SASL names.
	RemoveHost, RemoveRealm bool
	// Enforce (enforce.auth.enabled) rejects requests from connections that are not authenticated
	// with one of EnforceSchemes (enforce.auth.schemes). sessionRequireClientSASLAuth sets them to
	// true and "sasl".
	Enforce        bool
	EnforceSchemes []string
	requireSASL    bool
}

// Admin contains the settings of the AdminServer (docs/protocol/administration.md#adminserver).
type Admin struct {
	Enabled     bool          // admin.enableServer
	Addr        HostPort      // admin.serverAddress and admin.serverPort
	CommandURL  string        // admin.commandURL
	IdleTimeout time.Duration // admin.idleTimeout
	Snapshot    bool          // admin.snapshot.enabled
	Restore     bool          // admin.restore.enabled
	// RateInterval (admin.rateLimiterIntervalInMS) is the minimum time between two snapshot
	// commands or two restore commands.
	RateInterval time.Duration
	Profiling    bool // zebu.pprof: serve Go's profiles under /debug/pprof/
	// PortUnification (admin.portUnification) accepts both HTTPS and plain HTTP.
	PortUnification bool
	ForceHTTPS      bool // admin.forceHttps: accept only HTTPS
	NeedClientAuth  bool // admin.needClientAuth: clients need a certificate for HTTPS
	// Anonymous (zebu.admin.anonymous) is [AnonymousDeny], [AnonymousAuto] or [AnonymousAllow].
	Anonymous string
	SuperOnly bool     // zebu.admin.superOnly: the ACL of / identifies no administrator
	HostNames []string // zebu.admin.hostNames: further names of this server; "*" means all
	Viewers   []string // zebu.admin.viewers: who may see events and traffic, as SCHEME:ID
	Socket    bool     // zebu.admin.socket: open the local socket, even if Enabled is false
}

// Metrics contains the settings of the Prometheus endpoint
// (docs/protocol/administration.md#metrics).
type Metrics struct {
	Prometheus bool     // metricsProvider.className is the Prometheus provider
	Addr       HostPort // metricsProvider.httpHost and metricsProvider.httpPort
	// ExportJVM (metricsProvider.exportJvmInfo) adds metrics of the Go runtime under the names
	// jvm_*.
	ExportJVM  bool
	SecureAddr HostPort // metricsProvider.httpHost and metricsProvider.httpsPort
	SSL        TLS      // metricsProvider.ssl.*

	needCert bool // metricsProvider.ssl.need.client.auth
	wantCert bool // metricsProvider.ssl.want.client.auth
}

// HasScheme reports whether authProvider.* enables the scheme.
func (a *Auth) HasScheme(scheme string) bool { return slices.Contains(a.Schemes, scheme) }

// HostPort is an address to listen on or to connect to. The zero value means that there is none.
type HostPort struct {
	Host string // name or IP address without brackets; "" means all addresses
	Port int
	set  bool
}

// Address returns an address. An empty host means all addresses.
func Address(host string, port int) HostPort { return HostPort{Host: host, Port: port, set: true} }

// IsSet reports whether there is a port. Port 0 counts as one: the system then chooses the port.
func (h HostPort) IsSet() bool { return h.set }

// String returns the address in the format of net.Listen, or "" if there is none.
func (h HostPort) String() string {
	if !h.set {
		return ""
	}
	return net.JoinHostPort(h.Host, strconv.Itoa(h.Port))
}

// isWildcard reports whether h includes all addresses of the machine.
func (h HostPort) isWildcard() bool { return h.Host == "" || h.Host == "0.0.0.0" || h.Host == "::" }
