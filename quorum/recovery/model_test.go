package recovery

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/quorum"
	"zebu/test/harness/level"
)

// member is a report, together with the truth that the decision does not see.
type member struct {
	Report
	name    string
	history string // "" without data
	writes  string // one letter for each
}

func (m member) String() string { return fmt.Sprint(m.ID, ":", m.name) }

func kind(name string, s Standing, history, writes string, origin, z proto.Zxid) member {
	has := proto.Position{Origin: origin, Zxid: z}
	return member{Report{Standing: s, Has: has, Accepted: z.Epoch()}, name, history, writes}
}

// kinds returns what a member can be. The first one does not respond.
func kinds() []member {
	const first, branch, origin, second = 2 << 32, 7 << 32, 1003<<32 + 9, 1004 << 32
	legacy := kind("legacy", Intact, "first", "ab", 0, first+2)
	legacy.Legacy = true
	pending := kind("pending", Recovered, "first", "ab", 0, first+2)
	pending.Accepted = 1003
	return []member{
		{name: "down"},
		kind("empty", Empty, "", "", 0, 0),
		kind("behind", Intact, "first", "a", 0, first+1),
		kind("ahead", Intact, "first", "ab", 0, first+2),
		kind("damaged", Damaged, "first", "abc", 0, first+3),
		kind("outside", Outside, "branch", "ax", Branch(7), branch+1),
		kind("second", Intact, "second", "ay", origin, second+1),
		kind("second damaged", Damaged, "second", "ayz", 0, second+2),
		kind("superseded", Superseded, "first", "ab", 0, first+2),
		legacy,
		pending,
	}
}

// config has a server for each letter: o is an observer, and a digit the weight of a voter.
func config(t *testing.T, letters string, groups ...string) *quorum.Config {
	var lines []string
	for i, letter := range letters {
		line := fmt.Sprintf("server.%d=host%[1]d:1:2", i+1)
		if letter == 'o' {
			line += ":observer"
		} else if len(groups) > 0 {
			line += fmt.Sprintf("\nweight.%d=%c", i+1, letter)
		}
		lines = append(lines, line)
	}
	for i, group := range groups {
		lines = append(lines, fmt.Sprintf("group.%d=%s", i+1, group))
	}
	c, err := quorum.ParseConfig(strings.Join(lines, "\n"))
	require.NoError(t, err)
	return c
}

func TestEveryCombinationOfReports(t *testing.T) {
	configs := []*quorum.Config{
		config(t, "1"), config(t, "11"), config(t, "111"), config(t, "1111"), config(t, "111o"),
		config(t, "3110", "1:2:3:4"),
	}
	if level.Long() {
		configs = append(configs, config(t, "11111"), config(t, "111111"), config(t, "1111oo"),
			config(t, "211110", "1:2:3", "4:5:6"))
	}
	all := kinds()
	for _, c := range configs {
		rule := c.Verifier()
		var visit func(id, previous int, running []member)
		visit = func(id, previous int, running []member) {
			if id > len(c.Members) {
				if err := checkAdvice(c, rule, running); err != nil {
					t.Fatalf("%v: %v\n%v", running, err, c)
				}
				return
			}
			if !isLikePrevious(c, id) {
				previous = 0
			}
			if previous == 0 {
				visit(id+1, 0, running)
			}
			for k := max(previous, 1); k < len(all); k++ {
				m := all[k]
				m.ID, m.Quorum = proto.ServerID(id), rule
				visit(id+1, k, append(running, m))
			}
		}
		visit(1, 0, nil)
	}
}

// isLikePrevious reports whether two members can swap places, so that one order of them is enough.
// Up to three members are tried in every order.
func isLikePrevious(c *quorum.Config, id int) bool {
	if id == 1 || len(c.Members) <= 3 {
		return false
	}
	a, b := c.Members[id-2], c.Members[id-1]
	beginsGroup := slices.ContainsFunc(c.Groups, func(g quorum.Group) bool { return g.Servers[0] == b.ID })
	return a.Observer == b.Observer && !beginsGroup && c.Verifier().Weight(a.ID) == c.Verifier().Weight(b.ID)
}

func idsOf(running []member, match func(member) bool) (ids quorum.Set) {
	for _, m := range running {
		if match(m) {
			ids.Add(m.ID)
		}
	}
	return ids
}

func reportsOf(running []member) (reports []Report) {
	for _, m := range running {
		reports = append(reports, m.Report)
	}
	return reports
}

func find(running []member, id proto.ServerID) member {
	return running[slices.IndexFunc(running, func(m member) bool { return m.ID == id })]
}

func checkAdvice(c *quorum.Config, rule quorum.Verifier, running []member) error {
	steps := Next(reportsOf(running))
	for _, h := range []string{"first", "second"} {
		intact := idsOf(running, func(m member) bool { return m.history == h && m.Standing == Intact })
		if !rule.HasQuorum(intact) {
			continue
		}
		if len(steps) != 1 || steps[0].Action != Wait {
			return fmt.Errorf("a quorum is intact, but the advice is %+v", steps)
		}
		return checkService(Ensemble{c, intact}, h, running)
	}
	kept := map[string]string{}
	for _, s := range steps {
		m := find(running, s.On.ID)
		if _, ok := kept[m.history]; ok {
			return fmt.Errorf("two steps for the history of %v", m)
		}
		kept[m.history] = m.writes
		if err := checkStep(s, m, running); err != nil {
			return fmt.Errorf("action %d on %v: %w", s.Action, m, err)
		}
	}
	for _, m := range running {
		if !strings.HasPrefix(kept[m.history], m.writes) {
			return fmt.Errorf("no step keeps the writes of %v", m)
		}
		lags := m.writes != kept[m.history]
		if lags && (run(Alone, m, running) == nil || run(AcceptLoss, m, running) == nil) {
			return fmt.Errorf("a command on %v drops the writes of a running member", m)
		}
	}
	return nil
}

// run checks a command on a member, which is stopped for that.
func run(a Action, m member, running []member) error {
	if m.Standing == Superseded {
		m.Standing = Intact
	}
	others := slices.DeleteFunc(reportsOf(running), func(r Report) bool { return r.ID == m.ID })
	return Check(a, m.Report, others)
}

func checkStep(s Step, m member, running []member) error {
	supporters := idsOf(running, func(o member) bool {
		if s.Action == Restart {
			return o.ID == m.ID || (o.history == m.history && o.Standing == Intact)
		}
		isCovered := o.history == m.history && strings.HasPrefix(m.writes, o.writes)
		isRepaired := o.Standing == Damaged && (s.Action != Wait || o.history == "first")
		return !o.Legacy && (isCovered || isRepaired || o.Standing == Empty)
	})
	switch {
	case s.Action != Alone && !m.Quorum.HasQuorum(supporters):
		return errors.New("it finds no quorum")
	case s.Action == Wait && m.Standing != Recovered:
		return errors.New("nothing happens")
	case s.Action <= Restart:
		return nil
	case m.Standing == Damaged && s.Action == Alone && !s.RepairsFirst():
		return errors.New("the command refuses a damaged server")
	case s.RepairsFirst():
		if err := run(AcceptLoss, m, running); err != nil {
			return err
		}
	}
	return run(s.Action, m, running)
}

// checkService checks the advice after the intact members of a history have elected a leader.
func checkService(e Ensemble, history string, running []member) error {
	reports := reportsOf(running)
	for i := range reports {
		reports[i].Serves = e.Serving.Has(reports[i].ID)
	}
	steps := Next(reports)
	for _, m := range running {
		diverged := m.history != "" && m.history != history && m.Standing != Damaged && !m.Legacy
		rejoins := slices.ContainsFunc(steps, func(s Step) bool {
			return s.Action == Rejoin && s.On.ID == m.ID && e.CheckRejoin(m.ID) == nil
		})
		wins := slices.ContainsFunc(steps, func(s Step) bool {
			return s.StopAll && strings.HasPrefix(find(running, s.On.ID).writes, m.writes)
		})
		switch {
		case rejoins != diverged || (diverged && !wins):
			return fmt.Errorf("beside a leader, the choices for %v are %+v", m, steps)
		case !errors.Is(Check(Alone, m.Report, reports), ErrServing):
			return fmt.Errorf("%v can begin a second history beside a leader", m)
		}
	}
	return nil
}
