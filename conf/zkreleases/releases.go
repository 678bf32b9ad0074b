// Package zkreleases describes how the releases of Apache ZooKeeper differ: which settings each one
// knows, and which behaviour has changed since.
package zkreleases

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"zebu/conf"
)

// Since lists the first ZooKeeper release that has something, for each minor version that got it
// separately, in ascending order. All later minor versions have it too.
type Since []string

// Lacks reports whether a ZooKeeper release is too old. zebu and unknown versions lack nothing.
func (s Since) Lacks(version string) bool {
	minor, patch, ok := parseRelease(version)
	for _, first := range s {
		if m, p, _ := parseRelease(first); ok && minor <= m {
			return minor < m || patch < p
		}
	}
	return false
}

func parseRelease(version string) (minor, patch int, ok bool) {
	_, err := fmt.Sscanf(version, "3.%d.%d", &minor, &patch)
	return minor, patch, err == nil
}

// apacheVersion matches a release, followed by its revision or the placeholder of Debian's build.
var apacheVersion = regexp.MustCompile(
	`^\d+\.\d+\.\d+(-alpha|-beta)?(-+[0-9a-f]+|-\$\{.*\})?(,|$)`)

// IsVendorBuild reports whether the version in srvr is not one of Apache's, as "3.4.5-cdh5.16.2--1"
// is. Such a build can have features of later releases.
func IsVendorBuild(version string) bool {
	_, _, isRelease := parseRelease(version)
	return isRelease && !apacheVersion.MatchString(version) && !strings.Contains(version, "-zebu")
}

// Change is a behaviour in which zebu differs from older ZooKeeper releases.
type Change struct {
	Name  string
	Since Since // the releases that behave like zebu
	Text  string

	from Since // the releases before these behave like zebu too
}

// ExistsKey is the setting that preserves the old behaviour of [ExistsChange].
const ExistsKey = "zebu.exists.skipACL"

// ExistsChange is the only change that a setting can turn off.
var ExistsChange = Change{
	Name:  "exists",
	Since: Since{"3.8.4", "3.9.2"},
	Text: "exists needs READ permission unless " + ExistsKey + "=true. Without that, " +
		"Curator's recipes fail below a protected parent",
}

// Changes is the table in docs/reference/migration.md. TestDifferencesByRelease measures it.
var Changes = []Change{
	ExistsChange,
	{
		Name:  "event permissions",
		Since: Since{"3.8.4", "3.9.2"},
		Text:  "a watch gets events only for nodes that its client may read",
	},
	{
		Name:  "getACL",
		Since: Since{"3.4.14", "3.5.5"},
		Text: "getACL (getAcl in the shell) needs READ or ADMIN, and shows digests only " +
			"with ADMIN",
	},
	{
		Name:  "delete",
		Since: Since{"3.6.0"},
		Text:  "deleting a missing node without DELETE permission fails with NoAuth, not NoNode",
	},
	{
		Name:  "paths",
		Since: Since{"3.5.0"},
		Text: "nodes with U+001F, U+007F, U+009F, U+F8FF, U+FFF0 or U+FFFF in their path cannot " +
			"be created or changed",
	},
	{
		Name:  "monitoring",
		Since: Since{"3.6.0"},
		Text: "mntr has zk_learners instead of zk_followers, and the average latency in mntr, " +
			"srvr and stat is a decimal, not an integer",
	},
	{
		Name:  "monitoring of 3.4",
		Since: Since{"3.5.0"},
		Text:  "mntr has no zk_fsync_threshold_exceed_count, and dump has another format",
	},
	{
		Name:  "config node",
		Since: Since{"3.5.0"},
		Text:  "/zookeeper has the read-only child config",
	},
	{
		Name:  "watches",
		Since: Since{"3.9.0"},
		Text: "watch events have a zxid, and persistent watches are independent of other " +
			"watches on their path",
	},
	{
		Name:  "order",
		Since: Since{"3.6.0"},
		Text:  "the entries of an ACL, and a closed session's deletions, can have another order",
	},
	{
		Name:  "requests",
		Since: Since{"3.7.0"},
		Text: "newer request types are accepted, create2 in a multi returns a stat, and some " +
			"invalid requests get other errors",
	},
	{
		Name:  "handshake",
		Since: Since{"3.9.3"},
		Text:  "the connect response has a read-only flag only if the request has one",
		from:  Since{"3.9.0"},
	},
}

// ChangesAfter returns what changes when zebu replaces a release.
func ChangesAfter(version string) []Change {
	return slices.DeleteFunc(slices.Clone(Changes), func(c Change) bool {
		return !c.Since.Lacks(version) || c.from.Lacks(version)
	})
}

// Effect says what a setting can disturb if it suddenly takes effect.
type Effect int

// Effects.
const (
	OnTuning     Effect = iota
	OnAccess            // which clients, requests and servers are admitted
	OnMembership        // whether ZooKeeper and zebu stay in one ensemble, on the same data
)

// WordsKey restricts the four-letter commands.
const WordsKey = "4lw.commands.whitelist"

// WordsSince has the releases that know [WordsKey].
var WordsSince = Since{"3.4.10", "3.5.3"}

// firstReleases has the settings that 3.4.6 ignores. A name that ends with "*" is a prefix. The
// first match counts.
var firstReleases = []struct {
	since  Since
	effect Effect
	keys   string
}{
	{WordsSince, OnAccess, WordsKey},
	{Since{"3.4.10", "3.5.4"}, OnMembership, "quorum.auth.*"},
	{Since{"3.4.11", "3.5.4"}, OnTuning, "tcpKeepAlive"},
	{Since{"3.5.0"}, OnMembership, "dynamicConfigFile standaloneEnabled"},
	{Since{"3.5.0"}, OnAccess, `localSessions* letAnySaslUserDoX X509AuthenticationProvider.*
		secureClientPort*`},
	{Since{"3.5.0"}, OnTuning, `nio.* datadir.autocreate snapshotSizeFactor forceSnapshotSync
		znode.container.checkIntervalMs znode.container.maxPerMinute admin.server* admin.commandURL
		admin.idleTimeout`},
	{Since{"3.5.3"}, OnMembership, "reconfigEnabled"},
	{Since{"3.5.4"}, OnTuning, "extendedTypesEnabled emulate353TTLNodes"},
	{Since{"3.5.5"}, OnMembership, "sslQuorum portUnification"},
	{Since{"3.5.6"}, OnTuning, "electionPortBindRetry"},
	{Since{"3.5.7"}, OnAccess, `client.portUnification ssl.clientAuth ssl.enabledProtocols
		ssl.ciphersuites`},
	{Since{"3.5.9"}, OnAccess, "sessionRequireClientSASLAuth"},
	{Since{"3.6.0"}, OnMembership, "multiAddress.enabled snapshot.compression.method"},
	{Since{"3.6.0"}, OnAccess, `maxCnxns ensembleAuthName connection_throttle_tokens
		largeRequestThreshold request_throttle_max_requests admin.portUnification
		netty.server.outstandingHandshake.limit observerMasterPort db.autocreate`},
	{Since{"3.6.0"}, OnTuning, `clientPortListenBacklog closeSessionTxn.enabled txnLogSizeLimitInKb
		snapSizeLimitInKb digest.enabled znode.container.maxNeverUsedIntervalMs audit.enable
		metricsProvider.className largeRequestMaxBytes connection_throttle_* fastleader.*
		connectToLearnerMasterLimit quorumCnxnTimeoutMs leaderConnectDelayDuringRetryMs observer.*
		observerMaster.* leader.max*`},
	{Since{"3.6.3", "3.7.1"}, OnAccess, "admin.forceHttps"},
	{Since{"3.7.0"}, OnAccess, `enforce.auth.* enforceQuota DigestAuthenticationProvider.digestAlg
		DigestAuthenticationProvider.enabled throttled_op_wait_time superUser.*`},
	{Since{"3.7.0"}, OnTuning, "clientTcpKeepAlive"},
	{Since{"3.7.1"}, OnTuning, "netty.server.earlyDropSecureConnectionHandshakes"},
	{Since{"3.8.0"}, OnMembership, "oraclePath"},
	{Since{"3.8.0"}, OnAccess, `metricsProvider.httpHost ssl.keyStore.passwordPath
		ssl.trustStore.passwordPath ssl.quorum.keyStore.passwordPath
		ssl.quorum.trustStore.passwordPath`},
	{Since{"3.9.0"}, OnAccess, "admin.needClientAuth"},
	{Since{"3.9.0"}, OnTuning, `serializeLastProcessedZxid.enabled admin.snapshot.enabled
		admin.restore.enabled admin.rateLimiterIntervalInMS`},
	{Since{"3.9.4"}, OnAccess, "ssl.clientHostnameVerification"},
	{Since{"3.9.4"}, OnMembership, "ssl.quorum.clientHostnameVerification"},
	{Since{"3.10.0"}, OnAccess, "ssl.client.keyStore.* ssl.server.trustStore.*"},
	{Since{"3.10.0"}, OnMembership, "ssl.quorum.client.keyStore.* ssl.quorum.server.trustStore.*"},
	// Only zebu has these.
	{Since{"3.10.0"}, OnAccess, "ssl.keyStore.keyLocation"},
	{Since{"3.10.0"}, OnMembership, "ssl.quorum.keyStore.keyLocation"},
}

// NewerSetting is a setting that zebu enforces, and that a ZooKeeper release ignores.
type NewerSetting struct {
	conf.Value
	Effect  Effect
	Version string // of that release
}

func (s NewerSetting) String() string {
	return fmt.Sprintf("%v: ZooKeeper %s ignores %s=%s, but zebu applies it", s.Source, s.Version,
		s.Key, s.Value.Value)
}

// ForVendor describes the setting for a vendor's build of the release.
func (s NewerSetting) ForVendor() string {
	return fmt.Sprintf("%v: zebu applies %s=%s, which only some vendors' builds of ZooKeeper %s do",
		s.Source, s.Key, s.Value.Value, s.Version)
}

// NewerSettings returns the settings of c that differ from their defaults, and that are newer than
// a release.
func NewerSettings(c *conf.Config, version string) (newer []NewerSetting) {
	defaults := map[string]string{}
	for _, v := range conf.Default().Values() {
		defaults[v.Key] = v.Value
	}
	for _, v := range c.Values() {
		byDefault, hasEffect := defaults[v.Key]
		if key := strings.TrimPrefix(v.Key, "zookeeper."); strings.HasPrefix(key, "superUser.") {
			v.Key, hasEffect = key, true
		}
		since, effect := FirstRelease(v.Key)
		isSet := v.Source.Kind != conf.FromDefault && v.Value != byDefault
		allowsAllWords := v.Key == WordsKey && v.Value == "*" // as the old releases do
		if hasEffect && isSet && !allowsAllWords && since.Lacks(version) {
			newer = append(newer, NewerSetting{v, effect, version})
		}
	}
	return newer
}

// FirstRelease returns the releases that have introduced a setting, or nil.
func FirstRelease(key string) (Since, Effect) {
	for _, row := range firstReleases {
		for name := range strings.FieldsSeq(row.keys) {
			prefix, isPrefix := strings.CutSuffix(name, "*")
			if name == key || (isPrefix && strings.HasPrefix(key, prefix)) {
				return row.since, row.effect
			}
		}
	}
	return nil, OnTuning
}
