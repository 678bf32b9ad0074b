package lint

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	codeBlock = regexp.MustCompile("(?s)```.*?```")
	localLink = regexp.MustCompile(`\]\(([^:#)\s]*)(#[^)\s]*)?\)`)
	alertRule = regexp.MustCompile(`- alert: (\w+)\n((?: {8}.*\n)*)`)
)

// TestLinksLeadSomewhere checks the links between Markdown pages, with their sections.
func TestLinksLeadSomewhere(t *testing.T) {
	for _, page := range filesWithSuffix(t, ".md") {
		for _, link := range localLink.FindAllStringSubmatch(prose(t, page), -1) {
			target, anchor := page, link[2]
			if link[1] != "" {
				target = filepath.Join(filepath.Dir(page), link[1])
			}
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s has a broken link: %v", page, err)
				continue
			}
			hasSections := filepath.Ext(target) == ".md"
			if anchor != "" && hasSections && !slices.Contains(sections(t, target), anchor) {
				t.Errorf("%s links to %s%s, which is not a section", page, link[1], anchor)
			}
		}
	}
}

func TestIndexHasAllPages(t *testing.T) {
	index := prose(t, filepath.Join(root, "docs/README.md"))
	for _, folder := range []string{"", "reference/"} {
		pages, err := filepath.Glob(filepath.Join(root, "docs", folder, "*.md"))
		require.NoError(t, err)
		for _, page := range pages {
			name := folder + filepath.Base(page)
			if name != "README.md" && !strings.Contains(index, "]("+name) {
				t.Errorf("docs/README.md does not link to %s", name)
			}
		}
	}
}

// TestReleasedLinksKeepWorking checks the places in docs to which the messages, alerts and manual
// of the latest release link. The file lists each page, followed by its anchors. A section that was
// renamed or removed keeps its anchor as an HTML element.
func TestReleasedLinksKeepWorking(t *testing.T) {
	var page, text string
	var anchors []string
	for word := range strings.FieldsSeq(prose(t, "testdata/released-links.txt")) {
		id, isAnchor := strings.CutPrefix(word, "#")
		if !isAnchor {
			page = filepath.Join(root, "docs", word)
			text, anchors = prose(t, page), sections(t, page)
		} else if !slices.Contains(anchors, word) && !strings.Contains(text, `<a id="`+id+`">`) {
			t.Errorf("%s has no section %s", page, word)
		}
	}
}

func TestEachAlertIsExplained(t *testing.T) {
	explained := sections(t, filepath.Join(root, "docs/troubleshooting.md"))
	rules := prose(t, filepath.Join(root, "dist/monitoring/alerts.yml"))
	alerts := alertRule.FindAllStringSubmatch(rules, -1)
	require.NotEmpty(t, alerts, "found no alerts")
	for _, alert := range alerts {
		anchor := "#" + strings.ToLower(alert[1])
		if !slices.Contains(explained, anchor) {
			t.Errorf("docs/troubleshooting.md has no section %s", alert[1])
		}
		if !strings.Contains(alert[2], "/docs/troubleshooting.md"+anchor+"\n") {
			t.Errorf("the alert %s does not link to its section", alert[1])
		}
	}
}

// prose returns the text of a file without its code blocks.
func prose(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return codeBlock.ReplaceAllString(string(text), "")
}

// sections returns the anchors of a page's headings, such as "#first-steps".
func sections(t *testing.T, page string) []string {
	t.Helper()
	var anchors []string
	for _, h := range heading.FindAllStringSubmatch(prose(t, page), -1) {
		words := notInAnchor.ReplaceAllString(strings.ToLower(h[1]), "")
		anchors = append(anchors, "#"+strings.ReplaceAll(words, " ", "-"))
	}
	return anchors
}
