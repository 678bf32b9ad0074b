package conf

import (
	"math"
	"regexp"
	"strings"
)

// scope defines where ZooKeeper reads a key from.
type scope int

const (
	// inFile keys can be set only in zoo.cfg.
	inFile scope = iota
	// asProperty keys are Java system properties with the name "zookeeper.<name>". In zoo.cfg the
	// key is <name>.
	asProperty
	// inBoth keys are properties "zookeeper.<name>" that a key in zoo.cfg overrides.
	inBoth
	// plainProperty keys are Java system properties without a prefix. zoo.cfg cannot set them.
	plainProperty
	// zebuKey marks zebu's own keys. The name is the same in zoo.cfg and for -D.
	zebuKey
)

// keyDef defines a key. A key with a value has an effect. For a key without a value, there is a
// warning with the text of note, unless silent is set or the configured value is same.
//
// silent is for keys that are set by standard scripts or concern only the Java virtual machine.
// same is the value that matches what zebu always does.
type keyDef struct {
	name   string // ends in "." for a group of keys
	scope  scope
	alias  string // a second property with the same meaning
	value  func(*Config) value
	note   string
	silent bool
	same   string
	// isLenient makes a malformed value a warning. It is for keys that only tune the server, and
	// whose malformed values are common, because ZooKeeper ignores them.
	isLenient bool
}

// property returns the full name of the key's system property, or "" if there is none.
func (d *keyDef) property() string {
	switch d.scope {
	case asProperty, inBoth:
		return "zookeeper." + d.name
	case plainProperty, zebuKey:
		return d.name
	}
	return ""
}

// inZooCfg reports whether the key can be set in zoo.cfg.
func (d *keyDef) inZooCfg() bool { return d.scope != plainProperty }

// isSecret reports whether the value of a key or property is secret and must not be printed. An
// unknown key may be a misspelling of such a key.
func isSecret(name string) bool {
	short := strings.TrimPrefix(name, "zookeeper.")
	return namesSecret(name) || (index[short] == nil && namesSecret(closestKey(short)))
}

var abbreviatesPassword = regexp.MustCompile(`pwd|(pw|psw|pswd|pword|[.]pin)$`)

func namesSecret(name string) bool {
	n := strings.ToLower(name)
	if strings.HasSuffix(n, "passwordpath") || strings.HasSuffix(n, ".derivedpasswords") ||
		strings.HasSuffix(n, "etcd.authtoken") {
		return false
	}
	return strings.Contains(n, "pass") || abbreviatesPassword.MatchString(n) ||
		strings.Contains(n, "superdigest") || strings.Contains(n, "secret") ||
		strings.HasSuffix(n, "token") || strings.HasSuffix(n, viewersKey)
}

// supported contains all keys that have an effect, in the order in which the effective
// configuration is printed. meanings.txt describes each of them for
// docs/reference/configuration.md.
var supported = join(clientKeys, storageKeys, treeKeys, authKeys, kerberosKeys, reportKeys,
	accessKeys, throttleKeys, clientLimitKeys, quorumKeys, quorumLimitKeys, tlsKeys, etcdKeys,
	discoveryKeys)

var clientKeys = []keyDef{
	{name: "dataDir", value: func(c *Config) value { return pathValue{&c.DataDir} }},
	{name: "dataLogDir", value: func(c *Config) value { return pathValue{&c.DataLogDir} }},
	{name: "clientPort", value: func(c *Config) value { return portValue{&c.Client.Addr} }},
	{name: "clientPortAddress", value: func(c *Config) value { return hostValue{&c.Client.Addr} }},
	{name: "secureClientPort", value: func(c *Config) value { return portValue{&c.Client.SecureAddr} }},
	{name: "secureClientPortAddress", value: func(c *Config) value { return hostValue{&c.Client.SecureAddr} }},
	{name: "clientPortListenBacklog", value: func(c *Config) value { return intAtLeast(&c.Client.Backlog, math.MinInt32) }},
	{name: "clientTcpKeepAlive", scope: asProperty, value: func(c *Config) value { return propertyBool{&c.Client.KeepAlive} }},
	{name: "nio.sessionlessCnxnTimeout", scope: asProperty, value: func(c *Config) value { return millis(&c.Client.HandshakeTimeout, 1) }},
	{name: "tickTime", value: func(c *Config) value { return intAtLeast(&c.TickTime, 1) }},
	{name: "minSessionTimeout", value: func(c *Config) value { return intAtLeast(&c.Session.MinTimeout, -1) }},
	{name: "maxSessionTimeout", value: func(c *Config) value { return intAtLeast(&c.Session.MaxTimeout, -1) }},
	{name: "zebu.session.derivedPasswords", scope: zebuKey, value: func(c *Config) value { return boolValue{&c.Session.DerivedPasswords} }},
	{name: "closeSessionTxn.enabled", scope: asProperty, value: func(c *Config) value { return propertyBool{&c.Session.CloseTxn} }},
	{name: "maxClientCnxns", value: func(c *Config) value { return intAtLeast(&c.Limits.MaxClientCnxns, math.MinInt32) }},
	{name: "maxCnxns", scope: asProperty, value: func(c *Config) value { return intAtLeast(&c.Limits.MaxCnxns, math.MinInt32) }},
	{name: "jute.maxbuffer", scope: plainProperty, value: func(c *Config) value { return intAtLeast(&c.Limits.MaxBuffer, 1) }},
	{name: "readonlymode.enabled", scope: plainProperty, value: func(c *Config) value { return propertyBool{&c.ReadOnlyMode} }},
}

var storageKeys = []keyDef{
	{name: "preAllocSize", scope: asProperty, isLenient: true, value: func(c *Config) value { return multipleOf(&c.Log.PreAlloc, math.MinInt32, 1024) }},
	{name: "txnLogSizeLimitInKb", scope: asProperty, value: func(c *Config) value { return multipleOf(&c.Log.SizeLimit, math.MinInt32, 1024) }},
	{name: "forceSync", scope: asProperty, value: func(c *Config) value { return yesNoValue{&c.Log.ForceSync, true, "writes are fsynced"} }},
	{name: "fsync.warningthresholdms", scope: asProperty, alias: "fsync.warningthresholdms", value: func(c *Config) value { return millis(&c.Log.FsyncWarn, math.MinInt32) }},
	{name: "zebu.slowRequestMs", scope: zebuKey, value: func(c *Config) value { return millis(&c.Log.SlowRequest, 0) }},
	{name: "datadir.autocreate", scope: asProperty, value: func(c *Config) value { return propertyBool{&c.Log.AutoCreateDirs} }},
	{name: "db.autocreate", scope: asProperty, value: func(c *Config) value { return propertyBool{&c.Log.AutoCreateDB} }},
	{name: "snapCount", scope: asProperty, isLenient: true, value: func(c *Config) value { return intAtLeast(&c.Snapshot.Count, math.MinInt32) }},
	{name: "snapSizeLimitInKb", scope: asProperty, value: func(c *Config) value { return multipleOf(&c.Snapshot.LogLimit, math.MinInt32, 1024) }},
	{
		name:  "snapshot.compression.method",
		scope: asProperty,
		value: func(c *Config) value {
			methods, aliases := []string{"", "gz", "snappy"}, map[string]string{"none": ""}
			return enumValue{&c.Snapshot.Compression, methods, aliases}
		},
	},
	{name: "serializeLastProcessedZxid.enabled", scope: asProperty, value: func(c *Config) value { return propertyBool{&c.Snapshot.LastZxid} }},
	{name: "snapshot.trust.empty", scope: asProperty, value: func(c *Config) value { return propertyBool{&c.Snapshot.TrustEmpty} }},
	{name: "autopurge.snapRetainCount", value: func(c *Config) value { return intAtLeast(&c.Snapshot.Retain, math.MinInt32) }},
	{name: "autopurge.purgeInterval", value: func(c *Config) value { return intervalValue{&c.Snapshot.PurgeInterval} }},
}

var treeKeys = []keyDef{
	{name: "extendedTypesEnabled", scope: asProperty, value: func(c *Config) value { return propertyBool{&c.Tree.ExtendedTypes} }},
	{name: "emulate353TTLNodes", scope: asProperty, value: func(c *Config) value { return propertyBool{&c.Tree.Emulate353TTL} }},
	{name: "digest.enabled", scope: asProperty, value: func(c *Config) value { return propertyBool{&c.Tree.Digest} }},
	{name: "enforceQuota", scope: asProperty, value: func(c *Config) value { return propertyBool{&c.Tree.EnforceQuota} }},
	{name: "skipACL", scope: asProperty, value: func(c *Config) value { return yesNoValue{&c.Tree.SkipACL, false, "ACLs are checked"} }},
	{name: "zebu.exists.skipACL", scope: zebuKey, value: func(c *Config) value { return boolValue{&c.Tree.SkipExistsACL} }},
	{name: "zebu.keeper", scope: zebuKey, value: func(c *Config) value { return boolValue{&c.Tree.Keeper} }},
	{name: "znode.container.checkIntervalMs", scope: plainProperty, value: func(c *Config) value { return millis(&c.Tree.ContainerCheck, 1) }},
	{name: "znode.container.maxPerMinute", scope: plainProperty, value: func(c *Config) value { return intAtLeast(&c.Tree.ContainerPerMinute, 1) }},
	{name: "znode.container.maxNeverUsedIntervalMs", scope: plainProperty, value: func(c *Config) value { return millis(&c.Tree.ContainerMaxNeverUsed, 0) }},
}

var authKeys = []keyDef{
	{name: "DigestAuthenticationProvider.superDigest", scope: asProperty, value: func(c *Config) value { return textValue{&c.Auth.SuperDigest} }},
	{name: "DigestAuthenticationProvider.digestAlg", scope: asProperty, value: func(c *Config) value { return enumValue{&c.Auth.DigestAlg, digestAlgorithms, digestAliases} }},
	{name: "DigestAuthenticationProvider.enabled", scope: asProperty, value: func(c *Config) value { return propertyBool{&c.Auth.Digest} }},
	{name: "SASLAuthenticationProvider.superPassword", scope: asProperty, value: func(c *Config) value { return textValue{&c.Auth.SASLSuperPassword} }},
	{name: "X509AuthenticationProvider.superUser", scope: asProperty, value: func(c *Config) value { return textValue{&c.Auth.X509SuperUser} }},
	{name: "letAnySaslUserDoX", scope: asProperty, value: func(c *Config) value { return textValue{&c.Auth.LetAnySASLUser} }},
	{name: "ensembleAuthName", scope: asProperty, value: func(c *Config) value { return listValue{&c.Auth.EnsembleNames} }},
	{name: "java.security.auth.login.config", scope: plainProperty, value: func(c *Config) value { return textValue{&c.Auth.JAASFile} }},
	{name: "sasl.serverconfig", scope: asProperty, value: func(c *Config) value { return textValue{&c.Auth.JAASSection} }},
	{name: "allowSaslFailedClients", scope: asProperty, value: func(c *Config) value { return propertyBool{&c.Auth.AllowFailedSASL} }},
	{name: "kerberos.removeHostFromPrincipal", scope: asProperty, value: func(c *Config) value { return propertyBool{&c.Auth.RemoveHost} }},
	{name: "kerberos.removeRealmFromPrincipal", scope: asProperty, value: func(c *Config) value { return propertyBool{&c.Auth.RemoveRealm} }},
	{name: "enforce.auth.enabled", scope: asProperty, value: func(c *Config) value { return propertyBool{&c.Auth.Enforce} }},
	{name: "enforce.auth.schemes", scope: asProperty, value: func(c *Config) value { return listValue{&c.Auth.EnforceSchemes} }},
	{name: "sessionRequireClientSASLAuth", scope: asProperty, value: func(c *Config) value { return propertyBool{&c.Auth.requireSASL} }},
}

// digestAlgorithms are the hash algorithms for the digest scheme, under their names in Java's
// MessageDigest.
var digestAlgorithms = []string{
	"SHA1", "SHA-224", "SHA-256", "SHA-384", "SHA-512", "SHA-512/224", "SHA-512/256",
	"SHA3-224", "SHA3-256", "SHA3-384", "SHA3-512", "MD5",
}

// digestAliases are Java's other names for these algorithms.
var digestAliases = map[string]string{
	"sha":        "SHA1",
	"sha-1":      "SHA1",
	"sha224":     "SHA-224",
	"sha256":     "SHA-256",
	"sha384":     "SHA-384",
	"sha512":     "SHA-512",
	"sha512/224": "SHA-512/224",
	"sha512/256": "SHA-512/256",
}

var reportKeys = []keyDef{
	{name: "4lw.commands.whitelist", scope: asProperty, value: func(c *Config) value { return listValue{&c.FourLetterWords} }},
	{name: "audit.enable", scope: asProperty, value: func(c *Config) value { return propertyBool{&c.Audit} }},
	{name: "zebu.audit.file", scope: zebuKey, value: func(c *Config) value { return textValue{&c.AuditFile.Path} }},
	{name: "zebu.audit.fileSizeLimitInKb", scope: zebuKey, value: func(c *Config) value { return intAtLeast(&c.AuditFile.MaxKiB, 1) }},
	{name: "zebu.audit.retainCount", scope: zebuKey, value: func(c *Config) value { return intAtLeast(&c.AuditFile.Keep, 1) }},
	{name: "admin.enableServer", scope: asProperty, value: func(c *Config) value { return boolValue{&c.Admin.Enabled} }},
	{name: "admin.serverPort", scope: asProperty, value: func(c *Config) value { return portValue{&c.Admin.Addr} }},
	{name: "admin.serverAddress", scope: asProperty, value: func(c *Config) value { return hostValue{&c.Admin.Addr} }},
	{name: "admin.commandURL", scope: asProperty, value: func(c *Config) value { return urlPathValue{&c.Admin.CommandURL} }},
	{name: "admin.idleTimeout", scope: asProperty, value: func(c *Config) value { return millis(&c.Admin.IdleTimeout, math.MinInt32) }},
	{name: "admin.snapshot.enabled", scope: asProperty, value: func(c *Config) value { return propertyBool{&c.Admin.Snapshot} }},
	{name: "admin.restore.enabled", scope: asProperty, value: func(c *Config) value { return propertyBool{&c.Admin.Restore} }},
	{name: "admin.rateLimiterIntervalInMS", scope: asProperty, value: func(c *Config) value { return millis(&c.Admin.RateInterval, math.MinInt32) }},
	{name: "metricsProvider.className", value: func(c *Config) value { return metricsClass{&c.Metrics.Prometheus} }},
	{name: "metricsProvider.httpHost", value: func(c *Config) value { return hostValue{&c.Metrics.Addr} }},
	{name: "metricsProvider.httpPort", value: func(c *Config) value { return noPortValue{portValue{&c.Metrics.Addr}} }},
	{name: "metricsProvider.httpsPort", value: func(c *Config) value { return noPortValue{portValue{&c.Metrics.SecureAddr}} }},
	{name: "metricsProvider.exportJvmInfo", value: func(c *Config) value { return boolValue{&c.Metrics.ExportJVM} }},
	{name: "zebu.pprof", scope: zebuKey, value: func(c *Config) value { return boolValue{&c.Admin.Profiling} }},
}

var throttleKeys = []keyDef{
	{name: "globalOutstandingLimit", scope: asProperty, value: func(c *Config) value { return intAtLeast(&c.Limits.Outstanding, math.MinInt32) }},
	{name: "largeRequestThreshold", scope: asProperty, value: func(c *Config) value { return intAtLeast(&c.Limits.LargeRequestThreshold, math.MinInt32) }},
	{name: "largeRequestMaxBytes", scope: asProperty, value: func(c *Config) value { return intAtLeast(&c.Limits.LargeRequestMaxBytes, math.MinInt32) }},
	{name: "request_throttle_max_requests", scope: asProperty, value: func(c *Config) value { return intAtLeast(&c.Throttle.MaxRequests, math.MinInt32) }},
	{name: "throttled_op_wait_time", scope: asProperty, value: func(c *Config) value { return millis(&c.Throttle.OpWaitTime, math.MinInt32) }},
	{name: "connection_throttle_tokens", scope: asProperty, value: func(c *Config) value { return intAtLeast(&c.Throttle.ConnTokens, math.MinInt32) }},
	{name: "connection_throttle_fill_time", scope: asProperty, value: func(c *Config) value { return millis(&c.Throttle.ConnFillTime, 1) }},
	{name: "connection_throttle_fill_count", scope: asProperty, value: func(c *Config) value { return intAtLeast(&c.Throttle.ConnFillCount, 1) }},
	{name: "connection_throttle_freeze_time", scope: asProperty, value: func(c *Config) value { return millis(&c.Throttle.ConnFreezeTime, -1) }},
	{name: "connection_throttle_drop_increase", scope: asProperty, value: func(c *Config) value { return floatValue{&c.Throttle.ConnDropIncrease} }},
	{name: "connection_throttle_drop_decrease", scope: asProperty, value: func(c *Config) value { return floatValue{&c.Throttle.ConnDropDecrease} }},
	{name: "connection_throttle_decrease_ratio", scope: asProperty, value: func(c *Config) value { return floatValue{&c.Throttle.ConnDecreaseRatio} }},
	{name: "connection_throttle_weight_enabled", scope: asProperty, value: func(c *Config) value { return propertyBool{&c.Throttle.ConnWeighted} }},
	{name: "connection_throttle_global_session_weight", scope: asProperty, value: func(c *Config) value { return intAtLeast(&c.Throttle.ConnGlobalWeight, math.MinInt32) }},
	{name: "connection_throttle_renew_session_weight", scope: asProperty, value: func(c *Config) value { return intAtLeast(&c.Throttle.ConnRenewWeight, math.MinInt32) }},
	{name: "connection_throttle_local_session_weight", scope: asProperty, value: func(c *Config) value { return intAtLeast(&c.Throttle.ConnLocalWeight, math.MinInt32) }},
}

var quorumKeys = []keyDef{
	{name: "initLimit", value: func(c *Config) value { return intAtLeast(&c.Quorum.InitLimit, 0) }},
	{name: "syncLimit", value: func(c *Config) value { return intAtLeast(&c.Quorum.SyncLimit, 0) }},
	{name: "connectToLearnerMasterLimit", value: func(c *Config) value { return intAtLeast(&c.Quorum.ConnectToLearnerMaster, math.MinInt32) }},
	{name: "electionAlg", value: func(*Config) value { return onlyValue("3") }},
	{name: "peerType", value: func(c *Config) value { return choiceValue{&c.Quorum.Observer, "participant", "observer"} }},
	{
		name: "observerMasterPort",
		value: func(c *Config) value {
			return intValue[int]{&c.Quorum.ObserverMasterPort, math.MinInt32, math.MaxUint16, 1}
		},
	},
	{name: "quorumListenOnAllIPs", value: func(c *Config) value { return boolValue{&c.Quorum.ListenOnAllIPs} }},
	{name: "standaloneEnabled", value: func(c *Config) value { return boolValue{&c.Quorum.Standalone} }},
	{name: "reconfigEnabled", value: func(c *Config) value { return boolValue{&c.Quorum.Reconfig} }},
	{name: "dynamicConfigFile", value: func(c *Config) value { return pathValue{&c.Quorum.DynamicFile} }},
	{name: "oraclePath", value: func(c *Config) value { return pathValue{&c.Quorum.OraclePath} }},
	{name: "multiAddress.enabled", scope: inBoth, value: func(c *Config) value { return boolValue{&c.Quorum.MultiAddress} }},
	{name: "quorum.auth.enableSasl", value: func(c *Config) value { return boolValue{&c.Quorum.SASL} }},
	{name: "quorum.auth.serverRequireSasl", value: func(c *Config) value { return boolValue{&c.Quorum.SASLServerRequired} }},
	{name: "quorum.auth.learnerRequireSasl", value: func(c *Config) value { return boolValue{&c.Quorum.SASLLearnerRequired} }},
	{name: "quorum.auth.server.saslLoginContext", value: func(c *Config) value { return textValue{&c.Quorum.SASLServerSection} }},
	{name: "quorum.auth.learner.saslLoginContext", value: func(c *Config) value { return textValue{&c.Quorum.SASLLearnerSection} }},
	{name: "quorum.auth.kerberos.servicePrincipal", value: func(c *Config) value { return textValue{&c.Quorum.SASLServicePrincipal} }},
}

var quorumLimitKeys = []keyDef{
	{name: "commitLogCount", scope: asProperty, value: func(c *Config) value { return intAtLeast(&c.Quorum.CommitLogCount, math.MinInt32) }},
	{name: "snapshotSizeFactor", scope: asProperty, value: func(c *Config) value { return anyFloat{&c.Quorum.SnapshotSizeFactor} }},
	{name: "localSessionsEnabled", value: func(c *Config) value { return boolValue{&c.Quorum.LocalSessions} }},
	{name: "localSessionsUpgradingEnabled", value: func(c *Config) value { return boolValue{&c.Quorum.LocalSessionsUpgrading} }},
	{name: "leaderServes", scope: asProperty, value: func(c *Config) value { return yesNoValue{&c.Quorum.LeaderServes, true, "the leader serves clients"} }},
	{name: "cnxTimeout", scope: asProperty, value: func(c *Config) value { return millis(&c.Quorum.ConnTimeout, 1) }},
	{name: "quorumCnxnTimeoutMs", scope: asProperty, value: func(c *Config) value { return millis(&c.Quorum.HandshakeTimeout, math.MinInt32) }},
	{name: "electionPortBindRetry", scope: asProperty, value: func(c *Config) value { return intAtLeast(&c.Quorum.BindRetries, math.MinInt32) }},
	{name: "fastleader.minNotificationInterval", scope: asProperty, value: func(c *Config) value { return millis(&c.Quorum.MinNotification, 1) }},
	{name: "fastleader.maxNotificationInterval", scope: asProperty, value: func(c *Config) value { return millis(&c.Quorum.MaxNotification, 1) }},
	{name: "leader.maxTimeToWaitForEpoch", scope: asProperty, value: func(c *Config) value { return millis(&c.Quorum.MaxTimeToWaitForEpoch, -1) }},
	{name: "leader.maxConcurrentSnapSyncs", scope: asProperty, value: func(c *Config) value { return intAtLeast(&c.Quorum.MaxConcurrentSnapSyncs, 1) }},
	{name: "leader.maxConcurrentDiffSyncs", scope: asProperty, value: func(c *Config) value { return intAtLeast(&c.Quorum.MaxConcurrentDiffSyncs, 1) }},
	{name: "leaderConnectDelayDuringRetryMs", scope: asProperty, value: func(c *Config) value { return millis(&c.Quorum.LeaderConnectDelay, 0) }},
	{name: "observer.reconnectDelayMs", scope: asProperty, value: func(c *Config) value { return millis(&c.Quorum.ObserverReconnectDelay, math.MinInt32) }},
	{name: "observer.election.DelayMs", scope: asProperty, value: func(c *Config) value { return millis(&c.Quorum.ObserverElectionDelay, math.MinInt32) }},
	{name: "observerMaster.sizeLimit", scope: asProperty, value: func(c *Config) value { return intAtLeast(&c.Quorum.ObserverMasterCache, 1) }},
	{name: "tcpKeepAlive", scope: asProperty, value: func(c *Config) value { return propertyBool{&c.Quorum.KeepAlive} }},
	{name: "leader.nodelay", scope: plainProperty, value: func(c *Config) value { return propertyBool{&c.Quorum.LeaderNoDelay} }},
	{name: "follower.nodelay", scope: plainProperty, value: func(c *Config) value { return propertyBool{&c.Quorum.FollowerNoDelay} }},
	{name: "forceSnapshotSync", scope: asProperty, value: func(c *Config) value { return propertyBool{&c.Quorum.ForceSnapshotSync} }},
	{name: "zebu.earlyCommit", scope: zebuKey, value: func(c *Config) value { return enumValue{&c.Quorum.EarlyCommit, []string{"auto", "true", "false"}, nil} }},
	{name: "zebu.electionTimeout", scope: zebuKey, value: func(c *Config) value { return millis(&c.Quorum.ElectionTimeout, 0) }},
	{name: "zebu.fastFailover", scope: zebuKey, value: func(c *Config) value { return boolValue{&c.Quorum.FastFailover} }},
	{name: "zebu.leaderPriority", scope: zebuKey, value: func(c *Config) value { return intValue[int]{&c.Quorum.LeaderPriority, 0, 1000, 1} }},
}

func join(lists ...[]keyDef) []keyDef {
	var all []keyDef
	for _, l := range lists {
		all = append(all, l...)
	}
	return all
}
