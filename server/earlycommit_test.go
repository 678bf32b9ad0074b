package server

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"zebu/proto"
	"zebu/storage/backup"
	"zebu/test/harness/memnet"
	"zebu/test/harness/must"
	"zebu/test/harness/zktest"
)

// observeLogs returns an option that copies the lines of a logger at the default level.
func observeLogs() (zap.Option, *observer.ObservedLogs) {
	core, logs := observer.New(zap.InfoLevel)
	tee := func(c zapcore.Core) zapcore.Core { return zapcore.NewTee(c, core) }
	return zap.WrapCore(tee), logs
}

// countEarlyCommits sends n writes to a follower, one at a time, and returns how many of them it
// commits early. A COMMIT takes one round trip longer than a PRECOMMIT.
func countEarlyCommits(t *testing.T, a *hangingServer, n int) int64 {
	c := newClient(t, a.Server)
	memnet.Sleep(10 * memnet.Latency)
	before := a.env.Metrics.EarlyCommits.Count()
	for i := range n {
		c.Must(int32(1+i), proto.OpCreate, zktest.Create("/n", proto.PersistentSequential))
	}
	memnet.Sleep(10 * memnet.Latency)
	return a.env.Metrics.EarlyCommits.Count() - before
}

func TestEarlyCommitIsUsedAsTheLeaderLogs(t *testing.T) {
	const threshold, far = 300 * time.Microsecond, 2 * memnet.Latency
	for _, tt := range []struct {
		setting   string // empty for the default
		roundTrip time.Duration
		voters    int
		hasMaster bool
		want      string
		reason    string
	}{
		{"", far, 3, false, "on", "exceeds 0.3 ms"},
		{"auto", threshold + time.Microsecond, 3, false, "on", "exceeds 0.3 ms"},
		{"auto", threshold, 3, false, "off", "proxy"},
		{"", 0, 3, false, "off", "unknown"},
		{"TRUE", nearRoundTrip, 3, false, "on", "zebu.earlyCommit is true"},
		{"true", 0, 3, false, "on", "zebu.earlyCommit is true"},
		{"false", far, 3, false, "off", "zebu.earlyCommit is false"},
		{"true", far, 3, true, "off", "observerMasterPort"},
		{"true", far, 4, false, "off", "not a quorum"},
	} {
		memnet.Run(t, fmt.Sprint(tt), func(t *testing.T) {
			line := ""
			if tt.setting != "" {
				line = "zebu.earlyCommit=" + tt.setting
			}
			configs := hangingConfigs(t, tt.voters, line)
			if tt.roundTrip != far {
				reportRoundTrip(t, configs, tt.roundTrip)
			}
			for _, cfg := range configs {
				if tt.hasMaster {
					cfg.Quorum.ObserverMasterPort = memnet.Ports(t, 1)
				}
			}
			option, logs := observeLogs()
			leader, followers := startHangingMembers(t, configs, option)

			want := map[string]int64{"on": 2, "off": 0}[tt.want]
			assert.Equal(t, want, countEarlyCommits(t, followers[0], 2), "early commits")
			assert.Zero(t, leader.env.Metrics.EarlyCommits.Count(), "early commits of the leader")

			lines := logs.FilterMessageSnippet("early commit")
			assert.Equal(t, len(followers), lines.Len(), "log lines")
			for _, f := range followers {
				own := lines.FilterField(zap.Int64("server", int64(f.id()))).All()
				require.Len(t, own, 1, "log lines about server %d", f.id())
				assert.Equal(t, "early commit is "+tt.want, own[0].Message)
				assert.Contains(t, own[0].ContextMap()["reason"], tt.reason)
				assert.Equal(t, tt.roundTrip.String(), own[0].ContextMap()["roundTrip"])
			}
		})
	}
}

// Whichever member has false, there is no early commit on its links.
func TestEarlyCommitNeedsBothEndsOfALink(t *testing.T) {
	for _, off := range []int{0, 2} {
		memnet.Run(t, fmt.Sprint("server ", off+1), func(t *testing.T) {
			configs := hangingConfigs(t, 3, "zebu.earlyCommit=true")
			configs[off].Quorum.EarlyCommit = "false"
			leader, followers := startHangingMembers(t, configs)
			require.EqualValues(t, 3, leader.id(), "the leader")
			assert.Zero(t, countEarlyCommits(t, followers[0], 1), "early commits of server 1")
		})
	}
}

// isLeftBehind reports whether other lacks a write at the moment when writer acknowledges it.
func isLeftBehind(t *testing.T, writer, other *hangingServer) bool {
	c := newClient(t, writer.Server)
	memnet.Sleep(10 * memnet.Latency)
	zxid := func(s *hangingServer) proto.Zxid { return s.Server.Server().Zxid }
	before := zxid(writer)
	c.Send(zktest.Request(1, proto.OpCreate, zktest.Create("/n", proto.PersistentSequential)))
	for range 10 {
		memnet.Sleep(memnet.Latency)
		if zxid(writer) != before {
			break
		}
	}
	require.NotEqual(t, before, zxid(writer), "the write is applied")
	return zxid(other) < zxid(writer)
}

func TestDefaultLeavesNoObserverBehind(t *testing.T) {
	for setting, isEarly := range map[string]bool{"auto": false, "true": true} {
		memnet.Run(t, setting, func(t *testing.T) {
			configs := editedConfigs(t, 4, func(text string) string {
				at := strings.LastIndex(text, ";")
				return text[:at] + ":observer" + text[at:] + "zebu.earlyCommit=" + setting
			})
			_, learners := startHangingMembers(t, configs)
			follower, observer := learners[0], learners[2]
			assert.Equal(t, isEarly, isLeftBehind(t, follower, observer), "the observer is behind")
			require.NoError(t, observer.stop())
			assert.Equal(t, isEarly, countEarlyCommits(t, follower, 1) == 1,
				"early commit while the observer is down")
		})
	}
}

// lastModeLine returns the number of log lines about a follower's early commit, and the last one.
func lastModeLine(logs *observer.ObservedLogs, follower *hangingServer) string {
	lines := logs.FilterMessageSnippet("early commit").
		FilterField(zap.Int64("server", int64(follower.id()))).All()
	last := lines[len(lines)-1]
	return fmt.Sprint(len(lines), " ", last.Message, ": ", last.ContextMap()["reason"])
}

func TestEarlyCommitFollowsReconfigurations(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		option, logs := observeLogs()
		configs := hangingConfigs(t, 3, "reconfigEnabled=true", "skipACL=yes")
		leader, followers := startHangingMembers(t, configs, option)
		port := memnet.Ports(t, 3)
		line := func(role string) string {
			return fmt.Sprintf("server.4=127.0.0.1:%d:%d:%s;127.0.0.1:%d", port, port+1, role, port+2)
		}
		for i, step := range []struct {
			joining, leaving, logged string
			earlyCommits             int64
		}{
			{line("observer"), "", "early commit is off: server 4 does not vote", 0},
			{"", "4", "early commit is on", 1},
			{line("participant"), "", "early commit is off: the follower and the leader alone", 0},
			{"", "4", "early commit is on", 1},
		} {
			must.Get(leader.Reconfigure(t.Context(), step.joining, step.leaving))(t)
			assert.Equal(t, step.earlyCommits, countEarlyCommits(t, followers[0], 1), "%+v", step)
			assert.Contains(t, lastModeLine(logs, followers[0]), fmt.Sprint(i+2, " ", step.logged))
		}
	})
}

// A follower with "false" announces what ZooKeeper does: no early commit.
func TestEarlyCommitBeginsAfterAMigration(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		configs := hangingConfigs(t, 3)
		option, logs := observeLogs()
		_, followers := startHangingMembers(t, configs, option)
		follower, other := followers[0], followers[1]
		restartOther := func(setting string) {
			cfg := *configs[other.id()-1]
			cfg.Quorum.EarlyCommit = setting
			require.NoError(t, other.stop())
			other = startHanging(t, &cfg)
			awaitHealthy(t, other.Server)
		}

		restartOther("false")
		assert.False(t, isLeftBehind(t, follower, other), "the old follower is behind")
		assert.Zero(t, countEarlyCommits(t, follower, 2), "early commits beside an old follower")
		assert.Contains(t, lastModeLine(logs, follower),
			fmt.Sprint("2 early commit is off: server ", other.id()))

		restartOther("auto")
		assert.EqualValues(t, 2, countEarlyCommits(t, follower, 2), "early commits afterwards")
		assert.Contains(t, lastModeLine(logs, follower), "3 early commit is on")
	})
}

func TestEachNewLinkIsMeasured(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		configs := hangingConfigs(t, 3)
		leader, followers := startHangingMembers(t, configs)
		all := append(followers, leader)
		for _, tt := range []struct {
			roundTrip time.Duration
			want      int64
		}{{nearRoundTrip, 0}, {time.Millisecond, 1}} {
			reportRoundTrip(t, configs, tt.roundTrip)
			for _, cfg := range configs {
				memnet.Reset(cfg.Quorum.Self().Addrs[0].Quorum)
			}
			memnet.Sleep(5 * time.Second)
			_, followers = awaitRoles(t, all)
			assert.Equal(t, tt.want, countEarlyCommits(t, followers[0], 1), "at %v", tt.roundTrip)
		}
	})
}

// The leader cannot tell a follower with a slow disk from one whose ACK is on its way.
func TestBackupOfTheLeaderHasAllEarlyCommits(t *testing.T) {
	type send func(*Server, context.Context, *backup.Request, *backup.Writer) error
	for name, send := range map[string]send{
		"snapshot": (*Server).SendSnapshot,
		"log":      (*Server).SendLog,
	} {
		memnet.Run(t, name, func(t *testing.T) {
			leader, a, b := startHangingEnsemble(t)
			c := newClient(t, a.Server)
			memnet.Sleep(10 * memnet.Latency)
			r := &backup.Request{Authorize: func() error { return nil }}
			r.After = must.Get(leader.backupPosition(nil))(t).HistoryPoint
			begin := func(ctx context.Context) <-chan error {
				done := make(chan error, 1)
				go func() { done <- send(leader.Server, ctx, r, backup.NewWriter(io.Discard)) }()
				memnet.Sleep(300 * time.Millisecond)
				return done
			}
			create := func(xid int32) []byte {
				body := zktest.Create("/n", proto.PersistentSequential)
				return zktest.Request(xid, proto.OpCreate, body)
			}
			resume := a.disk.Close(t)
			b.disk.Close(t)
			c.Send(create(1))
			memnet.Sleep(10 * memnet.Latency) // the leader logs it

			ctx, cancel := context.WithCancel(t.Context())
			done := begin(ctx)
			cancel()
			assert.ErrorIs(t, <-done, context.Canceled, "a backup that is cancelled while it waits")

			done = begin(t.Context())
			require.Empty(t, done, "the backup is complete before the commit")
			// It does not wait for later writes, or a busy leader would never begin. The next one
			// is precommitted before the leader gets the ACK of the first.
			c.Send(create(2))
			memnet.Sleep(memnet.Latency + memnet.Latency/2)
			resume()
			memnet.Sleep(0)
			a.disk.Close(t)
			memnet.Sleep(200 * time.Millisecond)
			require.Len(t, done, 1, "the backup is complete after the commit")
			assert.NoError(t, <-done)
		})
	}
}
