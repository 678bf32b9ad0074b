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
	// IsPartial says that some nodes were not examined.
	IsPartial bool `json:"-"`
}

// obstacleRules are the warnings that stand in the way of a migration.
var obstacleRules = []rule{
	oldVersion, unknownScheme, lostSetting, smallBuffer, newerSetting, vendorSetting,
}

func (f *Finding) isObstacle() bool {
	r := rule{f.Severity, f.Check, f.Hint}
	return f.Severity == Problem || slices.Contains(obstacleRules, r)
}

// EnsembleObstacles returns the findings that stand in the way of a migration, except those that
// 'zebu migrate' finds in the configuration itself.
func (r *Report) EnsembleObstacles() (obstacles []Finding) {
	ofConfig := []string{configError.hint, lostSetting.hint, newerSetting.hint, vendorSetting.hint}
	for _, f := range r.Findings {
		if f.isObstacle() && !slices.Contains(ofConfig, f.Hint) {
			obstacles = append(obstacles, f)
		}
	}
	return obstacles
}

// judgeMigration returns the verdict for an ensemble whose zoo.cfg was examined.
func judgeMigration(state *State, all []Finding) *Verdict {
	var obstacles []string
	for _, f := range all {
		if f.isObstacle() && !slices.Contains(obstacles, f.Check) {
			obstacles = append(obstacles, f.Check)
		}
	}
	t := state.tree
	isPartial := t == nil || t.incomplete || t.forbidden > 0 || state.treeErr != nil
	if len(obstacles) > 0 {
		text := "not ready. First resolve the findings about: " +
			strings.Join(obstacles, ", ") + "."
		return &Verdict{Text: text, IsPartial: isPartial}
	}
	if n := state.unseenVoters(); !state.hasApache() && (n > 0 || len(state.Servers) == 0) {
		text := fmt.Sprintf("unknown. %d of the voters could not be asked, and may still run "+
			"ZooKeeper: list the client ports of all members in --server.", max(1, n))
		return &Verdict{Text: text, IsPartial: isPartial}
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
	if slices.ContainsFunc(all, func(f Finding) bool { return f.Hint == stricterExists.hint }) {
		text += " Read the note on exists first."
	}
	if isPartial {
		text += " The ACLs of some nodes were not examined."
	}
	return &Verdict{Ready: true, Text: text, IsPartial: isPartial}
}
