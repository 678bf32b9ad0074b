package historyend

import (
	"fmt"
	"iter"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
)

// allFacts yields every input of Judge. Three zxids give every order of the marks and the history.
func allFacts() iter.Seq[Facts] {
	ends := []Mark{{}, {State: Damaged}}
	copies := []Mark{{}, {State: Damaged}, {State: Unsynced}}
	for z := range proto.Zxid(3) {
		ends = append(ends, Mark{Open, z})
		copies = append(copies, Mark{Open, z}, Mark{Closed, z})
	}
	return func(yield func(Facts) bool) {
		for _, end := range ends {
			for _, copied := range copies {
				for n := range 4 * 3 * 2 * 2 {
					f := Facts{End: end, Copy: copied, Last: proto.Zxid(n%4 - 1)}
					f.HasLogs, f.LogHasEnd = n/4%3 > 0, n/4%3 > 1
					f.Corruption, f.Unfinished = "damage"[:n/12%2*6], "repair"[:n/24*6]
					if !yield(f) {
						return
					}
				}
			}
		}
	}
}

// mayHaveLost reports whether a server could have acknowledged a write after f.Last, and have these
// files. It asks what each piece of evidence rules out.
func mayHaveLost(f Facts) bool {
	acknowledged := max(f.Last, 0) + 1
	if f.End.Zxid >= acknowledged || f.Copy.Zxid >= acknowledged {
		return true
	}
	ruledOut := []bool{
		f.End.State == Open,                 // it would have that zxid
		f.Copy.State == Closed,              // the write would have opened it
		f.Copy.State == Open && f.LogHasEnd, // no log could have had it
		f.Copy.State == Unsynced && f.End.State == Missing && f.HasLogs, // nothing was promised
		f.Copy.State == Missing && f.End.State == Missing,               // nothing was recorded
	}
	return !slices.Contains(ruledOut, true)
}

func TestEveryInputHasItsVerdict(t *testing.T) {
	seen := map[Verdict]int{}
	for f := range allFacts() {
		v := Judge(f)
		seen[v]++
		isSuspect := f.Unfinished != "" || f.Corruption != "" || mayHaveLost(f)
		require.Equal(t, isSuspect, v != Complete, "verdict %d on %+v", v, f)
		require.Equal(t, isSuspect, v.Explain(f, "/logs") != "", "explanation of %+v", f)
	}
	for v := Complete; v <= MarkLost; v++ {
		assert.NotZero(t, seen[v], "inputs with the verdict %d", v)
	}
}

// More of the history, or the end of its log, never makes a verdict worse.
func TestFilesThatComeBackDoNoHarm(t *testing.T) {
	for f := range allFacts() {
		longer, withEnd := f, f
		longer.Last++
		withEnd.HasLogs, withEnd.LogHasEnd = true, true
		if Judge(f) == Complete {
			require.Equal(t, Complete, Judge(longer), "with one more transaction than %+v", f)
			require.Equal(t, Complete, Judge(withEnd), "with a whole log and %+v", f)
		}
	}
}

func TestVerdicts(t *testing.T) {
	open, closed := Mark{Open, 5}, Mark{Closed, 5}
	for _, tt := range []struct {
		name  string
		facts Facts
		want  Verdict
	}{
		{"ZooKeeper's directory", Facts{Last: 5, HasLogs: true}, Complete},
		{"a power cut", Facts{End: open, Copy: open, Last: 7, HasLogs: true}, Complete},
		{"logs moved after a stop", Facts{Copy: closed, Last: 5, HasLogs: true}, Complete},
		{"logs moved after a kill", Facts{Copy: open, Last: 7, HasLogs: true, LogHasEnd: true}, Complete},
		{"a log cut after a kill", Facts{Copy: open, Last: 7, HasLogs: true}, MarkLost},
		{"no volume after a stop", Facts{Copy: closed, Last: 3}, LogsLost},
		{"no volume after a kill", Facts{Copy: open, Last: 5}, LogsLost},
		{"no volume, and a snapshot of all", Facts{Copy: closed, Last: 5}, Complete},
		{"no logs with forceSync=no", Facts{Copy: Mark{State: Unsynced}, Last: 5}, LogsLost},
		{"older logs", Facts{End: open, Copy: closed, Last: 3, HasLogs: true}, EndLost},
		{"an older volume", Facts{End: Mark{Open, 3}, Copy: open, Last: 3, HasLogs: true}, EndLost},
		{"a gap", Facts{Corruption: "a gap", End: open, Last: 5, HasLogs: true}, Corrupt},
		{"an interrupted repair", Facts{Unfinished: "a gap", Last: 5}, Unfinished},
	} {
		assert.Equal(t, tt.want, Judge(tt.facts), tt.name)
	}
}

// A running member does not notice a mount. An operator who sees no change would accept a loss.
func TestLostLogsAskForARestartAfterTheMount(t *testing.T) {
	assert.Regexp(t, "mount.*restart", LogsLost.Explain(Facts{}, "/logs"))
}

func TestEachWrongBitIsDamage(t *testing.T) {
	for _, m := range []Mark{{Open, 0x100000005}, {Closed, 7}, {State: Unsynced}} {
		b := m.Append(nil)
		require.Equal(t, m, Parse(b))
		for bit := range 8 * len(b) {
			b[bit/8] ^= 1 << (bit % 8)
			require.Equal(t, Mark{State: Damaged}, Parse(b), "%v with bit %d changed", m, bit)
			b[bit/8] ^= 1 << (bit % 8)
		}
	}
}

// Release 0.3.0 reads and writes historyEnd too.
func TestFormatOfHistoryEnd(t *testing.T) {
	assert.Equal(t, "5a454e44000000010000000215707a24", fmt.Sprintf("%x", Mark{Open, 0x100000002}.Append(nil)))
}
