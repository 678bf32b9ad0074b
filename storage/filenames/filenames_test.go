package filenames

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestManualHasTheSameFiles(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/files.md")
	require.NoError(t, err)
	table, _, _ := strings.Cut(string(page), "\n## ")
	var documented []string
	for _, cell := range regexp.MustCompile("(?m)^\\| (`[^|]*(?:\\\\\\|[^|]*)*) \\|").FindAllStringSubmatch(table, -1) {
		for _, name := range regexp.MustCompile("`([\\w.-]+)[^`]*`").FindAllStringSubmatch(cell[1], -1) {
			documented = append(documented, name[1])
		}
	}
	var names []string
	for _, kind := range Table {
		names = append(names, kind.Name)
	}
	assert.Subset(t, names, documented, "the table in the code lacks a file of the manual")
	assert.Subset(t, documented, names, "the manual lacks a file")
}

func TestNoNameLooksLikeZooKeepers(t *testing.T) {
	var names []string
	for _, kind := range Table {
		if kind.Name != Log && kind.Name != Snapshot {
			names = append(names, kind.Name)
		}
	}
	for _, prefix := range []string{Temporary, Replaced, Damaged, Diverged} {
		names = append(names, Aside(prefix, "log.1"), Aside(prefix, "snapshot.1.gz"),
			Aside(prefix, "replaced.log.1"))
	}
	for _, name := range names {
		assert.NotRegexp(t, "(?i)log|snapshot", name)
	}
}

func TestOriginal(t *testing.T) {
	for name, want := range map[string]string{
		"replaced.txns.1":             "log.1",
		"damaged.tree.1a.gz":          "snapshot.1a.gz",
		"damaged.tree.10.2":           "snapshot.10",
		"diverged.replaced.txns.10.2": "log.10",
		"replaced.snapshot.10":        "snapshot.10",
		"snapshot.10.2":               "snapshot.10.2",
		"txns.1":                      "txns.1",
	} {
		assert.Equal(t, want, Original(name), name)
	}
}

func TestZxid(t *testing.T) {
	for name, want := range map[string]int64{
		"log.1a":             26,
		"snapshot.0":         0,
		"snapshot.ff.snappy": 255,
		"log.1.gz":           -1,
		"log.":               -1,
		"logged":             -1,
		"replaced.txns.1":    -1,
	} {
		z, ok := Zxid(name)
		if !ok {
			z = -1
		}
		assert.Equal(t, want, z, name)
	}
}
