package fault

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
)

// expectProblem checks that the text of a checker's result has want, or is empty if want is.
func expectProblem(t *testing.T, name string, result any, want string) {
	t.Helper()
	got := fmt.Sprint(result)
	none := got == "<nil>" || got == "[]"
	if none != (want == "") || !strings.Contains(got, want) {
		t.Errorf("%s: got %s, want %q", name, got, want)
	}
}

// correctHistory has a session that writes a and b to register 0, loses its connection with c in
// flight, and reads. Then another client reads twice.
func correctHistory() *history {
	return &history{
		claims:  true,
		journal: []entry{{"a", 1}, {"b", 2}, {"c", 3}},
		calls: []call{
			{kind: write, value: "a", position: 1, session: 1, connection: 1, sent: 1, answered: 3},
			{kind: write, value: "b", position: 2, session: 1, connection: 1, sent: 1, answered: 4},
			{kind: write, value: "c", session: 1, connection: 1, sent: 1, answered: never},
			{kind: staleRead, value: "c", version: 3, session: 1, sent: 5, answered: 6},
			{kind: freshRead, value: "c", version: 3, sent: 7, answered: 8},
			{kind: staleRead, value: "a", version: 1, sent: 9, answered: 10},
			{kind: failingWrite, value: "d", sent: 11, answered: 12},
		},
	}
}

func TestHistoryCheckerFails(t *testing.T) {
	readB := func(c *call) { c.value, c.version = "b", 2 }
	makeLocal := func(calls []call) {
		for i := range calls {
			calls[i].local = true
		}
	}
	readDirty := func(h *history, register int, value string) {
		h.calls = append(h.calls, call{kind: dirtyRead, register: register, value: value})
	}
	add := func(h *history, value string) { h.journal = append(h.journal, entry{value, 4}) }
	for _, tt := range []struct {
		name, want string
		damage     func(h *history)
	}{
		{"correct", "", func(*history) {}},
		{"lost write", "is lost", func(h *history) { h.journal = h.journal[:1] }},
		{"doubled write", "twice", func(h *history) { add(h, "a") }},
		{"invented write", "never sent", func(h *history) { add(h, "x") }},
		{"failed write with an effect", "had to fail", func(h *history) { add(h, "d") }},
		{"wrong reply", "in the reply", func(h *history) { h.calls[0].position = 2 }},
		{"dirty read", "not committed", func(h *history) { h.journal = h.journal[:2] }},
		{"half a transaction", "not committed", func(h *history) { h.calls[4].version = 2 }},
		{"old read after a sync", "not linearizable", func(h *history) { readB(&h.calls[4]) }},
		{"write in the past", "not linearizable", func(h *history) { h.calls[0].sent = 5 }},
		{"old read in a session", "out of order", func(h *history) {
			h.calls[3].value, h.calls[3].version = "a", 1
		}},
		{"overtaking write", "out of order", func(h *history) {
			h.calls[0], h.calls[1] = h.calls[1], h.calls[0]
		}},
		{"write after the claim", "out of order", func(h *history) { readB(&h.calls[3]) }},
		{"late write without claims", "", func(h *history) {
			readB(&h.calls[3])
			h.claims = false
		}},
		{"late write of a local session", "", func(h *history) {
			readB(&h.calls[3])
			h.calls[3].connection = 2
			makeLocal(h.calls[:4])
		}},
		{"overtaking write of a local session", "out of order", func(h *history) {
			h.calls[0], h.calls[1] = h.calls[1], h.calls[0]
			makeLocal(h.calls[:3])
		}},
		{"discarded write at a read-only server", "", func(h *history) {
			h.calls, h.journal = h.calls[:3], h.journal[:2]
			readDirty(h, 0, "c")
		}},
		{"failed write at a read-only server", "nobody", func(h *history) { readDirty(h, 0, "d") }},
		{"value of another register", "nobody", func(h *history) { readDirty(h, 1, "a") }},
		{"rising zxids", "", func(h *history) { h.calls[0].zxid, h.calls[4].zxid = 7, 8 }},
		{"repeated zxid", "want more", func(h *history) {
			h.calls[0].zxid, h.calls[1].zxid = 7, 7
		}},
		{"two zxids of a write", "another reply", func(h *history) {
			h.calls[0].zxid, h.calls[5].zxid = 7, 8
		}},
		{"gap in a pipeline", "without the earlier", func(h *history) {
			h.calls, h.journal = h.calls[:3], []entry{{"a", 1}, {"c", 2}}
			h.calls[1].answered = never
		}},
	} {
		h := correctHistory()
		tt.damage(h)
		expectProblem(t, tt.name, h.check(), tt.want)
	}
}

func TestPorcupineFails(t *testing.T) {
	at := func(kind callKind, value string, sent int64) call {
		return call{kind: kind, value: value, sent: sent, answered: sent + 1}
	}
	a, b := at(write, "a", 1), at(write, "b", 3)
	unknownB := call{kind: write, value: "b", sent: 3, answered: never}
	readA, lateReadA := at(freshRead, "a", 5), at(freshRead, "a", 7)
	var concurrent []call // they overlap a, which must be the last write
	for i := range 100 {
		concurrent = append(concurrent, at(write, fmt.Sprint(i), 2))
	}
	for _, tt := range []struct {
		name  string
		calls []call
		want  string
	}{
		{"lost write", []call{a, at(freshRead, "", 3)}, "Illegal"},
		{"old read after a sync", []call{a, b, readA}, "Illegal"},
		{"old read without a sync", []call{a, b, at(staleRead, "a", 5)}, ""},
		{"value of another register", []call{a, {kind: freshRead, register: 2, value: "a"}},
			"Illegal for register 2"},
		{"many concurrent writes", append(concurrent, a, readA), ""},
		{"failed write", []call{a, at(failingWrite, "b", 3), readA}, ""},
		{"unknown, never seen", []call{a, unknownB, readA}, ""},
		{"unknown, seen", []call{a, unknownB, readA, at(freshRead, "b", 7)}, ""},
		{"unknown, seen, gone", []call{a, unknownB, at(staleRead, "b", 5), lateReadA}, "Illegal"},
		{"unknown, read-only server", []call{a, unknownB, at(dirtyRead, "b", 5), lateReadA}, ""},
	} {
		expectProblem(t, tt.name, checkLinearizable(tt.calls), tt.want)
	}
}

func TestWatchCheckerFails(t *testing.T) {
	for _, tt := range []struct {
		register int
		frames   string // e is an event; a digit is a read of that version
		want     string
	}{
		{persistentRegister, "e1ee33", ""},
		{persistentRegister, "1e3", "up to version 2"},
		{persistentRegister, "1ee2", "up to version 3"},
		{oneShotRegister, "11e4e5", ""},
		{oneShotRegister, "12e", "no event"},
		{oneShotRegister, "1ee", "no watch"},
		{2, "1e", "no watch"},
	} {
		var w watchState
		var problems []error
		for _, frame := range tt.frames {
			var err error
			if frame == 'e' {
				err = w.event(tt.register)
			} else {
				err = w.read(tt.register, int64(frame-'0'))
			}
			if err != nil {
				problems = append(problems, err)
			}
		}
		expectProblem(t, tt.frames, problems, tt.want)
	}
}

func TestOtherCheckersFail(t *testing.T) {
	type state = map[string]string
	a, b := entry{"a", 1}, entry{"b", 2}
	left := state{leasePrefix + "1": "x"}
	atRest := usage{"jvm_threads_current": 30}
	for _, tt := range []struct {
		name string
		got  error
		want string
	}{
		{"whole stream", checkStream([]entry{a, b}, []entry{a, b}), ""},
		{"missing event", checkStream([]entry{b}, []entry{a, b}), "event 0"},
		{"short stream", checkStream([]entry{a}, []entry{a, b}), "got 1 events"},
		{"repeated event", checkStream([]entry{a, a}, []entry{a}), "got 2 events"},
		{"expiry in time", lifetime{promised: 5, ended: 5}.check(), ""},
		{"early expiry", lifetime{promised: 5, ended: 4}.check(), "ended early"},
		{"next reply", checkReply(proto.ReplyHeader{Xid: 1}, 1), ""},
		{"overtaking reply", checkReply(proto.ReplyHeader{Xid: 2}, 1), "xid 2"},
		{"error", checkReply(proto.ReplyHeader{Err: proto.ErrNoNode}, 0), "want no error"},
		{"equal members", checkFinalState(state{"/a": "1"}, state{"/a": "1"}), ""},
		{"other data", checkFinalState(state{"/a": "2"}, state{"/a": "1"}), "/a"},
		{"missing node", checkFinalState(state{}, state{"/a": "1"}), "/a"},
		{"extra node", checkFinalState(state{"/a": "1"}, state{}), "/a"},
		{"no expiry", checkFinalState(left, left), "outlived"},
		{"no leak", checkUsage(usage{"jvm_threads_current": 35}, atRest), ""},
		{"goroutines", checkUsage(usage{"jvm_threads_current": 50}, atRest), "threads"},
		{"a watch", checkUsage(usage{"watch_count": 1}, atRest), "watch_count"},
		{"equal digests", checkZero("mismatches\t0\n", "mismatches"), ""},
		{"other digest", checkZero("mismatches\t1\n", "mismatches"), `got "1"`},
		{"equal recorded digests", checkDigests("80: 1\n100: 2\n", "", "100: 2\n"), ""},
		{"other recorded digest", checkDigests("80: 1\n100: 2\n", "100: 3\n"), "digest 3 at 100"},
		{"no recorded digest", checkDigests("", "not serving\n"), "no digest"},
		{"missing metric", checkZero("other\t0\n", "mismatches"), `got ""`},
		{"plain log", checkLog("role\n"), ""},
		{"panic", checkLog("role\npanic: assertion\nrole\n"), "assertion"},
		{"race", checkLog("====\nWARNING: DATA RACE\n"), "DATA RACE"},
		{"panic after half a line", checkLog("ropanic: assertion\n"), "assertion"},
		{"invariant", checkLog("WARN replica: an invariant is broken\n"), "invariant"},
		{"exit with an error", checkLog("stopping\nzebu: close the log\n"), "close the log"},
		{"exit after a removal", checkLog("zebu: invalid\n  no server line has the number 4"), ""},
	} {
		expectProblem(t, tt.name, tt.got, tt.want)
	}
}

func TestAuditCheckerFails(t *testing.T) {
	line := "operation=create\tznode=" + journalPrefix + "a-01\tznode_type=x\tresult=success\n"
	journal := []entry{{value: "a"}, {value: "b"}}
	expectProblem(t, "one line", checkAudit(line, journal), "")
	expectProblem(t, "no line", checkAudit("", journal), "no line")
	expectProblem(t, "two lines", checkAudit(line+line, journal), "twice")
	expectProblem(t, "lost write", checkAudit(line, journal[1:]), "no effect")
}

func TestSessionCheckersFail(t *testing.T) {
	const timeout = 3 * time.Second
	local := &chaosSession{localAt: "a"}
	var refused proto.ConnectResponse
	accepted := proto.ConnectResponse{Timeout: 1}
	readOnly := proto.ConnectResponse{Timeout: 1, ReadOnly: true}
	for _, tt := range []struct {
		name string
		got  error
		want string
	}{
		{"answer within the lease", checkCutOff(1250*time.Millisecond, timeout), ""},
		{"answer after the lease", checkCutOff(1251*time.Millisecond, timeout), "want none"},
		{"own ephemeral node", checkOwner(proto.Stat{EphemeralOwner: 1}, 1), ""},
		{"other owner", checkOwner(proto.Stat{EphemeralOwner: 2}, 1), "want one of"},
		{"global session moves", checkHandshake(&chaosSession{}, "b", accepted), ""},
		{"local session returns", checkHandshake(local, "a", accepted), ""},
		{"local session is refused", checkHandshake(local, "b", refused), ""},
		{"local session moves", checkHandshake(local, "b", accepted), "want a refusal"},
		{"unwanted read-only server", checkHandshake(nil, "a", readOnly), "read-only"},
		{"read-only session returns", checkSameMode(readOnly, true), ""},
		{"read-only session has ended", checkSameMode(refused, true), ""},
		{"read-only session under a leader", checkSameMode(accepted, true), "want a refusal"},
		{"global session without a leader", checkSameMode(readOnly, false), "want a refusal"},
		{"read", checkReadOnlyReply(proto.OpGetData, proto.OK), ""},
		{"refused read", checkReadOnlyReply(proto.OpGetData, proto.ErrNotReadOnly), "want"},
		{"refused write", checkReadOnlyReply(proto.OpCreate, proto.ErrNotReadOnly), ""},
		{"accepted write", checkReadOnlyReply(proto.OpCreate, proto.OK), "want"},
		{"accepted sync", checkReadOnlyReply(proto.OpSync, proto.OK), "want"},
	} {
		expectProblem(t, tt.name, tt.got, tt.want)
	}
}

func TestPlansOverlapAndHaveAllKinds(t *testing.T) {
	for seed := range uint64(100) {
		plan := planWaves(rand.New(rand.NewPCG(seed, 0)), chaosWaves)
		again := planWaves(rand.New(rand.NewPCG(seed, 0)), chaosWaves)
		if !reflect.DeepEqual(again, plan) {
			t.Fatalf("seed %d: got %v, want %v as before", seed, again, plan)
		}
		kinds := map[int]bool{}
		for _, wave := range plan {
			for i, f := range wave {
				kinds[f.kind] = true
				if i > 0 && f.begin >= wave[i-1].end {
					t.Errorf("seed %d: got the wave %v, want faults that overlap", seed, wave)
				}
			}
		}
		assert.Len(t, kinds, len(faultKinds), "seed %d: kinds of faults", seed)
	}
}

func TestDefaultSeedsHaveBothKindsOfSessions(t *testing.T) {
	draw := func(seed uint64) settings { return drawSettings(seed, rand.New(rand.NewPCG(seed, 0))) }
	if got := draw(defaultSeeds[0]); !got.readOnly {
		t.Errorf("got %+v, want read-only servers", got)
	}
	if got := draw(defaultSeeds[1]); got.local || !got.etcdFlags {
		t.Errorf("got %+v, want etcd's flags and no local sessions", got)
	}
}

func TestParseSeeds(t *testing.T) {
	for list, want := range map[string]string{
		"":         "",
		"8,7,8":    "[7 8]",
		"1..3,7":   "[1 2 3 7]",
		"3..1":     "want a number",
		"1..":      "want a number",
		"1,random": "want a number",
	} {
		var got any
		got, err := parseSeeds(list)
		if err != nil {
			got = err
		}
		expectProblem(t, list, got, want)
	}
}
