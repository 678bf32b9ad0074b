package conf

// Reasons that apply to several keys.
const (
	alwaysReloads = "has no effect: zebu always uses the current certificate files"
	noReverse     = "has no effect: zebu never does reverse DNS lookups"
	checksNames   = "has no effect: only ssl.quorum.hostnameVerification decides whether zebu " +
		"checks the names in the certificates of members"
	noTimers    = "has no effect: zebu forms batches without timers"
	noCache     = "has no effect: zebu shares large responses automatically"
	noPipeline  = "has no effect: it configures ZooKeeper's internal threads, queues and buffers"
	noWatchPool = "has no effect: it configures a watch manager of ZooKeeper"
	noStalls    = "has no effect: requests wait without polling, and those of closed " +
		"connections are dropped"
	noLatencyCheck = "not supported: to refuse requests that have waited too long, use " +
		"throttled_op_wait_time"
	noFlowControl  = "has no effect: zebu never reads from a throttled connection"
	noTicket       = "has no effect: zebu gets and renews tickets itself, if it needs any"
	noTracker      = "has no effect: it configures a debugging feature of ZooKeeper's leader"
	noPathStats    = "has no effect: zebu top always shows the busiest paths"
	alwaysAsync    = "has no effect: zebu always sends and closes asynchronously"
	alwaysConfirms = "has no effect: a read after sync is always linearizable"
	alwaysKeeps    = "has no effect: an observer always keeps its log and snapshots"
	allAddresses   = "has no effect: zebu tries all addresses of a server in parallel and uses " +
		"the first that responds"
	fixedMultiRead = "has no effect: zebu limits a multi-read only by its response, to 64 MiB"
	forJVM         = "has no effect: it concerns the Java virtual machine"
	neverRead      = "ZooKeeper's guide names this key, but ZooKeeper does not read it; use "
)

// ignored contains the keys that have no effect, each with the reason.
var ignored = []keyDef{
	{
		name:   "serverCnxnFactory",
		scope:  asProperty,
		silent: true,
		note:   "has no effect: zebu has only one connection implementation",
	},
	{
		name:  "jute.maxbuffer.extrasize",
		scope: asProperty,
		note:  "has no effect: zebu can always read the transactions that it has accepted",
	},
	{name: "multiRead.maxOps", scope: asProperty, note: fixedMultiRead},
	{name: "multiRead.maxResponseBytes", scope: asProperty, note: fixedMultiRead},
	{name: "request_throttle_stall_time", scope: asProperty, note: noStalls},
	{name: "request_throttle_drop_stale", scope: asProperty, note: noStalls},
	{name: "request_stale_connection_check", scope: asProperty, note: noStalls},
	{name: "request_stale_latency_check", scope: asProperty, note: noLatencyCheck},
	{name: "zebu.sync.quorum", scope: zebuKey, note: alwaysConfirms, same: "true"},
	{name: "syncEnabled", note: alwaysKeeps, same: "true"},
	{name: "observer.syncEnabled", scope: asProperty, note: alwaysKeeps, same: "true"},
	{name: "multiAddress.reachabilityCheckEnabled", scope: inBoth, note: allAddresses, same: "true"},
	{name: "multiAddress.reachabilityCheckTimeoutMs", scope: inBoth, note: allAddresses},
	{
		name:  "enableEagerACLCheck",
		scope: asProperty,
		note: "has no effect: only the leader checks the ACLs of writes; clients get the same " +
			"responses",
		same: "false",
	},
	{name: "quorum.cnxn.threads.size", note: noPipeline},
	{
		name:  "maxBatchSize",
		scope: asProperty,
		note:  "has no effect: zebu limits the bytes of a batch, not the number of requests",
	},
	{name: "flushDelay", scope: asProperty, note: noTimers},
	{name: "maxWriteQueuePollTime", scope: asProperty, note: noTimers},
	{
		name:  "IPAuthenticationProvider.usexforwardedfor",
		scope: asProperty,
		note: "not supported: zebu uses the address of the connection, because clients can forge " +
			"the header",
	},
	{name: "maxResponseCacheSize", scope: asProperty, note: noCache},
	{name: "maxGetChildrenResponseCacheSize", scope: asProperty, note: noCache},
	{name: "commitProcessor.numWorkerThreads", scope: asProperty, note: noPipeline},
	{name: "commitProcessor.shutdownTimeout", scope: asProperty, note: noPipeline},
	{name: "commitProcessor.maxReadBatchSize", scope: asProperty, note: noPipeline},
	{name: "commitProcessor.maxCommitBatchSize", scope: asProperty, note: noPipeline},
	{name: "nio.numSelectorThreads", scope: asProperty, note: noPipeline},
	{name: "nio.numWorkerThreads", scope: asProperty, note: noPipeline},
	{name: "nio.directBufferBytes", scope: asProperty, note: noPipeline},
	{name: "nio.shutdownTimeout", scope: asProperty, note: noPipeline},
	{name: "request_throttler.shutdownTimeout", scope: asProperty, note: noPipeline},
	{name: "intBufferStartingSizeBytes", scope: asProperty, note: noPipeline},
	{name: "forward_learner_requests_to_commit_processor_disabled", scope: asProperty, note: noPipeline},
	{name: "follower.skipLearnerRequestToNextProcessor", scope: asProperty, note: noPipeline},
	{name: "netty.advancedFlowControl.enabled", scope: asProperty, note: noFlowControl},
	{name: "watchManagerName", scope: asProperty, note: noWatchPool},
	{name: "watcherCleanThreadsNum", scope: asProperty, note: noWatchPool},
	{name: "watcherCleanThreshold", scope: asProperty, note: noWatchPool},
	{name: "watcherCleanIntervalInSeconds", scope: asProperty, note: noWatchPool},
	{name: "maxInProcessingDeadWatchers", scope: asProperty, note: noWatchPool},
	{name: "bitHashCacheSize", scope: asProperty, note: noWatchPool},
	{name: "messageTracker.BufferSize", scope: asProperty, note: noTracker},
	{name: "messageTracker.Enabled", scope: asProperty, note: noTracker},
	{name: "leader.ackLoggingFrequency", scope: asProperty, note: noTracker},
	{name: "pathStats.", scope: asProperty, note: noPathStats},
	{name: "learner.closeSocketAsync", scope: asProperty, alias: "learner.closeSocketAsync", note: alwaysAsync},
	{name: "leader.closeSocketAsync", scope: asProperty, alias: "leader.closeSocketAsync", note: alwaysAsync},
	{name: "learner.asyncSending", scope: asProperty, alias: "learner.asyncSending", note: alwaysAsync},
	{
		name:  "audit.impl.class",
		scope: asProperty,
		note: "not supported: zebu cannot load Java classes; it writes audit lines to its own " +
			"log or to zebu.audit.file",
	},
	{
		name:  "admin.httpVersion",
		scope: asProperty,
		note:  "has no effect: the AdminServer supports HTTP/1.0 and HTTP/1.1",
	},
	{name: "metricsProvider.", note: "has no effect: it belongs to ZooKeeper's metrics providers"},
	{name: "jvm.pause.monitor", note: forJVM},
	{name: "jvm.pause.", note: forJVM},
	{name: "sslQuorumReloadCertFiles", note: alwaysReloads, same: "true"},
	{name: "client.certReload", scope: asProperty, note: alwaysReloads, same: "true"},
	{name: "client.secure", scope: asProperty, silent: true, note: "is a client's property"},
	{name: "clientCnxnSocket", scope: asProperty, silent: true, note: "is a client's property"},
	{name: "ssl.allowReverseDnsLookup", scope: asProperty, note: noReverse, same: "false"},
	{name: "ssl.quorum.allowReverseDnsLookup", scope: asProperty, note: noReverse, same: "false"},
	{name: "fips-mode", scope: asProperty, note: checksNames, same: "false"},
	{name: "zebu.ssl.quorum.strictNames", scope: zebuKey, note: checksNames, same: "true"},
	{name: "ssl.sslProvider", scope: asProperty, note: "has no effect: zebu always uses Go's TLS"},
	{name: "ssl.x509.", scope: asProperty, note: "not supported: the identity of a client is the subject of its certificate, as in ZooKeeper's releases"},
	{name: "ssl.", scope: asProperty, note: "not supported: no TLS setting of this name has an effect"},
	{
		name:  "kerberos.canonicalizeHostNames",
		scope: asProperty,
		same:  "false",
		note: "not supported: zebu never does reverse DNS lookups; use the principals' host " +
			"names in the server lines",
	},
	{name: "kerberos.minReLoginTimeMs", scope: asProperty, note: noTicket},
	{name: "kerberos.shutdownTimeoutMs", scope: asProperty, note: noTicket},
	{name: "kinit", scope: asProperty, note: noTicket},
	{name: "server.principal", scope: asProperty, silent: true, note: "is a client's property"},
	{name: "server.realm", scope: asProperty, silent: true, note: "is a client's property"},
	{name: "sasl.", scope: asProperty, silent: true, note: "is a client's property"},
	{name: "jgss.native", scope: asProperty, note: noTicket},
	{name: "jmx.", scope: asProperty, silent: true, note: forJVM},
	{name: "log.", scope: asProperty, silent: true, note: "belongs to ZooKeeper's logger; see --log-level and --log-format"},
	{name: "root.logger", scope: asProperty, silent: true, note: forJVM},
	{name: "console.threshold", scope: asProperty, silent: true, note: forJVM},
	{name: "tracelog.", scope: asProperty, silent: true, note: forJVM},
	{name: "auditlog.", scope: asProperty, silent: true, note: forJVM},
	{name: "audit.logger", scope: asProperty, silent: true, note: forJVM},
	{name: "disableAutoWatchReset", scope: asProperty, silent: true, note: "is a client's property"},
	{name: "request.timeout", scope: asProperty, silent: true, note: "is a client's property"},
	{name: "test.allowDiscontinuousProposals", scope: asProperty, note: "not supported: it disables a check in ZooKeeper's own tests"},
	{name: "testingonly.initialZxid", scope: asProperty, note: "not supported: only for tests"},

	{name: "requestThrottleLimit", scope: asProperty, note: neverRead + "request_throttle_max_requests"},
	{name: "requestThrottleStallTime", scope: asProperty, note: noStalls},
	{name: "requestThrottleDropStale", scope: asProperty, note: noStalls},
	{name: "requestStaleLatencyCheck", scope: asProperty, note: noLatencyCheck},
	{name: "requestStaleConnectionCheck", scope: asProperty, note: noStalls},
	{name: "throttledOpWaitTime", scope: asProperty, note: neverRead + "throttled_op_wait_time"},
	{name: "connectionMaxTokens", scope: asProperty, note: neverRead + "connection_throttle_tokens"},
	{name: "connectionTokenFillTime", scope: asProperty, note: neverRead + "connection_throttle_fill_time"},
	{name: "connectionTokenFillCount", scope: asProperty, note: neverRead + "connection_throttle_fill_count"},
	{name: "connectionFreezeTime", scope: asProperty, note: neverRead + "connection_throttle_freeze_time"},
	{name: "connectionDropIncrease", scope: asProperty, note: neverRead + "connection_throttle_drop_increase"},
	{name: "connectionDropDecrease", scope: asProperty, note: neverRead + "connection_throttle_drop_decrease"},
	{name: "connectionDecreaseRatio", scope: asProperty, note: neverRead + "connection_throttle_decrease_ratio"},
	{name: "maxConcurrentSnapSyncs", scope: asProperty, note: neverRead + "leader.maxConcurrentSnapSyncs"},
	{name: "maxConcurrentDiffSyncs", scope: asProperty, note: neverRead + "leader.maxConcurrentDiffSyncs"},
	{name: "maxTimeToWaitForEpoch", scope: asProperty, note: neverRead + "leader.maxTimeToWaitForEpoch"},
	{name: "advancedFlowControlEnabled", scope: asProperty, note: noFlowControl},
}
