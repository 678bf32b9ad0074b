package kerberos

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestParsePrincipal(t *testing.T) {
	for _, tt := range []struct {
		text string
		want Principal
		err  string
	}{
		{"zookeeper/zk1.example.com@EXAMPLE.COM", zk1, ""},
		{"zookeeper/zk1.example.com", Principal{"zookeeper", "zk1.example.com", "DEFAULT.ORG"}, ""},
		{"alice@EXAMPLE.COM", alice, ""},
		{"alice@", Principal{}, "has no realm"},
		{"@EXAMPLE.COM", Principal{}, "empty part"},
		{"a/b/c@R", Principal{}, "3 parts"},
		{"a@b@R", Principal{}, "not allowed"},
		{"a\x1b@R", Principal{}, `not allowed`},
		{"a\xff@R", Principal{}, `not allowed`},
		{`a\@R`, Principal{}, "not allowed"},
	} {
		p, err := ParsePrincipal(tt.text, "DEFAULT.ORG")
		assert.Equal(t, tt.want, p, "%q", tt.text)
		checkError(t, err, tt.err)
		if err == nil && strings.Contains(tt.text, "@") && p.String() != tt.text {
			t.Errorf("%q becomes %q", tt.text, p)
		}
	}
}

func TestRules(t *testing.T) {
	const services = `RULE:[2:$1@$0](hbase@.*EXAMPLE\.COM)s/.*/hbase-user/`
	for _, tt := range []struct {
		rules, principal, want string // want is "" if no rule matches
	}{
		{"", "alice@EXAMPLE.COM", "alice"},
		{"DEFAULT", "hbase/h1@EXAMPLE.COM", "hbase"},
		{"DEFAULT", "alice@FOREIGN", ""},
		{services, "hbase/h1@EXAMPLE.COM", "hbase-user"},
		{services, "hbase/h1@EU.EXAMPLE.COM", "hbase-user"},
		{services, "hbase@EXAMPLE.COM", ""},
		{services, "hbase/h1@EXAMPLE.COM.EVIL", ""},
		{services + "\n\tDEFAULT", "alice@EXAMPLE.COM", "alice"},
		{"RULE:[1:$1]", "alice@FOREIGN", "alice"},
		{"RULE:[1:$1.$0]", "alice@FOREIGN", "alice.FOREIGN"},
		{"RULE:[2:$2-$1]", "hbase/h1@EXAMPLE.COM", "h1-hbase"},
		{"RULE:[2:host]", "hbase/h1@EXAMPLE.COM", "host"},
		{"RULE:[1:$1@$0](.*@FOREIGN)s/@.*//", "alice@FOREIGN", "alice"},
		{"RULE:[1:$1]s/a/o/", "banana@FOREIGN", "bonana"},
		{"RULE:[1:$1]s/a/o/g", "banana@FOREIGN", "bonono"},
		{"RULE:[1:$1]s/x/o/", "banana@FOREIGN", "banana"},
		{`RULE:[1:$1]s/(b)(a)/$2$1x\$/`, "banana@FOREIGN", "abx$nana"},
		{"RULE:[1:$1@$0] DEFAULT", "alice@EXAMPLE.COM", ""}, // has @, and ends the search
		{"RULE:[1:$1]s/.*// DEFAULT", "alice@EXAMPLE.COM", ""},
		{"RULE:[1:$1](bob) DEFAULT", "alice@EXAMPLE.COM", "alice"},
	} {
		rules, err := ParseRules(tt.rules)
		if err != nil {
			t.Errorf("%q does not parse: %v", tt.rules, err)
			continue
		}
		p, err := ParsePrincipal(tt.principal, "")
		require.NoError(t, err)
		name, ok := rules.ShortName(p, "EXAMPLE.COM")
		if ok != (tt.want != "") || (ok && name != tt.want) {
			t.Errorf("%q maps %v to %q (%v), want %q", tt.rules, p, name, ok, tt.want)
		}
	}
}

func TestRulesRefused(t *testing.T) {
	for rules, want := range map[string]string{
		"default":                  `rule 1, "default": expected DEFAULT or RULE:`,
		"DEFAULT RULE":             "rule 2",
		"RULE:[1:$1":               "no ]",
		"RULE:[$1]":                "RULE:[n:format]",
		"RULE:[0:$0]":              "RULE:[n:format]",
		"RULE:[1:$2]":              "$0 (the realm) to $1, not $2",
		"RULE:[1:$1$]":             "$0 (the realm) to $1",
		"RULE:[1:$1](a":            "no ) after",
		"RULE:[1:$1]([)":           "missing closing ]; look-ahead",
		"RULE:[1:$1](.*(a|b))":     "ends at the first closing parenthesis",
		"RULE:[1:$1]s/(?!a)b/c/":   "look-ahead",
		"RULE:[1:$1]s/a/b":         "expected s/from/to/",
		"RULE:[1:$1]s/a/$1/":       "expected $0 to $0",
		`RULE:[1:$1]s/a/\/`:        "nothing follows",
		"RULE:[1:$1]s/a/b//L":      "Hadoop",
		"RULE:[1:$1]s/a/b/L":       "rule 2",
		"RULE:[1:$1@$0](.*),":      "rule 2",
		"RULE:[10:$1]":             "RULE:[n:format]",
		"RULE:[1:$1](a)(b)DEFAULT": "rule 2",
	} {
		_, err := ParseRules(rules)
		assert.ErrorContains(t, err, want, "%q", rules)
	}
}

func FuzzRules(f *testing.F) {
	const rules = `RULE:[2:$1@$0](hbase@.*EXAMPLE\.COM)s/(.*)@.*/$1/g DEFAULT`
	f.Add(rules, "hbase", "h1", "EXAMPLE.COM")
	f.Fuzz(func(t *testing.T, text, name, host, realm string) {
		rules, err := ParseRules(text)
		if err != nil {
			return
		}
		p, err := newPrincipal([]string{name, host}, realm)
		if err != nil {
			return
		}
		short, ok := rules.ShortName(p, "EXAMPLE.COM")
		if ok && (short == "" || strings.ContainsAny(short, "/@")) {
			t.Errorf("%q maps %v to %q, want a name without / or @", text, p, short)
		}
	})
}
