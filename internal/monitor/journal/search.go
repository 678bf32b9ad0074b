package journal

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"zebu/internal/text/nodename"
	"zebu/proto"
)

// DeletedFact is the number of ephemeral nodes or keys that an expiry deletes.
const DeletedFact = "deleted"

// Description returns Text for people to read: Dubbo's encoded names in it are decoded.
func (in *Event) Description() string {
	// A path can be the beginning of another one.
	longestFirst := func(a, b string) int { return cmp.Compare(len(b), len(a)) }
	var pairs []string
	for _, path := range slices.SortedFunc(slices.Values(in.Paths), longestFirst) {
		if decoded := nodename.Decode(path); decoded != path {
			pairs = append(pairs, Quote(path), Quote(decoded))
		}
	}
	if pairs == nil {
		return in.Text
	}
	return strings.NewReplacer(pairs...).Replace(in.Text)
}

// Mentions reports whether the summary or an entry contains a text, in any case.
func (inc *Incident) Mentions(text string) bool {
	return containsFold(inc.Summary, text) ||
		slices.ContainsFunc(inc.Entries, func(e Entry) bool { return e.Mentions(text) })
}

// Mentions reports whether the event contains a text, in any case. Paths count both as they are
// and decoded.
func (in *Event) Mentions(text string) bool {
	has := func(s string) bool { return containsFold(s, text) }
	hasDecoded := func(path string) bool { return has(nodename.Decode(path)) }
	fields := slices.Concat([]string{in.Text, string(in.Kind), in.Client}, in.Users, in.Paths)
	return slices.ContainsFunc(fields, has) || slices.ContainsFunc(in.Paths, hasDecoded) ||
		has(in.Description())
}

func containsFold(s, part string) bool {
	return part == "" || strings.Contains(strings.ToLower(s), strings.ToLower(part))
}

// SearchGaps says why a search for a text in the answers may have missed events. With only, it
// considers no other kinds.
func SearchGaps(answers []Answer, text string, only ...Kind) (notes []string) {
	if text == "" {
		return nil
	}
	isWanted := func(k Kind) bool { return only == nil || slices.Contains(only, k) }
	var omitted, fewPaths, cutPaths int
	for _, e := range Merge(answers) {
		if !isWanted(e.Kind) {
			continue
		}
		omitted += e.Omitted
		switch total, _ := strconv.Atoi(e.Facts[DeletedFact]); {
		case e.Mentions(text):
		case total > len(e.Paths):
			fewPaths++
		case slices.ContainsFunc(e.Paths, isCut):
			cutPaths++
		}
	}
	add := func(n int, format string, args ...any) {
		if n > 0 {
			notes = append(notes, "incomplete search: "+fmt.Sprintf(format, args...))
		}
	}
	const advice = "; 'zebu history' shows every deletion"
	add(fewPaths, "%s kept only %d of the deleted paths"+advice, Count(fewPaths, "event"), MaxNames)
	add(cutPaths, "%s kept only the first %d bytes of a path"+advice,
		Count(cutPaths, "event"), maxName)
	add(omitted, "the rate limits omitted %s"+advice, Count(omitted, "event"))
	for _, a := range answers {
		for _, kind := range Kinds() {
			if n := a.countIfFull(kind); isWanted(kind) {
				add(n, "%s retains only its latest %d events of kind %s",
					NameServers([]proto.ServerID{a.Server}), n, kind)
			}
		}
	}
	return notes
}

// isCut reports whether [cut] has shortened a name.
func isCut(name string) bool { return len(name) > maxName-10 && strings.HasSuffix(name, "...") }

// countIfFull returns how many events of a kind a journal keeps, if the answer has that many.
// Otherwise it returns 0.
func (a *Answer) countIfFull(kind Kind) int {
	n := 0
	for i := range a.Events {
		if a.Events[i].Kind == kind {
			n++
		}
	}
	if n < kinds[kind].keep {
		return 0
	}
	return kinds[kind].keep
}
