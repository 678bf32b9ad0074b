package recipes

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/recipes"
	"zebu/test/harness/must"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/tooltest"
	"zebu/test/harness/wait"
)

func startSharedServer(t *testing.T) string {
	return peertest.StartServer(t, peertest.Zebu(t), peers.Config{
		Dir:        t.TempDir(),
		Extra:      []string{"4lw.commands.whitelist=*"},
		Properties: []string{"znode.container.checkIntervalMs=10"},
	}).Addr
}

func exampleCommands(t *testing.T, n int, server string) map[string][]string {
	commands := map[string][]string{}
	for language := range examples {
		commands[language] = append(buildExample(t, language, n), server)
	}
	return commands
}

func TestLanguagesShareOneLock(t *testing.T) {
	t.Parallel()
	server := startSharedServer(t)
	commands := exampleCommands(t, 0, server)
	commands["shell"] = []string{"sh", "-c", `zebu() { exec "$0" "$@"; }; export ZEBU_SERVER=$1; ` +
		pageBlock(t, "sh", 0), peertest.Zebu(t).Binary, server}
	contendInPairs(t, server, "/locks/billing", "Holding the lock", commands)
}

func TestLanguagesShareOneElection(t *testing.T) {
	t.Parallel()
	server := startSharedServer(t)
	contendInPairs(t, server, "/leaders/billing", "Leading", exampleCommands(t, 1, server))
}

// chainOfPairs returns a sequence in which each name is followed once by each other name.
func chainOfPairs(names []string) []string {
	if len(names) == 1 {
		return names
	}
	chain := []string{names[0]}
	for _, other := range names[2:] {
		chain = append(chain, other, names[0])
	}
	return append(append(chain, chainOfPairs(names[1:])...), names[0])
}

// contendInPairs starts each program while another holds dir, and checks that it waits until then.
func contendInPairs(t *testing.T, server, dir, holds string, commands map[string][]string) {
	observer := peertest.Connect(t, 30*time.Second, server)
	pairs := map[string]bool{}
	var holder, holderNode string
	var stopHolder func()
	for _, language := range chainOfPairs(slices.Sorted(maps.Keys(commands))) {
		cmd := exec.CommandContext(t.Context(), commands[language][0], commands[language][1:]...)
		output, keyboard := tooltest.NewTranscript(), must.Get(cmd.StdinPipe())(t)
		cmd.Stdout, cmd.Stderr = output, t.Output()
		require.NoError(t, cmd.Start())
		t.Cleanup(func() { _ = cmd.Wait() }) // unless the test has failed, it has exited
		node, session := awaitNewNode(t, observer, dir, holderNode)
		if holder != "" {
			pair := language + " waits for " + holder
			pairs[pair] = true
			watch := regexp.MustCompile(fmt.Sprintf(`%s\n(\t.*\n)*\t%#x\n`, holderNode, session))
			wait.NoError(t, pair, func() error {
				require.NotContains(t, output.Text(), holds, pair)
				watches, err := peers.FourLetterWord(server, "wchp")
				if err == nil && !watch.MatchString(watches+"\n") {
					err = fmt.Errorf("the watches do not match %s:\n%s", watch, watches)
				}
				return err
			})
			stopHolder()
		}
		output.Await(t, holds)
		holder, holderNode, stopHolder = language, node, func() {
			fmt.Fprintln(keyboard)
			require.NoError(t, cmd.Wait(), language)
		}
	}
	stopHolder()
	assert.Len(t, pairs, len(commands)*(len(commands)-1))
}

// awaitNewNode returns the name and the session of a child other than old.
func awaitNewNode(t *testing.T, conn *peertest.Client, dir, old string) (name string, session uint64) {
	wait.Until(t, "a new contender", func() bool {
		names, _, _ := conn.Children(dir) // a missing node has none
		name = strings.Join(slices.DeleteFunc(names, func(n string) bool { return n == old }), " ")
		return name != ""
	})
	_, stat, err := conn.Get(dir + "/" + name)
	require.NoError(t, err)
	return name, uint64(stat.EphemeralOwner)
}

// TestCuratorLockOutlastsItsContainer also checks that the reference shows the tested classes.
func TestCuratorLockOutlastsItsContainer(t *testing.T) {
	t.Parallel()
	page := must.Get(os.ReadFile("../../../docs/reference/recipes.md"))(t)
	block := regexp.MustCompile("(?s)```python\n(.*?)```").FindSubmatch(page)
	require.Contains(t, string(must.Get(os.ReadFile(examplesDir+"python/curator.py"))(t)), string(block[1]))

	server := startSharedServer(t)
	ctx, cancel := context.WithTimeout(t.Context(), recipeLimit)
	defer cancel()
	c := recipesClient(t, server)
	lease := must.Get(recipes.NewMutex(c, "/a/b", recipes.LockOptions{}).Lock(ctx))(t)
	cmd := peertest.Kazoo(t, "-B", "-c", `import sys, curator
client = curator.KazooClient(sys.argv[1])
client.start()
lock = curator.CuratorLock(client, "/a/b")
for _ in sys.stdin:
    print(lock.acquire(blocking=False), flush=True)`, server)
	cmd.Dir = filepath.Join(examplesDir, "python")
	python := startPeer(t, cmd)
	python.ask("False", "try")
	require.NoError(t, lease.Release(ctx))
	wait.Until(t, "the deletion of the containers", func() bool {
		exists, _, err := c.Conn().Exists("/a")
		return err == nil && !exists
	})
	python.ask("True", "try")
}
