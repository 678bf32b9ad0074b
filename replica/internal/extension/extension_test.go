package extension

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
	"zebu/quorum"
	"zebu/replica/internal/parttest"
)

func TestKindOfKeepersAskIsItsExtension(t *testing.T) {
	assert.Equal(t, int32(proto.ExtKeeper), AskKeeper, "kind")
}

func TestURLsSurviveTheirFormat(t *testing.T) {
	ps := NewPeers(Features{})
	want := map[proto.ServerID]string{1: "http://a:1", 3: "https://[::1]:2"}
	for id, url := range want {
		ps.SetURL(id, url)
	}
	ps.SetURL(2, "")
	text := FormatURLs(ps.URLs())
	assert.Equal(t, "1 http://a:1\n3 https://[::1]:2\n", text, "the text of an ASK packet")
	assert.Equal(t, want, ParseURLs(text+"5\nsix x\n"), "URLs")
}

func TestKeeperWritesNeedEveryServerThatCouldLead(t *testing.T) {
	committed, proposed := parttest.Config(t, 1, 1, 2), parttest.Config(t, 2, 1, 2, 3)
	var k KeeperServers
	decide := func(newest *quorum.Config, leader proto.ServerID) []bool {
		assert.True(t, k.MustDecide(committed, newest), "due before")
		all, lacking := k.Decide(committed, newest, 1, leader)
		assert.False(t, k.MustDecide(committed, newest), "due afterwards")
		return []bool{all, lacking}
	}
	assert.Equal(t, []bool{false, false}, decide(committed, proto.NoServer), "unknown voter")
	k.Record(2, true)
	assert.Equal(t, []bool{true, false}, decide(committed, 2), "all voters")
	assert.Equal(t, []bool{false, false}, decide(proposed, 2), "unknown proposed voter")
	k.Record(9, false)
	assert.Equal(t, []bool{false, true}, decide(committed, 9), "leader without it")
	want := []proto.Ask{{Kind: AskKeeper, ID: 2, Value: 1}, {Kind: AskKeeper, ID: 9}}
	assert.Equal(t, want, k.TakeReports(1), "reports")
	assert.Nil(t, k.TakeReports(1), "reports without news")
}
