package lint

import (
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestPackagesSayWhoMayUseThem checks the comments of the packages that other modules can import.
func TestPackagesSayWhoMayUseThem(t *testing.T) {
	comments := map[string]string{}
	for _, path := range goFiles(t) {
		dir := filepath.Dir(path)
		isInternal := slices.Contains(strings.Split(filepath.ToSlash(dir), "/"), "internal")
		if isInternal || strings.HasSuffix(path, "_test.go") {
			continue
		}
		mode := parser.PackageClauseOnly | parser.ParseComments
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, mode)
		require.NoError(t, err)
		if file.Name.Name != "main" {
			comments[dir] += strings.Join(strings.Fields(file.Doc.Text()), " ")
		}
	}
	const yes, no = "Other modules may use this package", "not meant for other modules"
	for dir, comment := range comments {
		assert.NotEqual(t, strings.Contains(comment, no), strings.Contains(comment, yes),
			"the comment of %s must say either %q or %q", dir, yes, no)
	}
}
