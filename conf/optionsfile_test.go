package conf

import (
	"strings"
	"testing"
)

func TestOptionsFile(t *testing.T) {
	o := envDir(t, map[string]string{
		"zoo.cfg.options": "\ufeff# comment\r\n\r\n-Djute.maxbuffer=2000000\r\n" +
			"-Dzookeeper.skipACL=yes\n-Dtext=a \"b\" $c\n-Dzookeeper.snapCount=7",
		"java.env": "JVMFLAGS=-Djute.maxbuffer=3000000",
	}, map[string]string{"JVMFLAGS": "-Dzookeeper.snapCount=8"})
	got := loadValid(t, o).Properties()
	for name, want := range map[string]string{
		"jute.maxbuffer":      "2000000",
		"zookeeper.skipACL":   "yes",
		"text":                `a "b" $c`,
		"zookeeper.snapCount": "8",
	} {
		if got[name] != want {
			t.Errorf("%s is %q, want %q", name, got[name], want)
		}
	}

	_, err := Load(envDir(t, map[string]string{"zoo.cfg.options": "\nsnapCount=7"}, nil))
	if want := "options:2: expected -D"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}
