package conf

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "rewrite docs/configuration.md")

// TestDocs checks that docs/configuration.md contains all keys of the table.
func TestDocs(t *testing.T) {
	const path = "../docs/configuration.md"
	got := keyDocs()
	if *update {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Error("docs/configuration.md is out of date: go test ./conf -run TestDocs -update")
	}
}

const docsHead = `# Configuration keys

<!-- Written by go test ./conf -run TestDocs -update from the key table; do not edit. -->

ZooKeeper's Administrator's Guide describes the keys. This page lists what zebu does with them.
` + "`zebu config check FILE`" + ` prints the value of every key and its source.

The second column says where you can set a key: in zoo.cfg, or as a Java system property. Pass a
property as ` + "`-Dname=value`" + ` to ` + "`zebu server`" + ` or in the environment variable SERVER_JVMFLAGS or
JVMFLAGS. If you use both, zoo.cfg takes precedence, as in ZooKeeper.

## Keys with an effect

| key | given in | default |
|---|---|---|
`

const docsMiddle = `| ` + "`server.N`, `group.N`, `weight.N`" + ` | zoo.cfg or the dynamic file | |
| ` + "`authProvider.N`" + ` | zoo.cfg, property ` + "`zookeeper.authProvider.N`" + ` | |
| ` + "`superUser`, `superUser.N`" + ` | zoo.cfg, property ` + "`zookeeper.superUser`" + ` … | |
| ` + "`discovery.from.N`" + ` | zoo.cfg, property ` + "`discovery.from.N`" + ` | |

## Keys without an effect

zebu logs a warning with the reason for each of these keys. There is no warning for keys that
ZooKeeper's scripts always pass, and for values that match what zebu does.

| key | reason |
|---|---|
`

func keyDocs() string {
	var b strings.Builder
	b.WriteString(docsHead)
	for i := range supported {
		d := &supported[i]
		text := d.value(javaDefaults()).String()
		if text != "" {
			text = "`" + text + "`"
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s |\n", d.name, d.places(), derivedDefault(d.name, text))
	}
	b.WriteString(docsMiddle)
	for i := range ignored {
		d := &ignored[i]
		name := d.name
		if strings.HasSuffix(name, ".") {
			name += "*"
		}
		fmt.Fprintf(&b, "| `%s` | %s |\n", name, d.note)
	}
	return b.String()
}

// places returns the places in which a key can be set.
func (d *keyDef) places() string {
	var places []string
	if d.inZooCfg() {
		places = append(places, "zoo.cfg")
	}
	if p := d.property(); p != "" {
		places = append(places, "property `"+p+"`")
	}
	if d.alias != "" {
		places = append(places, "property `"+d.alias+"`")
	}
	return strings.Join(places, ", ")
}

// derivedDefault returns the description of a default that depends on other values.
func derivedDefault(key, text string) string {
	switch key {
	case "dataDir":
		return "none; required"
	case "dataLogDir":
		return "`dataDir`"
	case "minSessionTimeout":
		return "2 `tickTime`"
	case "maxSessionTimeout":
		return "20 `tickTime`"
	}
	return text
}
