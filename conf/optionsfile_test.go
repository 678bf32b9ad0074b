package conf

import (
	"testing"

	"github.com/stretchr/testify/assert"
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
		assert.Equal(t, want, got[name], name)
	}

	_, err := Load(envDir(t, map[string]string{"zoo.cfg.options": "\nsnapCount=7"}, nil))
	assert.ErrorContains(t, err, "options:2: expected -D")
}
