package clients

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// terminal is a program in a terminal of 100 by 30 characters. It uses tmux.
type terminal struct {
	t    *testing.T
	args []string // arguments for tmux that select its socket
}

func newTerminal(t *testing.T, command string) *terminal {
	t.Helper()
	if _, err := exec.LookPath("tmux"); err != nil {
		peertest.RequirePeer(t, &peers.Missing{What: "a terminal", Why: "no tmux (Debian package tmux)"})
	}
	term := &terminal{t, []string{"-f", "/dev/null", "-S", filepath.Join(t.TempDir(), "tmux")}}
	term.tmux("new-session", "-d", "-x", "100", "-y", "30", command)
	t.Cleanup(func() { _ = exec.Command("tmux", append(term.args, "kill-server")...).Run() })
	return term
}

func (term *terminal) tmux(args ...string) string {
	term.t.Helper()
	out, err := exec.Command("tmux", append(term.args, args...)...).CombinedOutput()
	require.NoError(term.t, err, "tmux %v, out: %s", args, out)
	return string(out)
}

// sendKeys sends keys. Their names are those of tmux.
func (term *terminal) sendKeys(keys ...string) {
	term.t.Helper()
	term.tmux(append([]string{"send-keys"}, keys...)...)
}

// sendLine types a text and presses Enter.
func (term *terminal) sendLine(text string) {
	term.t.Helper()
	term.tmux("send-keys", "-l", text)
	term.sendKeys("Enter")
}

// shows returns an error unless the screen has all the texts.
func (term *terminal) shows(texts ...string) error {
	screen := term.tmux("capture-pane", "-p")
	for _, text := range texts {
		if !strings.Contains(screen, text) {
			return fmt.Errorf("the screen is:\n%s", screen)
		}
	}
	return nil
}

// awaitText waits until the screen contains all given texts.
func (term *terminal) awaitText(texts ...string) {
	term.t.Helper()
	wait.NoError(term.t, strings.Join(texts, ", "), func() error { return term.shows(texts...) })
}

// TestTerminal uses zebu's shell in a terminal.
func TestTerminal(t *testing.T) {
	t.Parallel()
	s := peertest.StartServer(t, peertest.Zebu(t), scenarioConfig(t.TempDir()))
	term := newTerminal(t, peertest.Zebu(t).Binary+" cli --server "+s.Addr+"; echo ended $?; sleep 1000")
	term.awaitText(s.Addr)
	term.sendLine("create /fruit x")
	term.awaitText("Created /fruit")
	term.sendLine("create /fruit/apple red")
	term.awaitText("Created /fruit/apple")
	term.sendLine("create /fruit/pear green")
	term.awaitText("Created /fruit/pear")

	term.sendKeys("C-l")
	term.tmux("send-keys", "-l", "get /fruit/ap") // Tab completes the path of an existing node
	term.sendKeys("Tab")
	term.awaitText("get /fruit/apple")
	term.sendKeys("Enter")
	term.awaitText("red")

	term.sendKeys("C-l")
	term.tmux("send-keys", "-l", "getAllCh") // Tab completes a command
	term.sendKeys("Tab")
	term.awaitText("getAllChildrenNumber")
	term.tmux("send-keys", "-l", " /fruit")
	term.sendKeys("Enter")
	term.awaitText("2")

	term.sendKeys("C-l")
	term.sendKeys("Up", "Up", "Up") // the third last command from the history
	term.awaitText("create /fruit/pear green")
	term.sendKeys("C-u")
	term.sendLine("tree /fruit")
	term.awaitText("apple", "pear")
	term.sendLine("get /nothing")
	term.awaitText("Node does not exist: /nothing")
	term.sendLine("watch /fruit")
	term.awaitText("watch /fruit")
	other := peertest.Connect(t, 10*time.Second, s.Addr)
	// Repeat until the shell has set its watch.
	wait.NoError(t, "an event in the shell", func() error {
		if _, err := other.Create("/fruit/plum", nil, 0, zk.WorldACL(zk.PermAll)); err != nil {
			_ = other.Delete("/fruit/plum", -1)
		}
		return term.shows("/fruit/plum")
	})
	term.sendKeys("C-c")
	term.sendLine("whoami")
	term.awaitText("Auth scheme")
	term.sendLine("quit")
	term.awaitText("ended 0")
}
