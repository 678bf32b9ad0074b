package report

import (
	"regexp"
	"strings"

	"zebu/lab"
)

var (
	stepTime     = regexp.MustCompile(`^at \S+ (on \S+ )?`)
	factor       = regexp.MustCompile(` x[\d.]+`)
	serverNumber = regexp.MustCompile(`\bserver (\d+)`)
	numbers      = regexp.MustCompile(`\d+`)
	listReplacer = strings.NewReplacer("servers ", "", "server ", "", ", ", " ", "and ", "")
)

// Steps returns the steps of a scenario in short form for the diagram. For example, "at 600ms crash
// old: server 5" becomes "crash S5". It leaves out steps that only give a server a name.
func Steps(marks []lab.Mark) []lab.Mark {
	short := []lab.Mark{}
	for _, m := range marks {
		text := stepTime.ReplaceAllString(m.Text, "")
		verb, _, _ := strings.Cut(text, " ")
		if verb == "call" {
			continue
		}
		if step, detail, ok := strings.Cut(text, ": "); ok && strings.HasPrefix(detail, "server") {
			text = verb + " " + numbers.ReplaceAllString(listReplacer.Replace(detail),
				"S$0") + factor.FindString(step)
		}
		text = serverNumber.ReplaceAllString(text, "S$1")
		short = append(short, lab.Mark{At: m.At, Text: text})
	}
	return short
}
