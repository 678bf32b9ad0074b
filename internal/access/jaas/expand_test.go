package jaas

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"zebu/conf"
)

func TestExpand(t *testing.T) {
	properties := map[string]string{"a": "1", "again": "${a}", "empty": ""}
	lookup := func(name string) (string, bool) { v, ok := properties[name]; return v, ok }
	const fails = "error"
	for value, want := range map[string]string{
		"":             "",
		"$a {a}":       "$a {a}",
		"x${a}y${a}":   "x1y1",
		"${again}":     "${a}",
		"${{a}}${a}":   "${{a}}1",
		"${a}${a":      "1${a",
		"${{a}":        "${{a}",
		"x${empty}":    "x",
		"${empty}":     fails,
		"${}":          fails,
		"x${unknown}y": fails,
	} {
		got, err := expand(value, lookup)
		if err != nil {
			got = fails
		}
		if got != want {
			t.Errorf("%q: %q, want %q", value, got, want)
		}
	}
}

func TestPasswordFromProperty(t *testing.T) {
	path := filepath.Join(t.TempDir(), "jaas.conf")
	text := `Server { DigestLoginModule required user_app="${app.pw}"; };
		KafkaClient { PlainLoginModule required password="${of.another.program}"; };`
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	with := func(defines ...string) *conf.Config {
		c, err := conf.Load(conf.Options{Define: append(defines, fileKey+"="+path)})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	_, err := ClientLoginOf(with())
	if err == nil || !strings.Contains(err.Error(), "pass -Dapp.pw=VALUE") {
		t.Errorf("without the property: %v", err)
	}
	c := with("app.pw=VALUE")
	if login, err := ClientLoginOf(c); err != nil || login.Users["app"] != "VALUE" {
		t.Errorf("with the property: %+v, %v", login, err)
	}
	if public := PublicProperties(c); public["app.pw"] != "" || public[fileKey] != path {
		t.Errorf("reports show %v", public)
	}
}
