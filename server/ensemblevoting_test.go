package server

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"
	"go.uber.org/zap/zaptest/observer"

	"zebu/test/harness/memnet"
	"zebu/test/harness/wait"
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
