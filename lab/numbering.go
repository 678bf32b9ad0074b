package lab

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
)

// A scenario's server numbers name sites, and must not decide a result. But ZAB breaks ties by id,
// and the highest id leads first. So each seed gives the sites other ids, and the run's output is
// translated back to the scenario's numbers.

// forSeed returns the scenario in terms of the ids that a seed gives to its servers. Successive
// seeds rotate the first leader over the sites, unless the scenario places it, and try each order
// of the other voters. Spares exchange their ids with each other.
func (sc *Scenario) forSeed(seed uint64) *Scenario {
	if !sc.namesServers() || sc.startsInOrder() {
		return sc
	}
	var sites, spares []int
	for _, site := range sc.canonicalOrder() {
		if site <= sc.Servers {
			sites = append(sites, site)
		} else {
			spares = append(spares, site)
		}
	}
	first := slices.Index(sites, sc.leader)
	if first < 0 {
		first = int((seed - 1) % uint64(len(sites)))
	}
	leader := sites[first]
	others := slices.Delete(sites, first, first+1)

	c := *sc
	c.sites = slices.Concat(permute(others, seed-1), []int{leader}, permute(spares, seed-1))
	c.Groups, c.Steps = slices.Clone(sc.Groups), slices.Clone(sc.Steps)
	for i := range c.Groups {
		c.Groups[i].Home = c.id(c.Groups[i].Home)
	}
	for i := range c.Steps {
		c.Steps[i].Args = slices.Clone(c.Steps[i].Args)
		for at, site := range c.Steps[i].serverNumbers {
			c.Steps[i].Args[at] = strconv.Itoa(c.id(site))
		}
	}
	return &c
}

// permute gives the sites their nth order. The last place, which wins ties, changes most often.
func permute(sites []int, n uint64) []int {
	for left := uint64(len(sites)); left > 1; left-- {
		last, chosen := left-1, left-1-n%left
		sites[last], sites[chosen] = sites[chosen], sites[last]
		n /= left
	}
	return sites
}

// rotation returns a number below n for a seed. Successive seeds cover all of them evenly, and in
// all combinations with a rotation of forSeed.
func (w *world) rotation(n int) int {
	if w.sc.ownElection || n < 1 {
		return 0
	}
	return int((w.seed - 1 + (w.seed-1)/uint64(n)) % uint64(n))
}

// serverNumbers yields the index and value of each N of "server N" in the step's arguments.
func (st *Step) serverNumbers(yield func(at, n int) bool) {
	for at := 1; at < len(st.Args); at++ {
		n, err := strconv.Atoi(st.Args[at])
		if err == nil && st.Args[at-1] == "server" && !yield(at, n) {
			return
		}
	}
}

// namesServers reports whether the scenario refers to a server by its number. A single spare has no
// other id to take.
func (sc *Scenario) namesServers() bool {
	for i := range sc.Steps {
		for _, n := range sc.Steps[i].serverNumbers {
			if n <= sc.Servers || sc.Spares > 1 {
				return true
			}
		}
	}
	hasHome := func(g Group) bool { return g.Home != 0 }
	return sc.leader != 0 || slices.ContainsFunc(sc.Groups, hasHome)
}

// startsInOrder reports whether the scenario is about the ids in the first election: it is cold,
// and starts numbered servers one after the other.
func (sc *Scenario) startsInOrder() bool {
	startsNumbered := func(st Step) bool {
		return st.Verb == "start" && slices.Contains(st.Args, "server")
	}
	at := slices.IndexFunc(sc.Steps, func(st Step) bool { return st.Verb == "start" })
	return sc.Cold && at >= 0 && startsNumbered(sc.Steps[at]) &&
		slices.ContainsFunc(sc.Steps, func(st Step) bool {
			return startsNumbered(st) && st.At > sc.Steps[at].At
		})
}

// canonicalOrder sorts the sites by what the scenario says about them. So a seed gives a site the
// same id whichever number it has. Sites that look alike keep the order of their numbers.
func (sc *Scenario) canonicalOrder() (order []int) {
	facts := sc.siteFacts()
	keys := map[int]string{}
	for a := 1; a <= sc.Servers+sc.Spares; a++ {
		var links []string
		for b := 1; b <= sc.Servers+sc.Spares; b++ {
			links = append(links, facts[[2]int{a, b}]+facts[[2]int{b, a}]+facts[[2]int{b, b}])
		}
		slices.Sort(links)
		keys[a] = fmt.Sprint(facts[[2]int{a, a}], links)
	}
	for len(keys) > 0 {
		sites := slices.Sorted(maps.Keys(keys))
		least := slices.Min(slices.Collect(maps.Values(keys)))
		next := sites[slices.IndexFunc(sites, func(a int) bool { return keys[a] == least })]
		order = append(order, next)
		delete(keys, next)
		for a := range keys { // the links to the sorted sites tell the others apart
			keys[a] += facts[[2]int{a, next}] + facts[[2]int{next, a}]
		}
	}
	return order
}

// siteFacts describes each link from one site to another, and each site as a link to itself. The
// texts contain no server numbers, and have times instead of factors.
func (sc *Scenario) siteFacts() map[[2]int]string {
	w := newWorld(sc, zabProtocol{}, 1, false) // nothing runs, so roles match no server
	facts := map[[2]int]map[string]Micros{}
	for _, a := range w.servers {
		for _, b := range w.servers {
			facts[[2]int{a.id, b.id}] = map[string]Micros{"0 link": sc.Latency}
		}
		facts[[2]int{a.id, a.id}] = map[string]Micros{"0 disk": sc.Fsync}
	}
	for _, st := range sc.Steps {
		a, verb, unit := newArgs(w, st.Args), st.Verb, sc.Latency
		switch verb {
		case "call":
			callServer(w, a)
			continue
		case "isolate":
			verb, a.both, a.right = "cut", true, w.resolveServers("others", a.left)
		case "disk":
			unit = sc.Fsync
		}
		key, value := fmt.Sprint(st.At, " ", verb), scale(unit, a.factor)
		a.forEachDirection(w, func(x, y int) { facts[[2]int{x, y}][key] = value })
		if len(a.left) == 0 || len(a.right) == 0 {
			for _, x := range slices.Concat(a.left, a.right) {
				facts[[2]int{x, x}][key] = value
			}
		}
	}
	for _, g := range sc.Groups {
		if home := g.Home; home != 0 {
			g.Home = 0
			facts[[2]int{home, home}][fmt.Sprint(g)]++
		}
	}
	texts := map[[2]int]string{}
	for link, f := range facts {
		texts[link] = fmt.Sprint(f)
	}
	return texts
}

// id returns the id of the server with a number of the scenario.
func (sc *Scenario) id(site int) int {
	if at := slices.Index(sc.sites, site); at >= 0 {
		return at + 1
	}
	return site
}

// site returns the scenario's number for the server with an id.
func (sc *Scenario) site(id int) int {
	if id < 1 || id > len(sc.sites) {
		return id
	}
	return sc.sites[id-1]
}

var (
	serverList = regexp.MustCompile(`\b(servers?|voters|leader) \[?\d+((, | and | )\d+)*`)
	number     = regexp.MustCompile(`\d+`)
)

// withSites replaces the ids in a text for readers with the scenario's numbers.
func (sc *Scenario) withSites(text string) string {
	if sc.sites == nil {
		return text
	}
	return serverList.ReplaceAllStringFunc(text, func(list string) string {
		return number.ReplaceAllStringFunc(list, func(digits string) string {
			id, _ := strconv.Atoi(digits)
			return strconv.Itoa(sc.site(id))
		})
	})
}

// useSites translates the commands of a run to the scenario's numbers, which its events have.
func (sc *Scenario) useSites(r *Run) {
	for site := range sc.sites {
		r.IDs = append(r.IDs, sc.id(site+1))
	}
	for i := range r.Commands {
		c := &r.Commands[i]
		c.Server, c.Why = sc.site(c.Server), sc.withSites(c.Why)
	}
}
