//go:build mutants

package search

import (
	"strings"
	"testing"

	"zebu/test/tools/mutant"
)

// TestMutants puts back each bug that a search lists, and fails if that search does not find it. It
// needs the patched source, with which "make search" and "make mutants" run it.
func TestMutants(t *testing.T) {
	for _, c := range small {
		if _, err := c.Run(); err != nil {
			t.Fatalf("%s fails without a bug: %v", c.name, err)
		}
		for _, bug := range c.finds {
			t.Run(bug, func(t *testing.T) {
				mutant.Active = bug
				defer func() { mutant.Active = "" }()
				result, err := c.Run()
				switch {
				case err == nil:
					t.Fatalf("%s does not find it in %d states", c.name, result.States)
				case result.States == 0:
					t.Fatalf("%s does not start: %v", c.name, err)
				}
				failure, _, _ := strings.Cut(err.Error(), "\n")
				t.Logf("%s, after %d states: %s", c.name, result.States, failure)
			})
		}
	}
}
