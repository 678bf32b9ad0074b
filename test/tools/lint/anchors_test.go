package lint

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	docReference = regexp.MustCompile(`\b(docs/[a-z/-]+\.md)(#[a-z0-9-]+)?`)
	heading      = regexp.MustCompile(`(?m)^#+ (.*)$`)
	notInAnchor  = regexp.MustCompile(`[^a-z0-9 _-]`)
)

// TestDocReferencesExist checks that the pages and sections of docs to which the code refers exist.
func TestDocReferencesExist(t *testing.T) {
	anchors := map[string]string{} // the anchors of each page, separated by spaces
	for _, path := range goFiles(t) {
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		for _, ref := range docReference.FindAllStringSubmatch(string(text), -1) {
			page, anchor := ref[1], ref[2]
			if _, read := anchors[page]; !read {
				doc, err := os.ReadFile(filepath.Join(root, page))
				assert.NoError(t, err, "%s names %s", path, page)
				anchors[page] = " "
				for _, h := range heading.FindAllStringSubmatch(string(doc), -1) {
					anchors[page] += "#" + strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(h[1]), ""), " ", "-") + " "
				}
			}
			if anchor != "" && !strings.Contains(anchors[page], " "+anchor+" ") {
				t.Errorf("%s names %s%s, which is not a section of that page", path, page, anchor)
			}
		}
	}
}
