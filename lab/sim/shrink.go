package sim

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// attempts is how many values of Plan.Noise are tried for a smaller plan. Without a fault all later
// events happen at other times. A failure that depends on the timing may then need other random
// values.
const attempts = 6

// Shrink looks for a smaller plan that fails in the same way. The argument runs limits the number
// of simulations. First it removes faults, many at a time, and then it makes the ensemble smaller.
// If progress is not nil, it is called for each smaller plan that fails.
func (p *Plan) Shrink(runs int, progress func(*Plan, error)) *Plan {
	s := &reducer{best: p, runs: runs, progress: progress, why: errorKind(p.Run(nil).Err)}
	for before := -1; before != s.best.size(); {
		before = s.best.size()
		for n := len(s.best.Faults); n > 0; n /= 2 {
			s.without(n)
		}
		for _, smaller := range shrinkSteps {
			for s.try(smaller) {
			}
		}
	}
	return s.best
}

// size is the number that Shrink reduces.
func (p *Plan) size() int {
	o := &p.Options
	return len(p.Faults) + o.Voters + o.Observers + o.Clients + o.Keys + o.Pipeline
}

// shrinkSteps make an ensemble smaller. They return false if it cannot be smaller.
var shrinkSteps = []func(*Options) bool{
	func(o *Options) bool { return reduce(&o.Observers, 0) },
	func(o *Options) bool { return reduce(&o.Clients, 1) },
	func(o *Options) bool { return reduce(&o.Pipeline, 1) },
	func(o *Options) bool { return reduce(&o.Keys, 1) },
	func(o *Options) bool { return reduce(&o.Voters, 1) },
}

func reduce(n *int, least int) bool {
	if *n <= least {
		return false
	}
	*n = max(least, *n/2)
	return true
}

type reducer struct {
	best     *Plan
	runs     int
	progress func(*Plan, error)
	why      string // what the failures must have in common
}

// errorKind returns the first words of an error, without digits. Similar failures have the same
// kind.
func errorKind(err error) string {
	if err == nil {
		return ""
	}
	_, words, _ := strings.Cut(err.Error(), ": ") // after the seed and the time
	words = strings.Map(func(r rune) rune {
		if unicode.IsDigit(r) {
			return -1
		}
		return r
	}, words)
	return words[:min(len(words), 24)]
}

// without tries to remove n faults at a time.
func (red *reducer) without(n int) {
	// from the end, because faults after the failure are not needed
	for at := max(0, len(red.best.Faults)-n); ; at -= n {
		at = max(0, at)
		less := *red.best
		end := min(at+n, len(less.Faults))
		less.Faults = slices.Concat(less.Faults[:at], less.Faults[end:])
		if at < end {
			red.attempt(&less)
		}
		if at == 0 {
			return
		}
	}
}

func (red *reducer) try(smaller func(*Options) bool) bool {
	less := *red.best
	return smaller(&less.Options) && red.attempt(&less)
}

// attempt runs a plan, and keeps it if it fails in the same way.
func (red *reducer) attempt(p *Plan) bool {
	first := p.Noise
	for i := range uint64(attempts) {
		if red.runs <= 0 {
			return false
		}
		red.runs--
		switch i {
		case 0:
			p.Noise = first
		case first:
			p.Noise = 0
		default:
			p.Noise = i
		}
		if r := p.Run(nil); r.Err != nil && errorKind(r.Err) == red.why {
			red.best = p
			if red.progress != nil {
				red.progress(p, r.Err)
			}
			return true
		}
	}
	return false
}

// Args returns the arguments of "zebu sim" that run the plan.
func (p *Plan) Args() string {
	original := NewPlan(p.Seed)
	args := fmt.Sprintf("--seed %d", p.Seed)
	if p.Noise != 0 {
		args += fmt.Sprintf(" --noise %d", p.Noise)
	}
	if len(p.Faults) != len(original.Faults) {
		var kept []string
		for _, f := range p.Faults {
			kept = append(kept, fmt.Sprint(f.Index))
		}
		args += fmt.Sprintf(" --faults '%s'", strings.Join(kept, ","))
	}
	for _, s := range original.Sizes() {
		now := p.Sizes()[slices.IndexFunc(p.Sizes(), func(o Size) bool { return o.Name == s.Name })]
		if *now.Value != *s.Value {
			args += fmt.Sprintf(" --%s %d", s.Name, *now.Value)
		}
	}
	return args
}

// Size is a number in a plan's options that can be reduced.
type Size struct {
	Name  string
	Value *int
}

// Sizes returns the numbers in the options that can be set with flags of "zebu sim".
func (p *Plan) Sizes() []Size {
	o := &p.Options
	return []Size{
		{"voters", &o.Voters},
		{"observers", &o.Observers},
		{"clients", &o.Clients},
		{"keys", &o.Keys},
		{"pipeline", &o.Pipeline},
		{"etcd-users", &o.EtcdUsers},
	}
}

// Keep removes all faults except those with the given indices.
func (p *Plan) Keep(indices []int) {
	p.Faults = slices.DeleteFunc(p.Faults, func(f Fault) bool {
		return !slices.Contains(indices, f.Index)
	})
}

// Tail keeps the last lines of a trace.
type Tail struct {
	Size  int // 0: all lines
	lines []string
	next  int
}

// Add adds a line. Its method value can be used as a trace function.
func (t *Tail) Add(format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	if t.Size == 0 || len(t.lines) < t.Size {
		t.lines = append(t.lines, line)
		return
	}
	t.lines[t.next] = line
	t.next = (t.next + 1) % len(t.lines)
}

// Lines returns the last lines, oldest first.
func (t *Tail) Lines() []string { return slices.Concat(t.lines[t.next:], t.lines[:t.next]) }
