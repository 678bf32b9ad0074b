package dist

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestUnit(t *testing.T) {
	unit, err := os.ReadFile("linux/zebu.service")
	require.NoError(t, err)
	for line, otherwise := range map[string]string{
		"NotifyAccess=all":                "the start never ends if a script runs the server",
		"Environment=GOTRACEBACK=crash":   "a panic ends with 2, like a wrong configuration",
		"LogRateLimitIntervalSec=0":       "the journal drops audit lines",
		"LogRateLimitBurst=100000000":     "an older systemd's journal drops audit lines",
		"LimitCORE=0":                     "a panic writes all data and keys to a core dump",
		"RequiresMountsFor=/var/lib/zebu": "a server without its disk serves an empty tree",
		"RestartForceExitStatus=SIGHUP":   "SIGHUP can end the service for good",
	} {
		assert.Contains(t, string(unit), "\n"+line+"\n",
			"the unit lacks %s, so %s", line, otherwise)
	}
}
