package server

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/internal/monitor/journal"
	"zebu/proto"
	"zebu/quorum"
	"zebu/test/harness/memnet"
	"zebu/test/harness/wait"
)

func TestUnlistedObserverWithoutSecretPasswordsIsReported(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		configs := editedConfigs(t, 4, func(text string) string { return text })
		for _, cfg := range configs[:3] {
			lines := &cfg.Quorum.Config
			isLast := func(m quorum.Member) bool { return m.ID == 4 }
			lines.Members = slices.DeleteFunc(lines.Members, isLast)
		}
		last := configs[3]
		last.Quorum.Config.Member(4).Observer, last.Quorum.Observer = true, true
		last.Session.DerivedPasswords = true
		leader, _ := startHangingMembers(t, configs[:3])
		wait.Until(t, "the keys", func() bool { return leader.Roster().Remains.Ensemble != "" })
		connectFor(t, leader, 30_000)
		assert.Zero(t, leader.Roster().Guessable)
		assert.Empty(t, leader.Roster().Remains.Unlisted)

		startHanging(t, last)
		awaitJournalEvent(t, leader.Server, journal.Members, "server 4 joined", "no server line")
		awaitJournalEvent(t, leader.Server, journal.Members, "session keys were removed")
		r := leader.Roster()
		assert.Equal(t, 1, r.Guessable)
		assert.Equal(t, []proto.ServerID{4}, r.Remains.Unlisted)
		assert.Equal(t, []proto.ServerID{4}, r.Remains.LackSessionKeys)
	})
}
