package clickhouse

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/peertest"
)

// clickHouse is a process of ClickHouse.
type clickHouse struct {
	t      *testing.T
	driver peertest.Driver
}

// startClickHouse starts a ClickHouse that connects to the given members. settings are more
// elements of its section <zookeeper>.
func startClickHouse(t *testing.T, settings string, members ...*peertest.Member) *clickHouse {
	t.Helper()
	python := peertest.PythonWith(t, "ClickHouse (chdb-core)", "chdb")
	for _, m := range members {
		settings += fmt.Sprintf("<node><host>%s</host><port>%d</port></node>", m.ClientHost, m.ClientPort)
	}
	dir := t.TempDir()
	file := filepath.Join(dir, "config.xml")
	config := "<clickhouse><zookeeper>" + settings + "</zookeeper>" +
		"<keeper_map_path_prefix>/maps</keeper_map_path_prefix></clickhouse>"
	require.NoError(t, os.WriteFile(file, []byte(config), 0o600))
	cmd := exec.Command(python, "driver.py", filepath.Join(dir, "data"), file)
	return &clickHouse{t, peertest.StartProcess(t, cmd)}
}

// try returns the result of a statement on one line, or "error: " and a message.
func (c *clickHouse) try(statement string) string {
	c.t.Helper()
	result, err := c.driver.Do(statement)
	require.NoError(c.t, err, statement)
	return result
}

func (c *clickHouse) run(statement string) string {
	c.t.Helper()
	result := c.try(statement)
	require.NotRegexp(c.t, "^error: ", result, statement)
	return result
}

// count returns one of ClickHouse's counters.
func (c *clickHouse) count(event string) int {
	c.t.Helper()
	n, err := strconv.Atoi(c.run("SELECT sum(value) FROM system.events WHERE event = '" + event + "'"))
	require.NoError(c.t, err)
	return n
}

// requests returns the number of requests that ClickHouse sends for a statement.
func (c *clickHouse) requests(statement string) int {
	c.t.Helper()
	before := c.count("ZooKeeperTransactions")
	c.run(statement)
	return c.count("ZooKeeperTransactions") - before
}

var uuid = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)

// paths returns the paths of all nodes, without the random ids of tables.
func paths(t *testing.T, m *peertest.Member) string {
	t.Helper()
	var tree map[string]string
	err := peertest.WithSession(m, func(c *peertest.RawClient) (err error) {
		tree, err = peertest.DumpTree(c)
		return err
	})
	require.NoError(t, err)
	return uuid.ReplaceAllString(strings.Join(slices.Sorted(maps.Keys(tree)), " "), "UUID")
}

const (
	createMap        = "CREATE TABLE m (k UInt64, v String) ENGINE = KeeperMap('/m') PRIMARY KEY k"
	createReplicated = "CREATE TABLE r (k UInt64) ENGINE = ReplicatedMergeTree('/tables/r', 'one') ORDER BY k"
	scanMap          = "SELECT count(), sum(cityHash64(k, v)) FROM m"
)

func insertRows(from, n int) string {
	return fmt.Sprintf("INSERT INTO m SELECT number, toString(number) FROM numbers(%d, %d)", from, n)
}

// statements follow the insert of 1,000 rows. Their results, and the paths of the nodes after them,
// must not depend on the server.
var statements = []string{
	scanMap,
	"SELECT * FROM m WHERE k IN (1, 500, 5000) ORDER BY k",
	"INSERT INTO m VALUES (1, 'again'), (2000, '')",
	"INSERT INTO m SETTINGS keeper_map_strict_mode = 1 VALUES (3000, 'new'), (2, 'exists')",
	"ALTER TABLE m UPDATE v = 'changed' WHERE k % 7 = 0",
	"DELETE FROM m WHERE k % 5 = 0",
	scanMap,
	createReplicated,
	"DROP TABLE r SYNC",
	"TRUNCATE TABLE m",
	scanMap,
	insertRows(0, 10),
	"DROP TABLE m SYNC",
}

// TestSameResultsAsZooKeeper runs the same statements on Apache ZooKeeper and on zebu.
func TestSameResultsAsZooKeeper(t *testing.T) {
	level.NeedLong(t)
	results := map[string][]string{}
	for _, kinds := range [][]string{{"3.9"}, {"zebu", "zebu", "zebu"}} {
		t.Run(kinds[0], func(t *testing.T) {
			e := newEnsemble(t, kinds...)
			e.Lines = append(e.Lines, "standaloneEnabled=false")
			e.Start([]int{1, 2, 3}[:len(kinds)]...)
			c := startClickHouse(t, "", e.Member(1))
			c.run(createMap)
			requests := c.requests(insertRows(0, 1000))
			t.Logf("%d requests for the insert, %d for the scan", requests, c.requests(scanMap))
			if kinds[0] == "zebu" && requests > 5 {
				t.Error("want at most 5 requests for the insert")
			}
			for _, s := range statements {
				results[kinds[0]] = append(results[kinds[0]], c.try(s)+"; "+paths(t, e.Member(1)))
			}
		})
	}
	for i, want := range results["3.9"][:min(len(results["3.9"]), len(results["zebu"]))] {
		mustFail := strings.Contains(statements[i], "strict_mode")
		got := results["zebu"][i]
		if got != want || strings.HasPrefix(want, "error: ") != mustFail {
			t.Errorf("%s: want the same answer, and an error: %t\n"+
				"ZooKeeper: %.500s\nzebu:      %.500s", statements[i], mustFail, want, got)
		}
	}
}

// TestSessionSurvivesTheLeader kills the leader while ClickHouse is connected to a follower.
// ClickHouse never resumes a session, so the connection must stay open.
func TestSessionSurvivesTheLeader(t *testing.T) {
	level.NeedLong(t)
	e := newEnsemble(t, "zebu", "zebu", "zebu")
	e.StartWithLeader(3)
	c := startClickHouse(t, "", e.Member(1))
	c.run(createMap)
	e.Kill(3)
	c.run(insertRows(0, 1000))
	if n := c.count("ZooKeeperInit"); n != 1 {
		t.Errorf("ClickHouse has connected %d times", n)
	}
	rows := c.run("SELECT count() FROM m")
	assert.Equal(t, "1000", rows)
}

// TestMigration follows the steps of docs/clickhouse.md under a running ClickHouse.
func TestMigration(t *testing.T) {
	level.NeedLong(t)
	e := newEnsemble(t, "3.9", "3.9", "3.9")
	e.Properties = peertest.Properties
	e.StartWithLeader(3)
	c := startClickHouse(t, "", e.Members...)
	c.run(createMap)
	rows := 0
	restartAll := func() {
		for _, m := range e.Members {
			e.Stop(m.ID)
			m.Factory = peertest.Zebu(t)
			e.Start(m.ID)
			e.AwaitServing(1, 2, 3)
			c.run(insertRows(rows, 10))
			rows += 10
		}
	}
	restartAll()
	e.Lines = append(e.Lines, key)
	restartAll()
	c.run("SYSTEM RECONNECT ZOOKEEPER")
	got := c.run("SELECT count() FROM m")
	assert.Equal(t, strconv.Itoa(rows), got)
	if n := c.requests(insertRows(rows, 1000)); n > 5 {
		t.Errorf("the insert needs %d requests", n)
	}
}

// TestRefusedSettings checks that ClickHouse names a setting that zebu does not support. Without
// compression it connects again by itself.
func TestRefusedSettings(t *testing.T) {
	level.NeedLong(t)
	e := newEnsemble(t, "zebu", "zebu")
	e.Start(1, 2)
	for setting, want := range map[string]string{
		"use_compression":                    "",
		"use_xid_64":                         "Unexpected protocol version with 64bit XID",
		"pass_opentelemetry_tracing_context": "Unexpected protocol version with opentelemetry tracing",
	} {
		t.Run(setting, func(t *testing.T) {
			c := startClickHouse(t, fmt.Sprintf("<%s>true</%[1]s>", setting), e.Member(1))
			if got := c.try(createReplicated); !strings.Contains(got, want) || (want == "" && got != "") {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}
