package doctor

import (
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"zebu/internal/monitor/status"
)

// Values above these limits are findings. docs/reference/checks.md lists them.
const (
	maxLag          = 10_000 // transactions
	maxOutstanding  = 500    // requests
	maxAverageFsync = 50     // milliseconds
	maxFsync        = 1000   // milliseconds
	maxDirSize      = 20 << 30
	maxUsage        = 0.75 // share of a limit

	maxWatchers       = 1000
	recentElection    = 24 * time.Hour
	expiryWarningDays = 14
)

var (
	lagging = rule{Warning, "lag",
		"Its clients read stale data. Check this server's disk, CPU and network."}
	highLoad = rule{Warning, "load",
		"Find the busiest clients with 'zebu top'. If writes are slow, check the fsync " +
			"times first."}
	elections = rule{Note, "elections",
		"If you did not restart a server at that time, look for slow fsyncs, pauses and network " +
			"errors in 'zebu events' or the logs."}
	expiredSessions = rule{Note, "sessions",
		"Their ephemeral nodes and locks were deleted. Look for clients that crash, " +
			"pause for longer than their timeout, or do not close their sessions."}
	digestMismatch = rule{Problem, "data",
		"Compare the servers with 'zebu cli diff'. 'zebu rejoin' on a stopped server resyncs it " +
			"from the leader, and retains its old files."}
	fewZxidsLeft = rule{Warning, "limits",
		"Running out of zxids forces a leader election. Restart the leader at a convenient time."}
	slowFsync = rule{Warning, "disk",
		"Every write waits for an fsync. Put dataLogDir on a fast, dedicated disk."}
	largeDirectory = rule{Warning, "disk",
		"Check the free space, and set autopurge.purgeInterval=1 to " +
			"delete old snapshots and logs."}
	manyFiles = rule{Warning, "limits",
		"Raise the limit (LimitNOFILE, ulimit -n), or find the client " +
			"that leaks connections."}
	manyConnections = rule{Warning, "limits",
		"Share sessions between the applications at this address, or raise maxClientCnxns."}
	etcdQuota = rule{Warning, "limits",
		"Compact the history, delete keys, or raise etcd.quotaBytes. " +
			"Writes fail at the quota."}
	certificateExpiry = rule{Warning, "certificates",
		"Replace the certificate file. No restart is required."}
	manyWatchers = rule{Warning, "watches",
		"All these clients read simultaneously after a change (herd effect). In locks and " +
			"elections, let each client watch only its predecessor node."}
)

func (all *findings) checkReplication(s *Server) {
	if s.Lag > maxLag {
		all.add(lagging, "%s is %d transactions behind the leader", s.Addr, s.Lag)
	}
	if s.Outstanding > maxOutstanding {
		all.add(highLoad, "%s has %d outstanding requests", s.Addr, s.Outstanding)
	}
	if s.metric("digest_mismatches_count") > 0 {
		all.add(digestMismatch, "%s detected that its data differs from the leader's", s.Addr)
	}
	if n := s.metric("stale_sessions_expired"); n > 0 {
		all.add(expiredSessions, "expired sessions on %s: %d", s.Addr, n)
	}
	if s.Mode != status.Leader {
		return
	}
	// Every server has one election when it starts.
	led := time.Duration(s.metric("leader_uptime")) * time.Millisecond
	if n := s.metric("looking_count"); n > 1 && led < recentElection {
		all.add(elections, "%s became the leader %v ago, and has taken part in %d elections",
			s.Addr, led.Round(time.Second), n)
	}
	if used := int64(s.Zxid.Counter()); nearLimit(used, math.MaxUint32) {
		all.add(fewZxidsLeft, "%s has used %d%% of its epoch's zxids", s.Addr,
			used*100/math.MaxUint32)
	}
}

func (all *findings) checkDisk(s *Server) {
	sum, count := s.metric("sum_fsynctime", "fsynctime_sum"),
		s.metric("cnt_fsynctime", "fsynctime_count")
	if count > 0 && sum/count > maxAverageFsync {
		all.add(slowFsync, "an fsync on %s takes %d ms on average", s.Addr, sum/count)
	}
	if longest := s.metric("max_fsynctime"); longest > maxFsync {
		all.add(slowFsync, "the longest fsync on %s took %d ms", s.Addr, longest)
	}
	size, _ := s.settings.Int("dataDirSize")
	if logs, _ := s.settings.Int("dataLogSize"); s.settings["dataDir"] != s.settings["dataLogDir"] {
		size += logs
	}
	// Large files are normal for a large state.
	state := s.metric("approximate_data_size") + s.metric("etcd_mvcc_db_total_size_in_bytes")
	if size > max(maxDirSize, 20*state) {
		all.add(largeDirectory, "the snapshots and logs of %s take %d GiB", s.Addr, size>>30)
	}
}

// nearLimit reports whether used is more than maxUsage of limit. A limit of 0 means none.
func nearLimit(used, limit int64) bool {
	return limit > 0 && float64(used) > maxUsage*float64(limit)
}

func (all *findings) checkLimits(s *Server) {
	used, limit := s.metric("open_file_descriptor_count"), s.metric("max_file_descriptor_count")
	if nearLimit(used, limit) {
		all.add(manyFiles, "%s has %d of %d files open", s.Addr, used, limit)
	}
	used = s.metric("etcd_mvcc_db_total_size_in_use_in_bytes")
	limit = s.metric("etcd_server_quota_backend_bytes")
	if nearLimit(used, limit) {
		all.add(etcdQuota, "the etcd keys of %s take %d%% of their quota", s.Addr, used*100/limit)
	}
	limit, _ = s.settings.Int("maxClientCnxns")
	for _, ip := range slices.Sorted(maps.Keys(s.connections)) {
		if n := s.connections[ip]; nearLimit(int64(n), limit) {
			all.add(manyConnections, "%s uses %d of %d connections to %s", ip, n, limit, s.Addr)
		}
	}
}

// repeats reports whether a warning of 'zebu status' is about what checkCertificates examines.
func (s *Server) repeats(warning string) bool {
	_, isExamined := s.metrics.Int("tls_expires_in_days")
	return isExamined && strings.HasPrefix(warning, s.Addr+": a certificate ")
}

func (all *findings) checkCertificates(s *Server) {
	days, ok := s.metrics.Int("tls_expires_in_days")
	switch {
	case !ok:
	case days < 0:
		all.add(certificateExpiry, "a certificate of %s has expired", s.Addr)
	case s.metric("tls_overdue_certificates") == 0:
	case days == 0:
		all.add(certificateExpiry, "a certificate of %s expires within 24 hours", s.Addr)
	case days < expiryWarningDays:
		all.add(certificateExpiry, "a certificate of %s expires within %d days", s.Addr, days+1)
	}
}

func (all *findings) checkWatches(s *Server) {
	for _, path := range slices.Sorted(maps.Keys(s.watchers)) {
		if n := len(s.watchers[path]); n >= maxWatchers {
			all.add(manyWatchers, "%d sessions on %s watch %s", n, s.Addr, path)
		}
	}
	var most int64
	for _, event := range []string{"created", "changed", "deleted", "children"} {
		most = max(most, s.metric("max_node_"+event+"_watch_count"))
	}
	if most >= maxWatchers {
		all.add(manyWatchers, "one change triggered %d watches on %s", most, s.Addr)
	}
}
