package tooltest

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestDifferenceIsShort(t *testing.T) {
	assert.Equal(t, "from line 2:\n+ new\n", difference("a\nb\n", "a\nnew\nb\n"))
	assert.Equal(t, "from line 1:\n- a\n+ c\n", difference("a\nb\n", "c\nb\n"))
	assert.Equal(t, "from line 1:\n"+strings.Repeat("- a\n", 20)+"and 980 more lines\n",
		difference(strings.Repeat("a\n", 1000), ""))
}
