package conf

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestZooKeeperTakes contains values that ZooKeeper 3.9.5 accepts, and their meaning.
func TestZooKeeperTakes(t *testing.T) {
	for line, means := range map[string]func(c *Config) bool{
		"maxClientCnxns=-1":                              func(c *Config) bool { return c.Limits.MaxClientCnxns <= 0 },
		"maxCnxns=-1":                                    func(c *Config) bool { return c.Limits.MaxCnxns <= 0 },
		"autopurge.purgeInterval=-1":                     func(c *Config) bool { return c.Snapshot.PurgeInterval <= 0 },
		"autopurge.snapRetainCount=-1":                   func(c *Config) bool { return c.Snapshot.Retain == 3 },
		"snapCount=-1":                                   func(c *Config) bool { return c.Snapshot.Count == 2 },
		"snapSizeLimitInKb=-5":                           func(c *Config) bool { return c.Snapshot.LogLimit <= 0 },
		"txnLogSizeLimitInKb=-5":                         func(c *Config) bool { return c.Log.SizeLimit <= 0 },
		"preAllocSize=-1":                                func(c *Config) bool { return c.Log.PreAlloc <= 0 },
		"commitLogCount=-1":                              func(c *Config) bool { return c.Quorum.CommitLogCount == 500 },
		"DigestAuthenticationProvider.digestAlg=sha-256": func(c *Config) bool { return c.Auth.DigestAlg == "SHA-256" },
		"DigestAuthenticationProvider.digestAlg=Sha1":    func(c *Config) bool { return c.Auth.DigestAlg == "SHA1" },
		"DigestAuthenticationProvider.digestAlg=SHA":     func(c *Config) bool { return c.Auth.DigestAlg == "SHA1" },
		"snapshot.compression.method=GZ":                 func(c *Config) bool { return c.Snapshot.Compression == "gz" },
		"snapshot.compression.method=Snappy":             func(c *Config) bool { return c.Snapshot.Compression == "snappy" },
		"snapshot.compression.method=none":               func(c *Config) bool { return c.Snapshot.Compression == "" },
		"globalOutstandingLimit=-1":                      func(c *Config) bool { return c.Limits.Outstanding <= 0 },
		"request_throttle_max_requests=-1":               func(c *Config) bool { return c.Throttle.MaxRequests <= 0 },
		"throttled_op_wait_time=-1":                      func(c *Config) bool { return c.Throttle.OpWaitTime <= 0 },
		"connection_throttle_tokens=-1":                  func(c *Config) bool { return c.Throttle.ConnTokens <= 0 },
		"connection_throttle_global_session_weight=0":    func(c *Config) bool { return c.Throttle.ConnGlobalWeight == 3 },
		"connection_throttle_renew_session_weight=0":     func(c *Config) bool { return c.Throttle.ConnRenewWeight == 2 },
		"connection_throttle_local_session_weight=0":     func(c *Config) bool { return c.Throttle.ConnLocalWeight == 1 },
		"largeRequestThreshold=0":                        func(c *Config) bool { return c.Limits.LargeRequestThreshold == -1 },
		"largeRequestThreshold=-7":                       func(c *Config) bool { return c.Limits.LargeRequestThreshold == -1 },
		"largeRequestMaxBytes=0":                         func(c *Config) bool { return c.Limits.LargeRequestMaxBytes == 100<<20 },
		"connectToLearnerMasterLimit=-1":                 func(c *Config) bool { return c.Quorum.ConnectToLearnerMaster <= 0 },
		"electionPortBindRetry=-1":                       func(c *Config) bool { return c.Quorum.BindRetries == 3 },
		"quorumCnxnTimeoutMs=0":                          func(c *Config) bool { return c.Quorum.HandshakeTimeout < 0 },
		"quorumCnxnTimeoutMs=-5":                         func(c *Config) bool { return c.Quorum.HandshakeTimeout < 0 },
		"observer.reconnectDelayMs=-1":                   func(c *Config) bool { return c.Quorum.ObserverReconnectDelay <= 0 },
		"observer.election.DelayMs=-1":                   func(c *Config) bool { return c.Quorum.ObserverElectionDelay <= 0 },
		"admin.idleTimeout=-1":                           func(c *Config) bool { return c.Admin.IdleTimeout <= 0 },
		"admin.rateLimiterIntervalInMS=-1":               func(c *Config) bool { return c.Admin.RateInterval == 0 },
		"clientPortListenBacklog=0":                      func(c *Config) bool { return c.Client.Backlog <= 0 },
		"clientPortListenBacklog=-5":                     func(c *Config) bool { return c.Client.Backlog <= 0 },
		"fsync.warningthresholdms=-1":                    func(c *Config) bool { return c.Log.FsyncWarn <= 0 },
		"electionAlg=03":                                 func(*Config) bool { return true },
		"tickTime=+2000":                                 func(c *Config) bool { return c.TickTime == 2000 },
		"forceSync=true":                                 func(c *Config) bool { return c.Log.ForceSync },
		"forceSync=YES":                                  func(c *Config) bool { return c.Log.ForceSync },
		"skipACL=false":                                  func(c *Config) bool { return !c.Tree.SkipACL },
		"skipACL=No":                                     func(c *Config) bool { return !c.Tree.SkipACL },
		"leaderServes=true":                              func(c *Config) bool { return c.Quorum.LeaderServes },
		"audit.enable=no":                                func(c *Config) bool { return !c.Audit },
		"extendedTypesEnabled=0":                         func(c *Config) bool { return !c.Tree.ExtendedTypes },
		"clientPortAddress=":                             func(c *Config) bool { return c.Client.Addr.String() == "127.0.0.1:2181" },
		"metricsProvider.httpHost=":                      func(c *Config) bool { return c.Metrics.Addr.Host == "127.0.0.1" },
	} {
		t.Run(line, func(t *testing.T) {
			c, err := loadText(t, base+line+"\n", Options{})
			require.NoError(t, err)
			assert.True(t, means(c), "the line does not have its meaning in %+v", c)
		})
	}
}

// Only the exact words skipACL=yes, forceSync=no and leaderServes=no select the unsafe meaning.
func TestYesAndNoMeanWhatTheyDoInZooKeeper(t *testing.T) {
	for _, tt := range []struct{ line, want, warning string }{
		{"skipACL=yes", "yes", ""},
		{"skipACL=no", "no", ""},
		{"skipACL=false", "no", ""},
		{"skipACL=true", "no", `"true" means no, as in ZooKeeper, so ACLs are checked`},
		{"skipACL=YES", "no", "means no"},
		{"skipACL=1", "no", "means no"},
		{"skipACL=yes\u00a0", "no", "means no"},
		{"skipACL=", "no", "means no"},
		{"forceSync=no", "no", ""},
		{"forceSync=yes", "yes", ""},
		{"forceSync=on", "yes", ""},
		{"forceSync=false", "yes", `"false" means yes, as in ZooKeeper, so writes are fsynced`},
		{"forceSync=No", "yes", "means yes"},
		{"forceSync=no # fast", "yes", "fsynced; a comment must be on its own line"},
		{"leaderServes=no", "no", ""},
		{"leaderServes=false", "yes", "means yes, as in ZooKeeper, so the leader serves clients"},
		{"leaderServes=never", "yes", "means yes"},
	} {
		key, _, _ := strings.Cut(tt.line, "=")
		for _, c := range []*Config{
			mustLoad(t, base+tt.line+"\n", Options{}),
			mustLoad(t, base, Options{Define: []string{"zookeeper." + tt.line}}),
		} {
			assert.Equal(t, tt.want, find(key).value(c).String(), tt.line)
			if tt.warning == "" {
				assert.Empty(t, c.Warnings(), tt.line)
			} else if assert.Len(t, c.Warnings(), 1, tt.line) {
				assert.Equal(t, key, c.Warnings()[0].Key, tt.line)
				assert.Contains(t, c.Warnings()[0].Message, tt.warning, tt.line)
			}
		}
	}
}

// TestPurgeInterval checks a number of hours and the units of ZooKeeper 3.10.
func TestPurgeInterval(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0":     0,
		"24":    24 * time.Hour,
		"-3":    -3 * time.Hour,
		"30m":   30 * time.Minute,
		"90s":   90 * time.Second,
		"500ms": 500 * time.Millisecond,
		"500MS": 500 * time.Millisecond,
		"2h":    2 * time.Hour,
		"1D":    24 * time.Hour,
		"7d":    168 * time.Hour,
	} {
		got := mustLoad(t, base+"autopurge.purgeInterval="+text+"\n", Options{}).Snapshot.PurgeInterval
		assert.Equal(t, want, got, text)
	}
	for _, text := range []string{"", "m", "1.5h", "30 m", "1w", "1h30m", "9223372036854775807"} {
		_, err := loadText(t, base+"autopurge.purgeInterval="+text+"\n", Options{})
		assert.Error(t, err, "%q was accepted", text)
	}
}
