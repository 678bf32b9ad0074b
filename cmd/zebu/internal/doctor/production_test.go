package doctor

import (
	"strings"
	"testing"

	"zebu/conf/checklist"
	"zebu/internal/monitor/journal"
	"zebu/quorum"
)

func TestChecklist(t *testing.T) {
	recorded := func(unfit string) []journal.Entry {
		e := journal.Entry{Server: 2}
		e.Facts = map[string]string{journal.UnfitFact: unfit}
		return []journal.Entry{e}
	}
	for want, change := range map[string]func(*State){
		"server 2: forceSync is no": func(s *State) { s.starts = recorded("forceSync") },
		"server 2: skipACL is yes": func(s *State) {
			s.starts = recorded("skipACL")
			s.Servers[0].metrics["etcd_debugging_mvcc_compact_revision"] = "7"
		},
		"server 2: " + checklist.Decode(checklist.CompactionKey)[0].Problem: func(s *State) {
			s.starts = recorded(checklist.CompactionKey)
		},
		"zoo.cfg: skipACL is yes":   func(s *State) { s.Unfit = checklist.Decode("skipACL") },
		"b: dataDir is a temporary": func(s *State) { s.Servers[1].settings["dataDir"] = "/tmp/zk" },
		"servers 1 and 3 both run on zk": func(s *State) {
			members := s.Servers[0].members.Members
			members[0].Addrs = []quorum.PeerAddr{{Host: "zk"}}
			members[2].Addrs = members[0].Addrs
		},
	} {
		for _, production := range []bool{false, true} {
			state := healthy(t)
			state.Production = production
			change(state)
			r := Report{Findings: Check(state)}
			text := r.text()
			if !strings.Contains(text, want) || !strings.Contains(text, "Not production-ready") {
				t.Errorf("want %q and a verdict in:\n%s", want, text)
			}
			if err := r.Err(); (err != nil) != production {
				t.Errorf("%s, production %t: got the error %v", want, production, err)
			}
		}
	}

	state := healthy(t)
	state.starts = recorded(checklist.CompactionKey)
	state.Servers[0].metrics["etcd_debugging_mvcc_compact_revision"] = "7"
	if all := Check(state); len(all) > 0 {
		t.Errorf("a client compacts the history: got %+v, want no findings", all)
	}
	state.HasSettings = false
	requireFinding(t, state, settingsUnseen, "2 servers")
	state.Production = true
	if r := (Report{Findings: Check(state)}); r.Err() == nil {
		t.Error("unknown settings with --production: got no error, want one")
	}
}
