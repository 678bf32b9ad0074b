package main

import (
	_ "embed"
	"fmt"
	"strings"

	"zebu/test/tools/mutant"
)

const survivorsFile = "test/tools/mutant/measure/survivors.txt"

//go:embed survivors.txt
var survivors string

// keyOf returns the line that lists a mutation as a survivor.
func keyOf(m mutant.Mutation) string { return m.File + ": " + m.Change }

// parseSurvivors returns the listed keys. A paragraph has one or more of them, and then their
// reason, which is indented.
func parseSurvivors(text string) (map[string]bool, error) {
	listed := map[string]bool{}
	unexplained := ""
	for line := range strings.SplitSeq(text+"\n", "\n") {
		switch {
		case strings.HasPrefix(line, "#"):
		case strings.TrimSpace(line) == "":
			if unexplained != "" {
				return nil, fmt.Errorf("%s has no reason for %s", survivorsFile, unexplained)
			}
		case strings.HasPrefix(line, " "):
			unexplained = ""
		default:
			listed[line], unexplained = true, line
		}
	}
	return listed, nil
}
