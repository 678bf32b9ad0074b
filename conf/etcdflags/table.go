package etcdflags

// kind is the type of a flag's value.
type kind int

const (
	text kind = iota
	boolean
	number // not negative
	signed
	duration
	retention // a number or a time
	obsolete  // takes any value, or none
)

// flagSpec describes a flag that has an effect.
type flagSpec struct {
	name         string
	kind         kind
	defaultValue string // the default
	key          string // the key of zoo.cfg that gets the value, if there is one
	help         string
}

var supported = []flagSpec{
	{"name", text, "default", "", "name of this member"},
	{"data-dir", text, "", "", "data directory; the default is NAME.etcd"},
	{"config-file", text, "", "", "YAML file that replaces all flags and variables"},
	{"zookeeper-config", text, "", "",
		"zoo.cfg with additional settings, such as clientPort (zebu only)"},
	{"leader-priority", text, "", "zebu.leaderPriority",
		"leadership moves to the member with the highest priority (zebu only)"},
	{"version", boolean, "", "", "print the version and exit"},

	{"listen-client-urls", text, "http://localhost:2379", "", "URLs to listen on for client traffic"},
	{"listen-client-http-urls", text, "", "",
		"HTTP-only client URLs; the other client URLs then serve only gRPC"},
	{"enable-grpc-gateway", boolean, "true", "", "enable the JSON gateway"},
	{"host-whitelist", text, "*", "", "allowed Host headers for HTTP requests without TLS"},
	{"advertise-client-urls", text, "", "", "client URLs to advertise in the member list"},
	{"listen-metrics-urls", text, "", "etcd.listenMetricsUrls",
		"URLs to listen on for metrics and health checks"},
	{"listen-peer-urls", text, "http://localhost:2380", "", "URLs to listen on for peer traffic"},
	{"initial-advertise-peer-urls", text, "http://localhost:2380", "",
		"peer URLs to advertise to other members"},
	{"initial-cluster", text, "", "", "NAME=URL of each member, for bootstrapping"},
	{"initial-cluster-state", text, "new", "", "new, or existing after 'etcdctl member add'"},
	{"initial-cluster-token", text, "etcd-cluster", "", "distinguishes clusters with the same URLs"},
	{"force-new-cluster", boolean, "", "", "remove all other members, to recover from quorum loss"},
	{"max-learners", signed, "", "", "maximum number of learners; unlimited by default"},
	{"heartbeat-interval", number, "100", "", "leader heartbeat interval in milliseconds"},
	{"election-timeout", number, "1000", "",
		"minimum election timeout in milliseconds; applies only if set"},

	{"snapshot-count", number, "10000", "snapCount", "transactions between snapshots"},
	{"quota-backend-bytes", signed, "", "etcd.quotaBytes",
		"storage quota for keys, values and history"},
	{"auto-compaction-mode", text, "", "etcd.autoCompactionMode", "periodic or revision"},
	{"auto-compaction-retention", retention, "", "etcd.autoCompactionRetention", "history to keep"},
	{"unsafe-no-fsync", boolean, "", "", "do not fsync the log; a power failure then loses writes"},

	{"max-request-bytes", number, "", "etcd.maxRequestBytes", "maximum request size, up to 64 MiB"},
	{"max-txn-ops", number, "", "etcd.maxTxnOps", "maximum operations per transaction"},
	{"max-concurrent-streams", number, "", "", "maximum concurrent streams per connection"},
	{"grpc-keepalive-min-time", duration, "5s", "",
		"minimum interval between client pings; with TLS, needs --listen-client-http-urls"},
	{"grpc-keepalive-interval", duration, "2h", "", "keepalive ping interval for idle connections"},
	{"grpc-keepalive-timeout", duration, "20s", "", "keepalive ping timeout"},
	{"watch-progress-notify-interval", duration, "", "etcd.watchProgressNotifyInterval",
		"interval between watch progress notifications"},
	{"cors", text, "", "etcd.cors", "allowed CORS origins"},
	{"auth-token", text, "", "etcd.authToken", "token type: simple, or jwt with options"},
	{"auth-token-ttl", number, "300", "", "seconds after which an unused simple token expires"},
	{"bcrypt-cost", number, "10", "", "bcrypt cost of password hashes, from 4 to 31"},

	{"cert-file", text, "", "etcd.certFile", "certificate for client URLs"},
	{"key-file", text, "", "etcd.keyFile", "private key for client URLs"},
	{"trusted-ca-file", text, "", "etcd.trustedCAFile", "CAs of client certificates"},
	{"client-cert-auth", boolean, "", "etcd.clientCertAuth", "require client certificates"},
	{"client-crl-file", text, "", "etcd.clientCrlFile", "revoked client certificates"},
	{"client-cert-allowed-hostname", text, "", "etcd.clientCertAllowedHostname",
		"allowed host names in client certificates"},
	{"client-cert-allowed-cn", text, "", "etcd.clientCertAllowedCN",
		"allowed common names in client certificates"},
	{"auto-tls", boolean, "", "", "create a self-signed certificate for client URLs"},
	{"peer-cert-file", text, "", "", "certificate for peer URLs"},
	{"peer-key-file", text, "", "", "private key for peer URLs"},
	{"peer-client-cert-file", text, "", "", "separate certificate for outgoing peer connections"},
	{"peer-client-key-file", text, "", "", "separate private key for outgoing peer connections"},
	{"peer-trusted-ca-file", text, "", "", "CAs of peer certificates"},
	{"peer-client-cert-auth", boolean, "", "", "require client certificates from peers"},
	{"peer-crl-file", text, "", "", "revoked peer certificates"},
	{"peer-cert-allowed-cn", text, "", "", "allowed common names in peer certificates"},
	{"peer-cert-allowed-hostname", text, "", "", "allowed host names in peer certificates"},
	{"peer-skip-client-san-verification", boolean, "", "",
		"skip host name verification for incoming peer connections"},
	{"peer-auto-tls", boolean, "", "", "encrypt with self-signed certificates; peers are not verified"},
	{"self-signed-cert-validity", number, "1", "", "validity of self-signed certificates, in years"},
	{"cipher-suites", text, "", "etcd.cipherSuites", "TLS 1.2 cipher suites"},
	{"tls-min-version", text, "", "etcd.tlsMinVersion", "TLS1.2 or TLS1.3"},
	{"tls-max-version", text, "", "etcd.tlsMaxVersion", "TLS1.2 or TLS1.3"},

	{"log-level", text, "info", "", "debug, info, warn, error, panic or fatal"},
	{"log-format", text, "json", "", "json or console"},
	{"log-outputs", text, "stderr", "", "stderr, stdout or files; default and systemd/journal mean stderr"},
}

// unsupported describes flags that have no effect for the same reason. The flags are separated by
// spaces. A flag can be followed by "=" and a value that needs no warning. If that value is true or
// false, the flag is boolean.
type unsupported struct{ flags, reason string }

var ignored = []unsupported{
	{"wal-dir", "zebu imports etcd's log from there, but keeps its own log in --data-dir"},
	{
		"max-snapshots max-wals",
		"zebu keeps three snapshots and their logs (autopurge.snapRetainCount)",
	},
	{
		"backend-batch-interval backend-batch-limit backend-bbolt-freelist-type " +
			"memory-mlock=false bootstrap-defrag-threshold-megabytes compaction-batch-limit " +
			"compaction-sleep-interval experimental-txn-mode-write-with-shared-buffer=true " +
			"experimental-stop-grpc-service-on-defrag=false",
		"it tunes bbolt, and zebu stores keys in Badger",
	},
	{
		"initial-election-tick-advance=true pre-vote=true raft-read-timeout raft-write-timeout " +
			"snapshot-catchup-entries",
		"it tunes Raft, and zebu replicates with ZAB",
	},
	{
		"strict-reconfig-check=true",
		"zebu always rejects a reconfiguration that would cause quorum loss",
	},
	{
		"discovery discovery-srv discovery-srv-name discovery-endpoints discovery-token " +
			"discovery-fallback discovery-proxy discovery-dial-timeout discovery-request-timeout " +
			"discovery-keepalive-time discovery-keepalive-timeout " +
			"discovery-insecure-transport=true discovery-insecure-skip-tls-verify=false " +
			"discovery-cert discovery-key discovery-cacert discovery-user discovery-password",
		"zebu takes the initial members only from --initial-cluster",
	},
	{
		"experimental-initial-corrupt-check=false corrupt-check-time compact-hash-check-time " +
			"experimental-compact-hash-check-enabled=false",
		"zebu members always compare their keys",
	},
	{
		"feature-gates",
		"zebu has no feature gates; it always has lease checkpoints, and members always compare " +
			"their keys",
	},
	{
		"experimental-enable-lease-checkpoint=true " +
			"experimental-enable-lease-checkpoint-persist=true",
		"zebu always stores checkpoints of long leases",
	},
	{"client-cert-file client-key-file", "zebu does not connect to its own client URLs"},
	{
		"socket-reuse-port=false socket-reuse-address=true",
		"zebu sets SO_REUSEADDR, but not SO_REUSEPORT",
	},
	{"logger=zap", "zebu always logs with zap"},
	{"enable-log-rotation=false log-rotation-config-json", "zebu does not rotate its log"},
	{
		"warning-apply-duration warning-unary-request-duration",
		"zebu logs requests that take zebu.slowRequestMs, 500 ms by default",
	},
	{"metrics=basic", "zebu always has the histograms of --metrics=extensive"},
	{"enable-pprof=false", "the AdminServer serves profiles (zebu.pprof)"},
	{
		"enable-distributed-tracing=false distributed-tracing-address " +
			"distributed-tracing-service-name distributed-tracing-instance-id " +
			"distributed-tracing-sampling-rate",
		"zebu does not support tracing",
	},
	{"downgrade-check-time", "zebu does not support etcd's downgrade API"},
	{"v2-deprecation enable-v2=false", "zebu has no v2 API"},
	{obsoleteFlags, "etcd ignores it too"},
}

// obsoleteFlags lists the flags of early versions, which etcd accepts and ignores.
const obsoleteFlags = "cluster-active-size cluster-remove-delay cluster-sync-interval config " +
	"force max-result-buffer max-retry-attempts peer-heartbeat-interval peer-election-timeout " +
	"retry-interval snapshot v vv test.coverprofile test.outputdir"

// experimentalAliases lists the flags that are also accepted with the prefix "experimental-".
var experimentalAliases = []string{
	"watch-progress-notify-interval", "peer-skip-client-san-verification", "memory-mlock",
	"bootstrap-defrag-threshold-megabytes", "compaction-batch-limit", "compaction-sleep-interval",
	"snapshot-catchup-entries", "max-learners", "corrupt-check-time", "compact-hash-check-time",
	"warning-apply-duration", "warning-unary-request-duration", "enable-distributed-tracing",
	"distributed-tracing-address", "distributed-tracing-service-name",
	"distributed-tracing-instance-id", "distributed-tracing-sampling-rate", "downgrade-check-time",
}
