package lab

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// trigger is a step that waits for an event on the leader.
type trigger struct {
	step *Step
	on   Kind
}

func (w *world) scheduleSteps() {
	for i := range w.sc.Steps {
		st := &w.sc.Steps[i]
		at := st.At
		if st.Spread > 0 {
			at += Micros(w.random.fault.Int64N(int64(st.Spread)))
		}
		w.at(w.startTime+at, func() {
			if st.On != "" {
				w.triggers = append(w.triggers, &trigger{st, st.On})
				return
			}
			w.runStep(st)
		})
	}
}

// runTriggers runs the steps that have waited for event e, right after it.
func (w *world) runTriggers(e *Event) {
	for i := 0; i < len(w.triggers); i++ {
		t := w.triggers[i]
		proposesNoCommand := t.on == Propose && e.Command == 0
		servesAsLearner := t.on == Serve && e.Name != "leads"
		if e.Kind != t.on || e.Server != w.leaderID() || proposesNoCommand || servesAsLearner {
			continue
		}
		w.triggers = slices.Delete(w.triggers, i, i+1)
		i--
		w.after(0, func() { w.runStep(t.step) })
	}
}

func (w *world) runStep(st *Step) {
	if w.ended {
		return
	}
	v, err := verbOf(st)
	if err != nil {
		w.reportViolation("%s: %v", st.Text, err)
		return
	}
	if slices.Contains(st.Args, "leader") && w.leaderID() == 0 {
		w.stats.missedLeader++
	}
	a := newArgs(w, st.Args)
	w.currentStep = st.Text
	detail := v.do(w, a)
	text := st.Text
	if detail != "" {
		text += ": " + w.sc.withSites(detail)
	}
	harmless := slices.Contains([]string{"call", "start", "heal", "burst"}, st.Verb)
	w.mark(text, !harmless && !st.describesSites() && !strings.Contains(detail, formatServers(nil)))
}

// args are the arguments of a step. The servers are resolved when the step runs.
type args struct {
	left, right []int
	both        bool // the sides are joined by -, which means both directions
	factor      float64
	words       []string
}

// verb is an action that a step can perform. do returns a text for the run's marks.
type verb struct {
	name string
	do   func(w *world, a *args) string
}

func verbs() []verb {
	return []verb{
		{"call", callServer},
		{"crash", func(w *world, a *args) string { return w.crashServers(a.left, false) }},
		{"power", func(w *world, a *args) string { return w.crashServers(a.left, true) }},
		{"start", startServers},
		{"pause", pauseServers},
		{"restart", restartServers},
		{"isolate", func(w *world, a *args) string {
			w.stats.countFault(w, len(a.left) > 0)
			w.isolate(a.left)
			return formatServers(a.left)
		}},
		{"cut", cutLinks},
		{"heal", restoreLinks},
		{"disk", func(w *world, a *args) string {
			for _, id := range a.left {
				w.countChange(a.factor > cmp.Or(w.servers[id-1].disk.delayFactor, 1))
				w.servers[id-1].disk.delayFactor = a.factor
				w.record(Event{
					Kind:   SlowDisk,
					Server: id,
					Index:  -1,
					Note:   fmt.Sprintf("%g times as slow", a.factor),
				})
			}
			return formatServers(a.left)
		}},
		{"link", slowLinks},
		{"clock", func(w *world, a *args) string {
			for _, id := range a.left {
				w.countChange(a.factor != 1)
				w.servers[id-1].setClockRate(a.factor)
				w.record(Event{
					Kind:   Clock,
					Server: id,
					Index:  -1,
					Note: fmt.Sprintf("runs at %g "+
						"times the normal speed", a.factor),
				})
			}
			return formatServers(a.left)
		}},
		{"flap", flapLinks},
		byzantineVerb(Equivocate), byzantineVerb(Forge), byzantineVerb(Mute),
		{"add", func(w *world, a *args) string { return w.changeVoters(a.left, true) }},
		{"remove", func(w *world, a *args) string { return w.changeVoters(a.left, false) }},
		{"burst", func(w *world, a *args) string {
			n, _ := strconv.Atoi(a.words[0])
			w.sendBurst(n)
			return ""
		}},
	}
}

func callServer(w *world, a *args) string {
	if len(a.left) == 0 {
		return "no server"
	}
	w.names[a.words[len(a.words)-1]] = a.left[0]
	return formatServers(a.left[:1])
}

// countChange counts a new speed as a fault if it is worse. One at time 0 describes the sites.
func (w *world) countChange(worse bool) {
	w.stats.countFault(w, worse && w.now > w.startTime)
	if !worse && w.started {
		w.after(0, w.faultEnded)
	}
}

func verbOf(st *Step) (*verb, error) {
	var names []string
	for _, v := range verbs() {
		if v.name == st.Verb {
			return &v, nil
		}
		names = append(names, v.name)
	}
	if st.Verb == "partition" {
		names = []string{"isolate", "cut"}
	}
	return nil, fmt.Errorf("unknown action %q: expected one of %s", st.Verb,
		strings.Join(names, ", "))
}

// check returns an error if the step is not valid. Names in it must be defined by a step of the
// scenario.
func (st *Step) check(sc *Scenario) error {
	if _, err := verbOf(st); err != nil {
		return err
	}
	if st.Verb == "flap" {
		if _, _, _, err := parseFlap(st.Args); err != nil {
			return err
		}
	}
	takesLength := st.Verb == "pause" || st.Verb == "restart"
	if length, err := parseLength(st.Args); takesLength && err != nil {
		return err
	} else if st.Verb == "pause" && length == 0 {
		return errors.New("expected SERVERS for TIME")
	}
	if st.Verb == "burst" {
		if len(st.Args) != 1 {
			return errors.New("expected a number")
		}
		if n, err := strconv.Atoi(st.Args[0]); err != nil || n < 1 || n > 10000 {
			return fmt.Errorf("%q: expected a number of writes", st.Args[0])
		}
		return nil
	}
	for i := 0; i < len(st.Args); i++ {
		w := st.Args[i]
		switch {
		case slices.Contains(
			[]string{"leader", "followers", "others", "all", "down", "spares", ">", "-"}, w):
		case w == "server" || w == "follower":
			i++
			if i == len(st.Args) {
				return fmt.Errorf("expected a number after %s", w)
			}
			if n, err := strconv.Atoi(st.Args[i]); err != nil || n < 1 || n > sc.Servers+sc.Spares {
				return fmt.Errorf("%s %s does not exist", w, st.Args[i])
			}
		case strings.HasPrefix(w, "x") && isFactor(w[1:]):
		case st.Verb == "flap" && slices.Contains([]string{"off", "on", "times"}, w),
			takesLength && w == "for":
			i++
		case st.Verb == "call" && i == len(st.Args)-1:
		case sc.definesName(w):
		case strings.HasPrefix(w, "x"):
			return fmt.Errorf("%q: expected a server, or a factor above x0 and up to x1000", w)
		default:
			return fmt.Errorf("%q: expected a server", w)
		}
	}
	return st.checkRequiredArgs()
}

// checkRequiredArgs returns an error if servers are missing. A missing factor means x1.
func (st *Step) checkRequiredArgs() error {
	words := slices.DeleteFunc(slices.Clone(st.Args), func(w string) bool {
		return strings.HasPrefix(w, "x") && isFactor(w[1:])
	})
	separator := slices.IndexFunc(words, func(w string) bool { return w == ">" || w == "-" })
	switch {
	case len(words) == 0 && st.Verb != "heal", len(words) == 2 && words[0] == "for":
		return errors.New("expected servers")
	case (st.Verb == "cut" || st.Verb == "link") && (separator < 1 || separator == len(words)-1):
		return errors.New("expected servers on both sides of > or -")
	}
	return nil
}

// definesName reports whether a step of the scenario gives a server this name.
func (sc *Scenario) definesName(name string) bool {
	return slices.ContainsFunc(sc.Steps, func(s Step) bool {
		return s.Verb == "call" && len(s.Args) > 0 && s.Args[len(s.Args)-1] == name
	})
}

func isFactor(s string) bool {
	f, err := strconv.ParseFloat(s, 64)
	return err == nil && f > 0 && f <= 1000
}

// newArgs parses the arguments of a step and resolves the servers.
func newArgs(w *world, words []string) *args {
	a := &args{factor: 1, words: words}
	side := &a.left
	add := func(ids ...int) {
		for _, id := range ids {
			if !slices.Contains(*side, id) {
				*side = append(*side, id)
			}
		}
	}
	for i := 0; i < len(words); i++ {
		word := words[i]
		switch {
		case word == ">" || word == "-":
			a.both = word == "-"
			side = &a.right
		case (word == "server" || word == "follower") && i+1 < len(words):
			i++
			n, _ := strconv.Atoi(words[i])
			if word == "server" {
				add(n)
			} else if fs := w.followers(); n <= len(fs) {
				add(fs[n-1])
			}
		case word == "off" || word == "on" || word == "times" || word == "for":
			i++
		case strings.HasPrefix(word, "x") && isFactor(word[1:]):
			a.factor, _ = strconv.ParseFloat(word[1:], 64)
		default:
			add(w.resolveServers(word, a.left)...)
		}
	}
	return a
}

// resolveServers returns the servers that a word stands for. The word "others" stands for all
// servers that are not in except.
func (w *world) resolveServers(word string, except []int) []int {
	switch word {
	case "leader":
		if l := cmp.Or(w.plannedLeader, w.leaderID()); l != 0 {
			return []int{l}
		}
		return nil
	case "followers":
		return w.followers()
	case "all", "others", "down", "spares":
		var ids []int
		for _, s := range w.servers {
			switch {
			case word == "others" && slices.Contains(except, s.id), word == "down" && s.up,
				word == "spares" && s.id <= w.sc.Servers,
				word == "all" && s.id > w.sc.Servers:
			default:
				ids = append(ids, s.id)
			}
		}
		return ids
	}
	if id, ok := w.names[word]; ok {
		return []int{id}
	}
	return nil
}

func (w *world) crashServers(ids []int, power bool) string {
	ids = slices.DeleteFunc(ids, func(id int) bool { return !w.servers[id-1].up })
	w.stats.countFault(w, len(ids) > 0)
	for _, id := range ids {
		w.servers[id-1].crash(power)
	}
	return formatServers(ids)
}

func startServers(w *world, a *args) string {
	for _, id := range a.left {
		w.servers[id-1].start()
	}
	return formatServers(a.left)
}

// isolate cuts servers off from all others, but not from each other.
func (w *world) isolate(ids []int) {
	w.forEachLink(ids, w.resolveServers("others", ids), func(a, b int) {
		w.cut(a, b)
		w.cut(b, a)
	})
}

func (w *world) forEachLink(left, right []int, do func(a, b int)) {
	for _, a := range left {
		for _, b := range right {
			if a != b {
				do(a, b)
			}
		}
	}
}

// forEachDirection calls do for the links from left to right, and with "-" also for those back.
func (a *args) forEachDirection(w *world, do func(from, to int)) {
	w.forEachLink(a.left, a.right, func(x, y int) {
		do(x, y)
		if a.both {
			do(y, x)
		}
	})
}

func cutLinks(w *world, a *args) string {
	w.stats.countFault(w, len(a.left) > 0 && len(a.right) > 0)
	a.forEachDirection(w, w.cut)
	return formatServers(a.left) + " from " + formatServers(a.right)
}

// restoreLinks removes all cuts of the given servers, or of all servers.
func restoreLinks(w *world, a *args) string {
	ids := a.left
	if len(a.words) == 0 {
		ids = w.resolveServers("others", nil) // unlike "all", this includes the spares
	}
	w.restoreAllLinks(ids)
	if len(a.words) == 0 {
		return ""
	}
	return formatServers(ids)
}

func (w *world) restoreAllLinks(ids []int) {
	for from := range w.cuts {
		for to, n := range w.cuts[from] {
			for ; n > 0 && (slices.Contains(ids, from+1) || slices.Contains(ids, to+1)); n-- {
				w.restoreLink(from+1, to+1)
			}
		}
	}
}

func slowLinks(w *world, a *args) string {
	a.forEachDirection(w, func(x, y int) {
		w.countChange(a.factor > cmp.Or(w.delayFactor[x-1][y-1], 1))
		w.delayFactor[x-1][y-1] = a.factor
		w.record(Event{
			Kind:   SlowLink,
			Server: x,
			Peer:   y,
			Index:  -1,
			Note:   fmt.Sprintf("%g times as slow", a.factor),
		})
	})
	return formatServers(a.left) + " to " + formatServers(a.right)
}

// parseFlap parses "off TIME on TIME times N".
func parseFlap(words []string) (off, on Micros, times int, err error) {
	times = 1
	for i := 0; i+1 < len(words); i++ {
		switch words[i] {
		case "off":
			off, err = parseTime(words[i+1])
		case "on":
			on, err = parseTime(words[i+1])
		case "times":
			times, err = parseNumber(words[i+1])
		}
		if err != nil {
			return 0, 0, 0, err
		}
	}
	if off <= 0 || times < 1 || times > 100 {
		return 0, 0, 0, errors.New("expected off TIME on TIME times N")
	}
	return off, on, times, nil
}

// flapLinks isolates servers several times for a while.
func flapLinks(w *world, a *args) string {
	off, on, times, _ := parseFlap(a.words)
	step := w.currentStep
	for i := range times {
		at := Micros(i) * (off + on)
		w.after(at, func() {
			w.currentStep = step
			w.stats.countFault(w, len(a.left) > 0)
			w.isolate(a.left)
		})
		w.after(at+off, func() { w.restoreAllLinks(a.left) })
	}
	return formatServers(a.left)
}

const noLeader = "there is no leader"

// refusal returns a function that reports that a system has refused the current step.
func (w *world) refusal() func(reason string) {
	step := w.currentStep
	return func(reason string) {
		w.refusals = append(w.refusals, fmt.Sprintf("%q (%s)", step, reason))
	}
}

// changeVoters adds voters to the ensemble or removes them.
func (w *world) changeVoters(ids []int, add bool) string {
	if usesSlots(w.protocol.Name()) {
		return "ignored"
	}
	if len(ids) == 0 && w.runsSystem() {
		return formatServers(ids)
	}
	l := w.leaderID()
	if l == 0 {
		if w.runsSystem() {
			w.refusal()(noLeader)
		}
		return noLeader
	}
	voters := slices.Clone(w.servers[l-1].node.State().Voters)
	for _, id := range ids {
		voters = slices.DeleteFunc(voters, func(v int) bool { return v == id })
		if add {
			voters = append(voters, id)
		}
	}
	if len(voters) == 0 && !w.runsSystem() {
		return "ignored, because no voter would remain"
	}
	slices.Sort(voters)
	step := w.currentStep
	w.servers[l-1].run(func() {
		w.currentStep = step
		w.servers[l-1].node.Change(voters)
	})
	return formatServers(ids)
}
