package main

import (
	"path"
	"regexp"
)

// localLink matches a Markdown link to a file. Its groups are the text and the file.
var localLink = regexp.MustCompile(`\[([^\[\]]*)\]\(([^:#)\s]+)(?:#[^)\s]*)?\)`)

// readManual returns the manual, and the pages and examples to which it links.
func readManual(source string) ([]file, error) {
	files, err := readFiles(source, "README.md", "CHANGELOG.md", "SECURITY.md", "docs",
		"ARCHITECTURE.md", "CONTRIBUTING.md", "bench/README.md", "bench/details.md",
		"test/interop/README.md", "test/interop/platforms/README.md", "lab/scenarios/README.md",
		"lab/sim/README.md", "examples/go", "examples/python/*.py",
		"examples/java/pom.xml", "examples/java/src")
	if err != nil {
		return nil, err
	}
	packaged := map[string]bool{}
	for _, f := range files {
		for name := f.name; name != "."; name = path.Dir(name) {
			packaged[name] = true
		}
	}
	for i, f := range files {
		if path.Ext(f.name) == ".md" {
			files[i].data = withoutSourceLinks(f, packaged)
		}
	}
	return files, nil
}

// withoutSourceLinks returns a page in which links to the source code are plain text. A link to
// another page stays, so that the test of the packages notices if that page is missing.
func withoutSourceLinks(page file, packaged map[string]bool) []byte {
	return localLink.ReplaceAllFunc(page.data, func(link []byte) []byte {
		parts := localLink.FindSubmatch(link)
		target := path.Join(path.Dir(page.name), string(parts[2]))
		if packaged[target] || path.Ext(target) == ".md" {
			return link
		}
		return parts[1]
	})
}
