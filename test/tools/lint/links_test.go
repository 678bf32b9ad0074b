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
			hasMoved := strings.HasPrefix(prose(t, page), "# This page has moved")
			if name != "README.md" && !hasMoved && !strings.Contains(index, "]("+name) {
				t.Errorf("docs/README.md does not link to %s", name)
			}
		}
	}
}

// releasedLinks are the places in docs that released programs and their files name. A renamed
// section keeps its old anchor as an HTML element.
const releasedLinks = `
	backup.md bitnami.md#moving-an-etcd-of-several-members bitnami.md#zookeeper
	cli.md#servers-and-credentials clickhouse.md#the-path-keeper compatibility.md copy.md
	discovery.md etcd.md history.md incidents.md install.md#containers kafka.md monitoring.md
	operations.md operations.md#changing-an-ensemble operations.md#settings production.md
	protocol/election.md#quorums recovery.md recovery.md#a-member-stays-outside
	recovery.md#the-znodes-differ recovery.md#there-is-no-leader reference/adminserver.md
	reference/adminserver.md#the-local-socket reference/adminserver.md#viewers
	reference/adminserver.md#who-may-do-what reference/charts.md#scaling
	reference/charts.md#what-is-not-supported reference/compatibility.md
	reference/limits.md#what-a-client-gets reference/metrics.md
	reference/migration.md#moving-to-zebus-own-unit
	reference/recipes.md#the-end-of-sequence-numbers reference/recipes.md#the-end-of-versions
	reference/resources.md#snapshots reference/servers.md#many-observers
	reference/servers.md#starting-a-server reference/servers.md#two-servers-and-an-oracle
	reference/tls.md#key-stores-and-trust-stores reference/tls.md#revocation-lists
	reference/tls.md#tls-between-servers replace-zookeeper.md#going-back security.md#certificates
	sites.md#keeping-the-leader-near-the-clients sizing.md#disk
	troubleshooting.md#zebudigestmismatch`

func TestReleasedLinksKeepWorking(t *testing.T) {
	for link := range strings.FieldsSeq(releasedLinks) {
		page, anchor, hasAnchor := strings.Cut(link, "#")
		path := filepath.Join(root, "docs", page)
		isAlias := strings.Contains(prose(t, path), `<a id="`+anchor+`"></a>`)
		if hasAnchor && !isAlias && !slices.Contains(sections(t, path), "#"+anchor) {
			t.Errorf("docs/%s has no section %s", page, anchor)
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
