package peers

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestConfigTextExtraWins(t *testing.T) {
	got := configText(Config{Dir: "/d", Extra: []string{"tickTime=2000", "snapCount=7"}}, 1234)
	for _, want := range []string{"tickTime=2000\n", "snapCount=7\n", "clientPort=1234\n", "dataDir=/d/data\n"} {
		assert.Contains(t, got, want)
	}
	assert.NotContains(t, got, "tickTime=500", "the default tickTime is still there")
}
