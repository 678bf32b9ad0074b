package journal

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestWithServerNames(t *testing.T) {
	for text, want := range map[string]string{
		"lost leader 3: server 3 exited": "lost leader 3: server 3 exited",
		"lost leader 17592186044416":     "lost leader 0x100000000000",
		"servers 1 and 17592186044416":   "servers 1 and 0x100000000000",
		"revision 17592186044416":        "revision 17592186044416",
	} {
		assert.Equal(t, want, WithServerNames(text))
	}
}
