package lint

import (
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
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
		if err != nil {
			t.Fatal(err)
		}
		if file.Name.Name != "main" {
			comments[dir] += strings.Join(strings.Fields(file.Doc.Text()), " ")
		}
	}
	const yes, no = "Other modules may use this package", "not meant for other modules"
	for dir, comment := range comments {
		if strings.Contains(comment, yes) == strings.Contains(comment, no) {
			t.Errorf("the comment of %s must say either %q or %q", dir, yes, no)
		}
	}
}
