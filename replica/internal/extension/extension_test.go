package extension

import (
	"testing"

	"zebu/proto"
	"zebu/quorum"
	"zebu/replica/internal/parttest"
)

func TestKindOfKeepersAskIsItsExtension(t *testing.T) {
	parttest.Equal(t, "kind", AskKeeper, int32(proto.ExtKeeper))
}

func TestURLsSurviveTheirFormat(t *testing.T) {
	ps := NewPeers(Features{})
	want := map[proto.ServerID]string{1: "http://a:1", 3: "https://[::1]:2"}
	for id, url := range want {
		ps.SetURL(id, url)
	}
	ps.SetURL(2, "")
	parttest.Equal(t, "URLs", ParseURLs(ps.FormatURLs()), want)
}

func TestKeeperWritesNeedEveryServerThatCouldLead(t *testing.T) {
	committed, proposed := parttest.Config(t, 1, 1, 2), parttest.Config(t, 2, 1, 2, 3)
	var k KeeperServers
	decide := func(newest *quorum.Config, leader proto.ServerID) []bool {
		parttest.Equal(t, "due before", k.MustDecide(committed, newest), true)
		all, lacking := k.Decide(committed, newest, 1, leader)
		parttest.Equal(t, "due afterwards", k.MustDecide(committed, newest), false)
		return []bool{all, lacking}
	}
	parttest.Equal(t, "unknown voter", decide(committed, proto.NoServer), []bool{false, false})
	k.Record(2, true)
	parttest.Equal(t, "all voters", decide(committed, 2), []bool{true, false})
	parttest.Equal(t, "unknown proposed voter", decide(proposed, 2), []bool{false, false})
	k.Record(9, false)
	parttest.Equal(t, "leader without it", decide(committed, 9), []bool{false, true})
	want := []proto.Ask{{Kind: AskKeeper, ID: 2, Value: 1}, {Kind: AskKeeper, ID: 9}}
	parttest.Equal(t, "reports", k.TakeReports(1), want)
	parttest.Equal(t, "reports without news", k.TakeReports(1), nil)
}
