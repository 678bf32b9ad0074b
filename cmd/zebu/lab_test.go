package main

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/cmd/zebu/internal/labrun"
	"zebu/internal/sys/exit"
	"zebu/lab"
)

func runLab(t *testing.T, args ...string) (string, error) {
	t.Helper()
	return runCommand(t, append([]string{"lab"}, args...)...)
}

func TestLabRun(t *testing.T) {
	args := []string{"run", "in-flight-none", "reads-quorum", "--seeds", "3", "--protocols", "zab,raft"}
	first, err := runLab(t, args...)
	require.NoError(t, err, "first: %s", first)
	second, _ := runLab(t, args...)
	assert.Equal(t, first, second, "two runs print different tables")
	for _, want := range []string{"in-flight-none: ", "reads-quorum: ", "3 seeds", "zab", "raft", "time to a leader", "by TRUNC", "\nThe protocols kept their guarantees in all 12 runs.\n"} {
		assert.Contains(t, first, want)
	}
	if strings.Contains(first, "prevote") || strings.Contains(first, "stale reads") {
		t.Errorf("the output has a protocol or measure that was not used:\n%s", first)
	}
}

func TestLabSystems(t *testing.T) {
	out, err := runLab(t, "run", "leader-power", "--seeds", "2", "--protocols", "zookeeper,zebu")
	require.NoError(t, err, out)
	assert.Regexp(t, `time to a leader +≥ .*\n +unfinished runs +2 of 2 +0 of 2`, out)
	assert.Contains(t, out, "\nzookeeper: a model of ZooKeeper 3.9; tickTime=2000")
}

func TestLabNotes(t *testing.T) {
	file := filepath.Join(t.TempDir(), "notes.txt")
	text := "servers 3\nduration 100ms\nat 0s clock leader x2\nat 0s remove followers\n"
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	out, err := runLab(t, "run", file, "--seeds", "2", "--protocols", "zookeeper,zebu")
	require.NoError(t, err, out)
	assert.Regexp(t, `\nzebu refused "at 0s remove followers" \(BadArguments.*\) in 2 of 2 runs.\n`+
		`Not compared with real servers: "clock" \([^()]*\).\n\n`, out)
	out, err = runLab(t, "run", file, "--seeds", "2", "--protocols", "zab,raft")
	require.NoError(t, err, out)
	assert.NotRegexp(t, "refused|Not compared", out)
}

func TestLabPrintsHeadingOfSnapshotRow(t *testing.T) {
	out, err := runLab(t, "run", "lag-long", "--seeds", "1", "--protocols", "raft")
	require.NoError(t, err, out)
	assert.Regexp(t, `learners brought up by DIFF +0\n +by a snapshot +1`, out)
}

func TestLabFiles(t *testing.T) {
	dir := t.TempDir()
	mine := filepath.Join(dir, "mine.txt")
	require.NoError(t, os.WriteFile(mine, []byte("title Mine\nservers 3\nduration 200ms\nwriters 1 every 20ms\n"), 0o600))
	var texts [2][2]string
	for i := range texts {
		page, data := filepath.Join(dir, "page.html"), filepath.Join(dir, "data.json")
		out, err := runLab(t, "run", mine, "--seeds", "2", "--report", page, "--json", data)
		require.NoError(t, err, "out: %s", out)
		for k, path := range []string{page, data} {
			text, err := os.ReadFile(path)
			require.NoError(t, err)
			texts[i][k] = string(text)
		}
	}
	assert.Equal(t, texts[1], texts[0], "two runs write different files")
	var result labrun.Result
	require.NoError(t, json.Unmarshal([]byte(texts[0][1]), &result))
	require.Len(t, result.Runs, 3)
	require.Len(t, result.Series, 3)
	assert.Equal(t, "mine", result.Runs[0].Scenario)
	assert.NotEmpty(t, result.Runs[0].Events)
	assert.NotEmpty(t, result.Cost)
	assert.Contains(t, texts[0][0], "Mine", "the page does not have the scenario's title")
}

func TestLabCutsLargeReport(t *testing.T) {
	dir := t.TempDir()
	mine, page := filepath.Join(dir, "mine.txt"), filepath.Join(dir, "page.html")
	require.NoError(t, os.WriteFile(mine, []byte("duration 500ms\nwriters 48 closed\n"), 0o600))
	out, err := runLab(t, "run", mine, "--seeds", "1", "--protocols", "zab", "--report", page)
	require.NoError(t, err, out)
	// A slow run prints its progress first.
	assert.Regexp(t, "(?m)^zebu: mine, zab: the diagram is cut.*skip FROM UNTIL", out)
	text, err := os.ReadFile(page)
	require.NoError(t, err)
	assert.True(t, bytes.Contains(text, []byte("the diagram is cut")))
}

// TestLabByzantine checks that the warning comes first and the report's name last, and that
// violations by too many Byzantine servers are no error.
func TestLabByzantine(t *testing.T) {
	page := filepath.Join(t.TempDir(), "page.html")
	var pages [2][]byte
	for i := range pages {
		out, err := runLab(t, "run", "byzantine-too-many", "--seeds", "2", "--protocols", "zab,raft,paxos,pbft", "--report", page)
		require.NoError(t, err, out)
		require.Regexp(t, "^zebu: byzantine-too-many, pbft: too few servers", out)
		require.Contains(t, out, "violations by Byzantine servers")
		require.Regexp(t, regexp.QuoteMeta(page)+"\n$", out)
		pages[i], err = os.ReadFile(page)
		require.NoError(t, err)
	}
	if !bytes.Equal(pages[0], pages[1]) {
		t.Error("two runs write different reports")
	}
}

func TestLabList(t *testing.T) {
	out, err := runLab(t, "list")
	require.NoError(t, err)
	assert.Equal(t, len(lab.Scenarios()), strings.Count(out, "\n"))
	assert.Contains(t, out, "leader-crash")
}

// A printed scenario runs as a file, with the results of the built-in one.
func TestLabPrint(t *testing.T) {
	text, err := runLab(t, "list", "--print", "steady")
	require.NoError(t, err)
	path := filepath.Join(t.TempDir(), "steady.txt")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	want, _ := runLab(t, "run", "steady", "--seeds", "1")
	got, err := runLab(t, "run", path, "--seeds", "1")
	require.NoError(t, err)
	assert.Equal(t, want, got)
}

// The summary ranks a lower bound last, and a search for a row's title does not find the summary.
func TestLabSummary(t *testing.T) {
	out, err := runLab(t, "run", "reads-local", "leader-power", "--seeds", "1", "--protocols", "zookeeper,zebu")
	require.NoError(t, err, out)
	assert.Regexp(t, `\nWrite outage: zebu \d+ ms, zookeeper ≥ `, out)
	assert.Contains(t, out, "\nReads that missed a write: zookeeper 0, zebu ")
	assert.Contains(t, out, "\nUndetected fault: zookeeper in 1 of 1 runs.\n")
	assert.Regexp(t, `\nThe fault "at \S+ power old", or the run, ended`, out)
	summary := regexp.MustCompile(`(?s)1 seed\n(.*?)\n `).FindStringSubmatch(out)[1]
	for _, row := range regexp.MustCompile(`(?m)^  (\w.*?)  `).FindAllStringSubmatch(out, -1) {
		assert.NotContains(t, summary, row[1])
	}
}

func TestLabErrors(t *testing.T) {
	for _, tc := range []struct{ args, want string }{
		{"run nonsense", `unknown scenario "nonsense"`},
		{"run ./nowhere.txt", "nowhere.txt"},
		{"run steady --protocols chain", "zab, raft, raft-prevote, paxos, pbft"},
		{"run steady --seeds 0", "--seeds"},
		{"run steady --servers 99", "1 to 15 servers"},
		{"run one-by-one --servers 3", "server 4 does not exist"},
		{"list --print nonsense", `unknown scenario "nonsense"`},
		{"list all", "at most 0"},
	} {
		out, err := runLab(t, strings.Fields(tc.args)...)
		assert.Equal(t, exit.Invalid, exit.Code(err), "%s: %s", tc.args, out)
		assert.ErrorContains(t, err, tc.want, tc.args)
	}
}
