package lab

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestAllScenariosParse parses every embedded file, because [Scenarios] skips files with errors.
func TestAllScenariosParse(t *testing.T) {
	paths, err := filepath.Glob("scenarios/*.txt")
	require.NoError(t, err)
	for _, path := range paths {
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		sc, err := ParseScenario(filepath.Base(path), string(text))
		if err != nil {
			t.Error(err)
			continue
		}
		if sc.Title == sc.Name || len(sc.About) < 60 {
			t.Errorf("%s needs a title and a longer description", path)
		}
	}
	assert.GreaterOrEqual(t, len(paths), 20)
	assert.Len(t, Scenarios(), len(paths))
}

func TestScenarioWithByteOrderMark(t *testing.T) {
	assert.Equal(t, 3, parsed(t, "\ufeffservers 3\r\nat 1s crash leader\r\n").Servers)
}

func TestScenarioErrors(t *testing.T) {
	for text, want := range map[string]string{
		"servers many":                     `"many": expected a whole number`,
		"servers 0":                        "1 to 15 servers",
		"spares -1":                        "0 to 5 spares",
		"readers 1 local home -1":          "existing servers",
		"title x\nnonsense":                "line 2: unknown word \"nonsense\"",
		"duration 5":                       "expected a time",
		"duration 1h":                      "10 minutes",
		"writers x closed":                 "number of clients",
		"writers 1":                        "and their load",
		"writers 1 every":                  "a value after",
		"writers 1 wildly fast":            "unknown option",
		"readers 1 often":                  "local, leader or quorum",
		"readers 1 local home 9":           "existing servers",
		"at noon crash leader":             "expected a time",
		"at 1s explode leader":             "unknown action",
		"at 1s partition leader":           "one of isolate, cut",
		"at 1s crash":                      "expected servers",
		"at 1s crash server 9":             "server 9 does not exist",
		"at 1s crash him":                  "\"him\": expected a server",
		"at 1s on doubt crash leader":      "propose, commit or lead",
		"at 1s burst lots":                 "expected a number of writes",
		"at 1s flap leader times 2":        "off TIME",
		"retain 10":                        "at least 500",
		"timeout 100ms":                    "at least 2 heartbeats",
		"skip 1s":                          "two times",
		"at 1s crash server":               "a number after server",
		"at 1s":                            "an action",
		"at 1s cut leader":                 "both sides",
		"at 1s cut leader >":               "both sides",
		"at 1s cut - leader":               "both sides",
		"at 1s link leader > x2":           "both sides",
		"at 1s disk x2":                    "expected servers",
		"at 1s disk leader x0":             "up to x1000",
		"leader 6":                         "only 5 servers",
		"leader first":                     "the number of a server",
		"cold\nleader 1":                   "remove cold or leader",
		"at 1s pause leader":               "for TIME",
		"at 1s pause leader for":           "a time above 0",
		"at 1s pause for 1s":               "expected servers",
		"at 1s restart leader for ever":    "expected a time",
		"at 1s crash leader for 1s":        "expected a server",
		"tune raft tickTime=1":             "zookeeper, zebu, etcd",
		"tune etcd tickTime=100":           "election-timeout, heartbeat-interval",
		"tune etcd election-timeout=400":   "at least 5 times",
		"tune zookeeper tickTime=100ms":    "without a unit",
		"tune zookeeper tickTime=1":        "at least 4",
		"tune zebu zebu.earlyCommit=1":     "auto, true or false",
		"tune zebu syncLimit=0":            "from 1 to 50000",
		"at 1s call leader a\nat 2s cut b": "\"b\": expected a server",
	} {
		_, err := ParseScenario("s", text)
		assert.ErrorContains(t, err, want, "%q", text)
		_, err = ParseScenario("s", "writers 1 closed\n"+text+"\nwriters 1 closed\nat 0s heal")
		assert.ErrorContains(t, err, fmt.Sprintf("s, line %d: ", 2+strings.Count(text, "\n")), text)
	}
}

// TestReadmeHasEveryWord checks that the description of the format contains every keyword of the
// parser.
func TestReadmeHasEveryWord(t *testing.T) {
	text, err := os.ReadFile("scenarios/README.md")
	require.NoError(t, err)
	words := strings.Fields("tune title about cold servers spares retain snapshot size duration latency fsync heartbeat timeout skip writers readers " +
		"closed spread once every think from until home local leader quorum propose commit lead followers others all down spares")
	for _, v := range verbs() {
		words = append(words, v.name)
	}
	for _, w := range words {
		if !strings.Contains(string(text), w) {
			t.Errorf("scenarios/README.md does not have %q", w)
		}
	}
}

func FuzzParseScenario(f *testing.F) {
	for _, sc := range Scenarios() {
		f.Add(sc.Text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		sc, err := ParseScenario("fuzz", text)
		if err != nil || sc.Duration > 50*Millisecond || len(sc.Groups) > 2 {
			return
		}
		for _, g := range sc.Groups {
			if g.Count > 4 || (g.Every > 0 && g.Every < Millisecond) {
				return
			}
		}
		_, err = Execute(sc, ZAB, 1, false)
		require.NoError(t, err)
	})
}
