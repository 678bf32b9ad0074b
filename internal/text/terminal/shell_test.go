package terminal

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestShellWord(t *testing.T) {
	for word, want := range map[string]string{
		"a=http://zk1:2380,b": "a=http://zk1:2380,b",
		"":                    "''",
		"/zoo$keeper":         "'/zoo$keeper'",
		"[::1]:2181":          "'[::1]:2181'",
		"it's":                `'it'\''s'`,
		"a\n1'\xff":           `$'a\0121\047\377'`,
	} {
		assert.Equal(t, want, Line(ShellWord(word)))
	}
}
