package server

import (
	"fmt"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"
	"go.uber.org/zap/zaptest/observer"

	"zebu/conf"
	"zebu/internal/sys/vfs"
	"zebu/storage/filenames"
	"zebu/test/harness/memnet"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// startObserved starts a member, and returns a function that finds its claims of quorum loss.
func (m *restorable) startObserved() (claims func() []observer.LoggedEntry) {
	observe, logs := observeLogs()
	log := zaptest.NewLogger(m.t).WithOptions(observe)
	m.Server, m.stopRun = startWith(m.t, Options{Config: m.cfg, Log: log, FS: unsynced})
	return func() []observer.LoggedEntry {
		return logs.FilterMessageSnippet("there is no quorum").All()
	}
}

// A member that needs a leader's state fails to get it, first beside a serving quorum, and then
// because that quorum is lost.
func TestQuorumLossIsLoggedOnlyIfPeersReportIt(t *testing.T) {
	for name, tt := range map[string]struct {
		settings string
		lose     func(*restorable)
	}{
		"empty":    {"", (*restorable).empty},
		"corrupt":  {"", (*restorable).damage},
		"reconfig": {"reconfigEnabled=true", (*restorable).empty},
		"no autocreate": {"", func(m *restorable) {
			m.empty()
			m.cfg.Log.AutoCreateDB = false
		}},
	} {
		memnet.Run(t, name, func(t *testing.T) {
			all := newRestorables(t, tt.settings)
			joiner, others := all[0], all[1:]
			afterFirstStart(t, others[0].cfg, others[1].cfg)
			restartAll(others...)
			restartAll(joiner)
			createOn(all, "a", 1)
			joiner.stop()
			tt.lose(joiner)
			closedPort := memnet.Ports(t, 1)
			for _, m := range joiner.cfg.Quorum.Config.Members[1:] {
				m.Addrs[0].Quorum = closedPort
			}

			claims := joiner.startObserved()
			memnet.Sleep(10 * time.Second)
			require.Empty(t, claims(), "beside a serving quorum")

			stopAll(all...)
			tt.lose(joiner)
			claims = joiner.startObserved()
			intactClaims := others[0].startObserved()
			wait.Until(t, "the advice of both members", func() bool {
				return len(claims()) > 0 && len(intactClaims()) > 0
			})
			assert.Contains(t, claims()[0].ContextMap()["hint"], "zebu recover --accept-loss")
		})
	}
}

// No other server runs, so the empty members have only each other's reports.
func TestEmptyMembersReportQuorumLossOnlyIfItIsCertain(t *testing.T) {
	for _, tt := range []struct {
		voters, empty int
		isCertain     bool
	}{{1, 1, true}, {3, 1, false}, {3, 2, true}, {5, 2, false}, {5, 3, true}} {
		memnet.Run(t, fmt.Sprint(tt.empty, " of ", tt.voters), func(t *testing.T) {
			option, logs := observeLogs()
			for _, cfg := range hangingConfigs(t, tt.voters)[:tt.empty] {
				cfg.Log.AutoCreateDB = false
				startHanging(t, cfg, option)
			}
			memnet.Sleep(10 * time.Second)
			claims := logs.FilterMessageSnippet("there is no quorum").Len()
			assert.Equal(t, tt.isCertain, claims > 0, "%d claims of quorum loss", claims)
		})
	}
}

func TestMemberSaysWhoseConsentItLacks(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		configs := hangingConfigs(t, 3)
		option, logs := observeLogs()
		all := []*hangingServer{startHanging(t, configs[0]), startHanging(t, configs[1], option)}
		memnet.Sleep(time.Minute)
		assert.Regexp(t, "^it cannot lead: it has no data[^;]*3[^;]* --accept-loss[^;]*$",
			all[1].problemText())
		assert.Equal(t, 1, logs.FilterMessage(missingConsent).Len(), "warnings")
		awaitRoles(t, append(all, startHanging(t, configs[2])))
		memnet.Sleep(time.Second)
		assert.Empty(t, all[1].problemText())
	})
}

// startWatched starts a member, and calls before ahead of each file operation.
func startWatched(t *testing.T, cfg *conf.Config, before func(vfs.Op, string)) *hangingServer {
	h := &hangingServer{}
	fsys := vfs.NewFaulty(unsynced, func(op vfs.Op, name string) *vfs.Fault {
		before(op, filepath.Base(name))
		return nil
	})
	h.Server, h.stop = startWith(t, Options{Config: cfg, Log: zaptest.NewLogger(t), FS: fsys})
	return h
}

// After a crash in between, the member would not know whose consent its history needs.
func TestLineageIsSavedBeforeOtherWrites(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		s, _ := startHangingMembers(t, hangingConfigs(t, 1))
		s.loop.do(func(l loopState) {
			saved := &s.ensemble.voting.saved
			saved.Lineage = "outdated" // as when a TRUNC brings a new one, and a write
			assert.NoError(t, memberIO{s.ensemble}.Write(nil))
			assert.Equal(t, l.member.VotingRecord().Lineage, saved.Lineage)
		})
	})
}

// After a crash in between, the leader would not know that the new member has its history.
func TestHolderIsSavedBeforeItGetsTheHistory(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		configs := editedConfigs(t, 3, func(text string) string {
			return regexp.MustCompile(`(server\.1=[^;]*);`).ReplaceAllString(text, "$1:observer;") +
				"reconfigEnabled=true" // with static lines, the election records it earlier
		})
		var record zktest.Gate
		var all []*hangingServer
		for _, cfg := range configs[1:] {
			cfg.Quorum.Config.Members = cfg.Quorum.Config.Members[1:] // they lack its line
			all = append(all, startWatched(t, cfg, func(op vfs.Op, name string) {
				if op == vfs.OpRename && name == filenames.Voters {
					record.Pass()
				}
			}))
		}
		leader, _ := awaitRoles(t, all)
		mustCreate(newClient(t, leader.Server), "/a")
		memnet.Sleep(time.Second)
		save := record.Close(t)
		joiner := startHanging(t, configs[0])
		wait.Until(t, "the new record", func() bool { return record.Waiting.Load() > 0 })
		memnet.Sleep(500 * time.Millisecond)
		assert.False(t, joiner.exists("/a"))
		save()
		wait.Until(t, "the history", func() bool { return joiner.exists("/a") })
	})
}
