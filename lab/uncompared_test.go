package lab

import (
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// comparedScenarios returns the scenarios that the tests of package report compare with real
// servers.
func comparedScenarios(t *testing.T) (all []*Scenario) {
	for _, dir := range []string{"scenarios/measured", "../test/harness/failover/steps"} {
		files, err := filepath.Glob(dir + "/*.txt")
		require.NoError(t, err)
		for _, file := range files {
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			sc, err := ParseScenario(file, string(text))
			require.NoError(t, err)
			all = append(all, sc)
		}
	}
	return all
}

func TestEachStepIsComparedOrListed(t *testing.T) {
	language := []string{"cold", "on"}
	for _, v := range verbs() {
		language = append(language, v.name)
	}
	for _, s := range strategies {
		language = append(language, string(s))
	}
	scenarios := comparedScenarios(t)
	manual, _ := manualExample(t)
	for _, system := range Systems() {
		var compared []string
		for _, sc := range scenarios {
			if sc.uncompared(system) == nil { // otherwise the real system does not run it
				compared = append(compared, sc.features()...)
			}
		}
		for _, word := range language {
			reason := uncomparable[word] + uncomparable[system+" "+word]
			assert.NotEqual(t, slices.Contains(compared, word), reason != "",
				"%s: %q needs either a scenario in test/harness/failover/steps, or a reason in "+
					"uncomparable", system, word)
			assert.Contains(t, manual, reason)
		}
	}
}

// Real clients run with each option of a group, and without it.
func TestEachClientOptionIsCompared(t *testing.T) {
	scenarios := comparedScenarios(t)
	for _, field := range reflect.VisibleFields(reflect.TypeFor[Group]()) {
		used := map[bool]bool{}
		for _, sc := range scenarios {
			for _, g := range sc.Groups {
				used[!reflect.ValueOf(g).FieldByIndex(field.Index).IsZero()] = true
			}
		}
		assert.True(t, used[true] && (used[false] || field.Name == "Count"), field.Name)
	}
}
