package lint

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestMakeHelpListsEachTarget(t *testing.T) {
	data, err := os.ReadFile(root + "/Makefile")
	require.NoError(t, err)
	text := string(data)
	targets := regexp.MustCompile(`(?m)^([a-z-]+):.*## (\w*)`).FindAllStringSubmatch(text, -1)
	require.NotEmpty(t, targets)
	for _, m := range targets {
		isListed := strings.Contains(text, "\tlist "+m[2]+" '") && strings.Contains(text, m[0]+": ")
		assert.True(t, isListed, "the comment of %s must begin with a group of make help", m[1])
	}
}
