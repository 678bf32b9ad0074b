package shell

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestCopyWithoutColors(t *testing.T) {
	var out strings.Builder
	in := "\x1b[1;30mé\x1b[38;05;1m\x1b[48;05;255mx\x1b[m\x1b[31C\x1b[?25h31m"
	copyWithoutColors(&out, iotest.OneByteReader(strings.NewReader(in)))
	assert.Equal(t, "\x1b[1mé\x1b[7mx\x1b[m\x1b[31C\x1b[?25h31m", out.String())
}

// TestNoColor opens the search in the history, whose prompt has colours.
func TestNoColor(t *testing.T) {
	server := startWithTree(t).Server
	for _, noColor := range []string{"", "1"} {
		t.Setenv("NO_COLOR", noColor)
		x := openTerminal(t, server, filepath.Join(t.TempDir(), "history"))
		x.await("(CONNECTED) 0] ")
		x.send("ls /app/a\r")
		x.await("[x]\n")
		x.await("(CONNECTED) 1] ")
		x.send("\x12")
		raw := ""
		for limit := time.After(time.Minute); !strings.Contains(raw, "search)"); {
			select {
			case more := <-x.output:
				raw += more
			case <-limit:
				t.Fatalf("no search in %q", raw)
			}
		}
		assert.Equal(t, noColor == "", regexp.MustCompile(`[\[;]3[0-7]m`).MatchString(raw),
			"NO_COLOR=%s: %q", noColor, raw)
	}
}
