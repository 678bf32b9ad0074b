package conf

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/tooltest"
)

// TestDocs checks that docs/reference/configuration.md contains all keys of the table, with their
// meanings.
func TestDocs(t *testing.T) {
	got := docsHead + supportedDocs(t) + ignoredDocs()
	tooltest.GoldenFile(t, "../docs/reference/configuration.md", got)
}

func TestNotesPointToKeysWithAnEffect(t *testing.T) {
	pointer := regexp.MustCompile(`\buse (\S+)$`)
	for _, d := range ignored {
		if m := pointer.FindStringSubmatch(d.note); m != nil {
			if other := find(m[1]); other == nil || other.value == nil {
				t.Errorf("%s points to %s, which has no effect", d.name, m[1])
			}
		}
	}
}

var docsHead = strings.ReplaceAll(`# Configuration settings

<!-- Written by go test ./conf -run TestDocs -update from the table of keys and conf/meanings.txt. -->

[Security](../security.md#use-your-own-ca) has a complete ´zoo.cfg´. ´zebu config check FILE´ prints each
setting's value and source. Settings are read only at startup.

Most settings can also be a Java system property. Pass it as ´-Dname=value´ to ´zebu server´, or in
the variable ´SERVER_JVMFLAGS´ or ´JVMFLAGS´.
[ZooKeeper's scripts](migration.md#java-options) add Java's own variables. The order of
precedence, highest first, is ´zoo.cfg´, ´-D´ arguments, ´JVMFLAGS´,
´SERVER_JVMFLAGS´, [´zoo.cfg.options´](migration.md#files-created), and ZooKeeper's
´java.env´.

| Set in | Where to set ´K´ |
|---|---|
| file | in ´zoo.cfg´ |
| ´-Dzookeeper.K´, ´-DK´ | in the property of that name |
`, "´", "`")

// numberedKeys stand for many keys, and are not in the table.
var numberedKeys = []keyDef{
	{name: "server.N"}, {name: "group.N"}, {name: "weight.N"},
	{name: "authProvider.N", scope: asProperty},
	{name: "superUser", scope: asProperty}, {name: "superUser.N", scope: asProperty},
	{name: fromPrefix + "N", scope: zebuKey},
}

// supportedDocs returns the sections of meanings.txt as tables.
func supportedDocs(t *testing.T) string {
	text, err := os.ReadFile("meanings.txt")
	require.NoError(t, err)
	left := map[string]keyDef{}
	for _, d := range slices.Concat(supported, numberedKeys) {
		left[d.name] = d
	}
	var b strings.Builder
	inTable := false
	for line := range strings.Lines(strings.ReplaceAll(string(text), "\n\t", "\t")) {
		switch {
		case line == "\n", line[0] == ';':
		case strings.HasPrefix(line, "## "):
			b.WriteString("\n" + line)
			inTable = false
		case strings.HasPrefix(line, "> "):
			if strings.HasPrefix(lastLine(b.String()), "## ") {
				b.WriteString("\n")
			}
			b.WriteString(line[2:])
		default:
			if !inTable {
				b.WriteString("\n| Setting | Meaning | Unit | Default | Set in |\n|---|---|---|---|---|\n")
			}
			inTable = true
			b.WriteString(keyRow(t, line, left))
		}
	}
	for _, name := range sortedKeys(left) {
		t.Errorf("meanings.txt does not describe %s", name)
	}
	return b.String()
}

func lastLine(text string) string {
	return text[strings.LastIndexByte(text[:len(text)-1], '\n')+1:]
}

// keyRow returns the row for an entry of meanings.txt, and removes its keys from left.
func keyRow(t *testing.T, entry string, left map[string]keyDef) string {
	head, meaning, _ := strings.Cut(entry, "\t")
	fields := strings.Split(head+"||", "|")
	unit, byDefault := strings.TrimSpace(fields[1]), strings.TrimSpace(fields[2])
	names := expandBraces(strings.TrimSpace(fields[0]))
	var defaults, places []string
	for _, name := range names {
		d, ok := left[name]
		if !ok || meaning == "" {
			t.Errorf("meanings.txt: %s is no key, occurs twice, or has no meaning", name)
		}
		delete(left, name)
		var v value = textValue{new(string)}
		if d.value != nil {
			v = d.value(javaDefaults())
		}
		unit = cmp.Or(unit, unitOf(v))
		assert.NotEqual(t, needsUnit, unit, "meanings.txt: %s is a number without a unit", name)
		defaults, places = append(defaults, v.String()), append(places, d.places())
	}
	assert.LessOrEqual(t, len(slices.Compact(defaults)), 1,
		"meanings.txt: %v have different defaults", names)
	if byDefault == "" && defaults[0] != "" {
		byDefault = "`" + defaults[0] + "`"
	}
	place := places[0]
	if i := slices.IndexFunc(places, func(p string) bool { return p != place }); i > 0 {
		prefix, _, _ := strings.Cut(names[i], ".")
		place += "; `" + prefix + ".*`: " + places[i]
	}
	return fmt.Sprintf("| `%s` | %s | %s | %s | %s |\n", strings.Join(names, "`, `"),
		strings.Join(strings.Fields(meaning), " "), unit, byDefault, place)
}

const needsUnit = "?"

// unitOf returns the unit that follows from the type of a value.
func unitOf(v value) string {
	switch v.(type) {
	case portValue, noPortValue:
		return "port"
	case durationValue, ttlValue:
		return "time"
	case floatValue, anyFloat, intervalValue, limitValue:
		return needsUnit
	}
	if strings.Contains(fmt.Sprintf("%T", v), "intValue") {
		return needsUnit
	}
	return ""
}

// expandBraces returns the names that a pattern such as a.{b,c} stands for.
func expandBraces(pattern string) (names []string) {
	before, rest, found := strings.Cut(pattern, "{")
	if !found {
		return []string{pattern}
	}
	choices, after, _ := strings.Cut(rest, "}")
	for choice := range strings.SplitSeq(choices, ",") {
		names = append(names, expandBraces(before+choice+after)...)
	}
	return names
}

// places returns the places in which a key can be set.
func (d *keyDef) places() string {
	var places []string
	if d.inZooCfg() {
		places = append(places, "file")
	}
	for _, property := range []string{d.property(), d.alias} {
		if property != "" {
			places = append(places, "`-D"+strings.Replace(property, d.name, "K", 1)+"`")
		}
	}
	return strings.Join(places, ", ")
}

const ignoredHead = `
## Ignored settings

zebu logs a warning with the reason for each of these settings. There is no warning for those that
ZooKeeper's scripts always pass, and for values that match what zebu does.

| Setting | Reason |
|---|---|
`

// ignoredDocs returns the keys without an effect, with one row for each reason.
func ignoredDocs() string {
	var notes []string
	names := map[string][]string{}
	for _, d := range ignored {
		if names[d.note] == nil {
			notes = append(notes, d.note)
		}
		if strings.HasSuffix(d.name, ".") {
			d.name += "*"
		}
		names[d.note] = append(names[d.note], d.name)
	}
	var b strings.Builder
	b.WriteString(ignoredHead)
	for _, note := range notes {
		fmt.Fprintf(&b, "| `%s` | %s |\n", strings.Join(names[note], "`, `"), note)
	}
	return b.String()
}
