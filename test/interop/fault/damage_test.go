package fault

import (
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// layout is a way to run the members. Each one leaves some files that the others do not.
type layout struct {
	name           string
	etcdFlags      bool   // the members run "zebu etcd"
	readOnlyConfig bool   // they cannot change zoo.cfg, and a reconfiguration adds a voter
	crashes        bool   // they are killed before the damage, and not stopped
	files          string // matches the kinds of files to damage
}

var layouts = []layout{
	{name: "killed", crashes: true, files: `.`},
	{name: "etcd", etcdFlags: true, files: `myid|members|cluster|^log\.|^N.sst|MANIFEST|vlog`},
	{name: "read-only", readOnlyConfig: true, files: `^(lastSeen|committed)Config`},
}

// The rows of the table.
const (
	othersCurrent = "current"
	anotherLags   = "lagging"
)

// importantDamage are the cases of the level "all".
var importantDamage = []string{
	"log.N/junk",
	"zoo.cfg.dynamic.N/empty",
	"acceptedEpoch/EIO",
	"N.value/missing",
}

// outcome is a column of the table.
type outcome string

const (
	repaired        outcome = "Repaired or harmless"
	stopsWithAdvice outcome = "Stops with advice"
	stopsWithout    outcome = "Stops without"
	servesWrongData outcome = "A member serves wrong data"
	losesWrites     outcome = "All members lose writes"
)

// TestDamage damages one file of one member in each case; see "Damaged files" in ../README.md.
func TestDamage(t *testing.T) {
	peertest.Program(t, "strace", "strace")
	selected, rows, only := layouts, []string{anotherLags, othersCurrent}, []string(nil)
	if !level.Long() {
		selected, rows, only = layouts[:1], rows[:1], importantDamage
	}
	table := &outcomeTable{rows: map[string][]outcome{}}
	t.Cleanup(func() { t.Log(table) })
	for _, l := range selected {
		for _, row := range rows {
			t.Run(l.name+"/"+row, func(t *testing.T) {
				t.Parallel()
				x := newExperiment(t, l)
				for _, c := range x.cases(row, only) {
					t.Run(c.name, func(t *testing.T) { table.add(row, x.requireRepair(t, c)) })
				}
			})
		}
	}
}

func (x *experiment) requireRepair(t *testing.T, c damageCase) outcome {
	got := x.run(t, c)
	isExcused := got == stopsWithAdvice && c.path == operatorsID
	if got != repaired && !isExcused {
		t.Errorf("%s: got %q, want %q", c.path, got, repaired)
		x.logMembers(t)
	}
	return got
}

// TestDamageCheckerSeesLoss removes the last log together with all records of its end. No member
// can notice that, so the experiment must report the loss.
func TestDamageCheckerSeesLoss(t *testing.T) {
	level.NeedLong(t)
	x := newExperiment(t, layouts[0])
	files := x.saved[damagedID]
	targets := files.targets()
	delete(files, targets["historyEnd"])
	delete(files, targets["copy.historyEnd"])
	delete(files, targets["N.mem"]) // the keys would be ahead of the log
	got := x.run(t, damageCase{row: anotherLags, path: targets["log.N"], damage: missing})
	if got != losesWrites {
		t.Errorf("got %q, want %q", got, losesWrites)
		x.logMembers(t)
	}
}

type damageCase struct {
	name, row, path string
	damage          damage
}

// operatorsID is the only file in a data directory that the operator writes.
const operatorsID = "data/myid"

// cases returns the cases with the given names, or all.
func (x *experiment) cases(row string, only []string) (cases []damageCase) {
	files := x.saved[damagedID]
	targets := files.targets()
	delete(targets, "zoo.cfg") // the operator's settings, and their unused backup
	delete(targets, "zoo.cfg.bak")
	selected := regexp.MustCompile(x.files)
	maps.DeleteFunc(targets, func(kind, _ string) bool { return !selected.MatchString(kind) })
	for _, kind := range slices.Sorted(maps.Keys(targets)) {
		path := targets[kind]
		for _, d := range files[path].damages() {
			if path == operatorsID && d == bitAtEnd {
				continue // it would get the ports of another member, because all share one host
			}
			name := kind + "/" + string(d)
			if only == nil || slices.Contains(only, name) {
				cases = append(cases, damageCase{name, row, path, d})
			}
		}
	}
	if want := max(1, len(only)); len(cases) < want {
		x.T.Fatalf("got %d cases, want at least %d; the files are %v", len(cases), want, targets)
	}
	return cases
}

// run starts the members from their saved files, of which one is damaged.
func (x *experiment) run(t *testing.T, c damageCase) outcome {
	x.Ensemble = &peertest.Ensemble{Cluster: x.Cluster, T: t}
	defer x.KillAll()
	saved := maps.Clone(x.saved)
	if c.row == anotherLags {
		saved[laggingID] = x.lagging
	}
	for _, m := range x.Members {
		require.NoError(x.T, saved[m.ID].restore(m.Dir))
	}
	lagging, late, damaged := x.Member(laggingID), x.Member(lateID), x.Member(damagedID)
	path := filepath.Join(damaged.Dir, c.path)
	require.NoError(x.T, c.damage.apply(saved[damagedID][c.path], path))
	if c.damage == unreadable {
		healthy := damaged.Factory
		defer func() { damaged.Factory = healthy }()
		damaged.Factory = unreadableFactory{healthy, path}
	}
	require.NoError(x.T, x.LaunchMember(lagging))
	if c.row == anotherLags {
		require.NoError(x.T, x.LaunchMember(damaged))
		x.awaitElection(lagging, damaged)
		require.NoError(x.T, x.LaunchMember(late))
	} else {
		require.NoError(x.T, x.LaunchMember(late))
		if !x.readOnlyConfig { // there, the quorum of zoo.cfg needs the damaged member
			x.AwaitLeader(wait.Limit, lagging, late)
		}
		require.NoError(x.T, x.LaunchMember(damaged))
	}
	return x.judge(filepath.Base(path))
}

// awaitElection gives two members the chance to elect a leader without the third.
func (x *experiment) awaitElection(lagging, damaged *peertest.Member) {
	// No event shows that an election will not happen. So a member that says that it does not vote
	// gets the time of two elections to break its word, and any other one gets much more.
	const afterRefusal, otherwise = 500 * time.Millisecond, 10 * time.Second
	deadline := time.Now().Add(otherwise)
	wait.Until(x.T, "an election", func() bool {
		refuses := strings.Contains(damaged.Server.Log(), "does not vote")
		if refuses && time.Until(deadline) > afterRefusal {
			deadline = time.Now().Add(afterRefusal)
		}
		return serves(lagging) || hasEnded(damaged.Server) || time.Now().After(deadline)
	})
}

// judge compares the first data that each member serves with what was acknowledged. Each of them
// also commits writes, because it opens and closes a session.
func (x *experiment) judge(file string) outcome {
	var wrong, stopped []int
	deadline := time.Now().Add(peertest.RecoveryLimit)
	for _, m := range slices.Backward(x.Members) {
		var got map[string]string
		var err error
		wait.Until(x.T, "the data of a member", func() bool {
			got, err = readData(x.T, m)
			return err == nil || hasEnded(m.Server) || time.Now().After(deadline)
		})
		if err != nil {
			x.T.Logf("member %d does not serve: %v", m.ID, err)
			stopped = append(stopped, m.ID)
		} else if names := differences(got, x.want); len(names) > 0 {
			x.T.Logf("member %d is wrong about %q and %d more", m.ID, names[0], len(names)-1)
			wrong = append(wrong, m.ID)
		}
	}
	damaged := x.Member(damagedID).Server
	switch {
	case len(wrong) > 0 && len(wrong)+len(stopped) == len(x.Members):
		return losesWrites
	case len(wrong) > 0:
		return servesWrongData
	case len(stopped) == 0:
		return repaired
	case len(stopped) == 1 && hasEnded(damaged) && hasAdvice(damaged.LogTail(5), file):
		return stopsWithAdvice
	}
	return stopsWithout
}

var adviceWords = regexp.MustCompile(`\b(expected|restore|move|remove) `)

// hasAdvice reports whether a message names the file, and says what to do or what belongs into it.
func hasAdvice(message, file string) bool {
	return strings.Contains(message, file) && adviceWords.MatchString(message)
}

func (x *experiment) logMembers(t *testing.T) {
	for _, m := range x.Members {
		t.Logf("log of member %d ends:\n%s", m.ID, m.Server.LogTail(15))
	}
}

// outcomeTable collects the outcomes of all layouts.
type outcomeTable struct {
	mu   sync.Mutex
	rows map[string][]outcome
}

func (o *outcomeTable) add(row string, got outcome) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.rows[row] = append(o.rows[row], got)
}

// String returns the table in Markdown.
func (o *outcomeTable) String() string {
	columns := []outcome{repaired, stopsWithAdvice, stopsWithout, servesWrongData, losesWrites}
	var b strings.Builder
	b.WriteString("\n| | Cases |")
	for _, column := range columns {
		fmt.Fprintf(&b, " %s |", column)
	}
	b.WriteString("\n|---|---:|" + strings.Repeat("---:|", len(columns)))
	addRow := func(title string, outcomes []outcome) {
		counts := map[outcome]int{}
		for _, got := range outcomes {
			counts[got]++
		}
		fmt.Fprintf(&b, "\n| %s | %d |", title, len(outcomes))
		for _, column := range columns {
			fmt.Fprintf(&b, " %d |", counts[column])
		}
	}
	addRow("the others are current", o.rows[othersCurrent])
	addRow("another member lags", o.rows[anotherLags])
	return b.String()
}
