package doctor

import (
	"fmt"
	"slices"
	"strings"
)

// Verdict says whether zebu can replace the examined servers. Scripts read it as JSON.
type Verdict struct {
	Ready bool   `json:"ready"`
	Text  string `json:"text"`
}

// obstacleRules are the warnings that stand in the way of a migration.
var obstacleRules = []rule{oldVersion, unknownScheme, lostSetting, smallBuffer}

// judgeMigration returns the verdict for an ensemble whose zoo.cfg was examined.
func judgeMigration(state *State, all []Finding) *Verdict {
	var obstacles []string
	for _, f := range all {
		r := rule{f.Severity, f.Check, f.Hint}
		blocks := f.Severity == Problem || slices.Contains(obstacleRules, r)
		if blocks && !slices.Contains(obstacles, f.Check) {
			obstacles = append(obstacles, f.Check)
		}
	}
	if len(obstacles) > 0 {
		return &Verdict{false, "not ready. First resolve the findings about: " +
			strings.Join(obstacles, ", ") + "."}
	}
	text := "ready. zebu can replace these servers one at a time, with this zoo.cfg."
	switch {
	case !state.hasApache():
		text = "done. These servers run zebu, and this zoo.cfg is valid for it."
	case len(state.Servers) == 1:
		text = "ready. zebu can replace this server, with this zoo.cfg."
	}
	if n := len(state.ConfigWarnings); n > 0 {
		text += fmt.Sprintf(" Read the notes on its settings first (%d).", n)
	}
	if t := state.tree; t == nil || t.incomplete || t.forbidden > 0 || state.treeErr != nil {
		text += " The ACLs of some nodes were not examined."
	}
	return &Verdict{true, text}
}
