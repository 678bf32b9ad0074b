package recipes

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/recipes"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// The tests in this file run the programs of docs/programming.md and README.md.

// examples has the sources of the programs with the lock and of those with the election. The page
// shows them in this order.
var examples = map[string][2]string{
	"go":     {"go/main.go", "go/leader/main.go"},
	"java":   {"java/src/main/java/Billing.java", "java/src/main/java/Leader.java"},
	"python": {"python/billing.py", "python/leader.py"},
}

const examplesDir = "../../../examples/"

// buildExample returns the command line of an example, without the servers.
func buildExample(t *testing.T, language string, n int) []string {
	source := examplesDir + examples[language][n]
	checkExcerpt(t, pageBlock(t, language, n), source)
	switch language {
	case "go":
		program := filepath.Join(t.TempDir(), "example.exe")
		out, err := exec.Command("go", "build", "-o", program, source).CombinedOutput()
		require.NoError(t, err, "out: %s", out)
		return []string{program}
	case "java":
		jars, err := peers.CuratorJars(t.Context())
		peertest.RequirePeer(t, err)
		return []string{
			"java", "-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dzebu.peers.level=OFF",
			"-cp", peertest.CompileJava(t, source, peers.ClassPath(jars)),
			strings.TrimSuffix(filepath.Base(source), ".java"),
		}
	}
	return peertest.Kazoo(t, "-B", source).Args
}

func TestExamples(t *testing.T) {
	t.Parallel()
	for language := range examples {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			args := buildExample(t, language, 0)
			runExample(t, exec.Command(args[0], args[1:]...), language != "python")
		})
	}
}

func TestReadmeExample(t *testing.T) {
	t.Parallel()
	readme, err := os.ReadFile("../../../README.md")
	require.NoError(t, err)
	_, source, _ := strings.Cut(string(readme), "```python\n")
	source, _, _ = strings.Cut(source, "```")
	require.Contains(t, source, "127.0.0.1:2181")

	server := peertest.StartServer(t, peertest.Zebu(t), peers.Config{Dir: t.TempDir()})
	source = strings.Replace(source, "127.0.0.1:2181", server.Addr, 1)
	file := filepath.Join(t.TempDir(), "readme.py")
	require.NoError(t, os.WriteFile(file, []byte(source), 0o600))
	out, err := peertest.Kazoo(t, file).CombinedOutput()
	require.NoError(t, err, "out: %s", out)
	assert.Contains(t, string(out), "only one client")
}

// runExample checks that a program waits for the lock, registers, and gives up both at its end.
func runExample(t *testing.T, cmd *exec.Cmd, hasCuratorsNames bool) {
	const lock = "/locks/billing"
	server := peertest.StartServer(t, peertest.Zebu(t), peers.Config{Dir: t.TempDir()})
	pt := &peerTest{T: t, ctx: t.Context(), c: recipesClient(t, server.Addr)}
	observer := peertest.Connect(t, 30*time.Second, server.Addr)
	awaitChildren := func(path string, n int) {
		t.Helper()
		wait.Until(t, "the children of "+path, func() bool {
			children, _, _ := observer.Children(path) // a missing node has none
			return len(children) == n
		})
	}
	lease, err := recipes.NewMutex(pt.c, lock, recipes.LockOptions{}).Lock(pt.ctx)
	require.NoError(pt, err)

	var output bytes.Buffer
	cmd.Args = append(cmd.Args, server.Addr)
	cmd.Stdout, cmd.Stderr = &output, t.Output()
	keyboard, err := cmd.StdinPipe()
	require.NoError(pt, err)
	require.NoError(pt, cmd.Start())
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	awaitChildren(lock, 2)
	awaitChildren("/services/billing", 0)
	if hasCuratorsNames {
		checkTreeOnPage(t, server.Addr, "/locks")
	}

	require.NoError(pt, lease.Release(pt.ctx))
	awaitChildren("/services/billing", 1)
	checkTreeOnPage(t, server.Addr, "/services")
	registry := recipes.NewRegistry(pt.c, "/services", recipes.CuratorServices)
	service, err := registry.Discover(pt.ctx, "billing")
	require.NoError(pt, err)
	defer service.Close()
	if all := service.Instances(); len(all) != 1 || all[0].HostPort() != "127.0.0.1:9000" {
		t.Errorf("the instances are %+v, want only 127.0.0.1:9000", all)
	}

	_, err = keyboard.Write([]byte("\n"))
	require.NoError(pt, err)
	require.NoError(pt, cmd.Wait())
	awaitChildren(lock, 0)
	awaitChildren("/services/billing", 0)
	assert.Contains(t, output.String(), pageBlock(t, "text", 0),
		"the page shows other output than this")
}

// generated matches the parts of names and sessions that differ between runs.
var generated = regexp.MustCompile(`[0-9a-f]{4,}`)

// checkTreeOnPage checks that the page shows the output of 'zebu cli tree' for a path.
func checkTreeOnPage(t *testing.T, server, path string) {
	t.Helper()
	cli := exec.Command(peertest.Zebu(t).Binary, "cli", "--server", server, "tree", path)
	out, err := cli.CombinedOutput()
	require.NoError(t, err, "out: %s", out)
	transcript := "$ zebu cli tree " + path + "\n" + string(out) + "```"
	page := generated.ReplaceAllString(readPage(t), "N")
	assert.Contains(t, page, generated.ReplaceAllString(transcript, "N"),
		"the page lacks this transcript:\n%s", transcript)
}

// checkExcerpt checks that each line that the page shows of a program is in its source.
func checkExcerpt(t *testing.T, excerpt, source string) {
	text, err := os.ReadFile(source)
	require.NoError(t, err)
	for line := range strings.Lines(excerpt) {
		if !strings.Contains(string(text), line) {
			t.Errorf("%s lacks the page's line %q", source, line)
		}
	}
}

// pageBlock returns the page's code block number n in a language, from 0.
func pageBlock(t *testing.T, language string, n int) string {
	block := regexp.MustCompile("(?s)```" + language + "\n(.*?)```")
	matches := block.FindAllStringSubmatch(readPage(t), -1)
	require.Greater(t, len(matches), n, "%s blocks", language)
	return matches[n][1]
}

func readPage(t *testing.T) string {
	page, err := os.ReadFile("../../../docs/programming.md")
	require.NoError(t, err)
	return string(page)
}
