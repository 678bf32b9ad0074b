package status_test

import (
	"bytes"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/monitor/metrics"
	"zebu/internal/monitor/status"
	"zebu/internal/monitor/status/statustest"
	"zebu/proto"
)

func run(t *testing.T, r *status.Report, word string) string {
	t.Helper()
	var b bytes.Buffer
	require.NoError(t, r.Run(&b, word), word)
	return b.String()
}

// golden returns the answer of Apache ZooKeeper 3.9.5.
func golden(t *testing.T, word string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("testdata", "apache-3.9.5", word+".txt"))
	require.NoError(t, err)
	return string(b)
}

var (
	version     = regexp.MustCompile(`3\.9\.5-\S+, built on .* UTC`)
	date        = regexp.MustCompile(`\w\w\w \w\w\w \d\d \d\d:\d\d:\d\d \w+ \d{4}`)
	wordConn    = regexp.MustCompile(`(?m)^ \S*\[0\].*\n`) // the connection of the request
	emptySet    = regexp.MustCompile(`(?m)^0 expire at .*\n`)
	setCount    = regexp.MustCompile(`Sets \(\d+\)/\(\d+\)`)
	ownConnLine = regexp.MustCompile(`(?m)^\tip: \S+ sessionId: 0x0\n`)
	groupSize   = regexp.MustCompile(`(?m)^\d+ expire`)
	decimal     = regexp.MustCompile(`\d+`)
	zebuOnly    = regexp.MustCompile(`(?m)^zk_(\w*zebu|op_count|ttl_node)_.*\n`)
)

// TestWordsAsApache compares the four-letter words with Apache's answers in the same state, except
// for the version and the differences below.
func TestWordsAsApache(t *testing.T) {
	asIs := func(s string) string { return s }
	sorted := func(s string) string {
		lines := strings.SplitAfter(s, "\n")
		slices.Sort(lines)
		return strings.Join(lines, "")
	}
	for word, norm := range map[string]func(string) string{
		"ruok": asIs,
		"isro": asIs,
		"srvr": asIs,
		"conf": asIs,
		"dirs": asIs,
		"hash": asIs,
		"gtmk": asIs,
		"crst": asIs,
		"srst": asIs,
		"wchs": asIs,
		"cons": func(s string) string { return wordConn.ReplaceAllString(s, "") },
		"stat": func(s string) string { // captured after a reset
			return decimal.ReplaceAllString(wordConn.ReplaceAllString(s, ""), "N")
		},
		"wchc": sorted, // Apache uses the order of its hash tables
		"wchp": sorted,
		"dump": func(s string) string { // Apache also prints empty buckets and its own connection
			s = ownConnLine.ReplaceAllString(emptySet.ReplaceAllString(s, ""), "")
			return groupSize.ReplaceAllString(setCount.ReplaceAllString(date.ReplaceAllString(s, "DATE"), "Sets"), "N expire")
		},
		"mntr": func(s string) string {
			s = zebuOnly.ReplaceAllString(s, "")
			s = regexp.MustCompile(`(?m)\t-?\d+$`).ReplaceAllString(s, "\tINTEGER")
			return sorted(regexp.MustCompile(`(?m)\t\d+\.\d{1,4}$`).ReplaceAllString(s, "\tFLOAT"))
		},
		// compare only the names, and remove zebu's version at the end
		"envi": func(s string) string {
			s = strings.TrimSuffix(s, "zebu.version=0.1.0-dev\n")
			return regexp.MustCompile(`(?m)=.*`).ReplaceAllString(s, "=")
		},
	} {
		got := norm(version.ReplaceAllString(run(t, statustest.New().Report(), word), "VERSION"))
		want := norm(version.ReplaceAllString(golden(t, word), "VERSION"))
		if got != want {
			t.Errorf("%s:\n%s\nApache:\n%s", word, got, want)
		}
	}
	got := run(t, statustest.New().Report(), "stmk\x00\x00\x00\x00\x00\x00\x01\x32")
	assert.Equal(t, golden(t, "stmk"), got, "stmk")
}

// kazoo and other tools read only the first 8 KiB.
func TestMntrHasAllCountersInItsFirst8KiB(t *testing.T) {
	for _, f := range []*statustest.Fake{statustest.New(), statustest.NewMember(status.Leader)} {
		r := f.Report()
		first := run(t, r, "mntr")[:8<<10]
		for _, m := range r.Metrics.Registry.All() {
			if _, isCounter := m.(*metrics.Counter); isCounter {
				assert.True(t, strings.Contains(first, "\nzk_"+m.Name()+"\t"), m.Name())
			}
		}
	}
}

// TestMntrOfEtcd checks that only a server with the etcd API reports its metrics, under etcd's
// names.
func TestMntrOfEtcd(t *testing.T) {
	f := statustest.New()
	assert.NotContains(t, run(t, f.Report(), "mntr"), "etcd_", "a server without the etcd API")
	f.KeySpace = &status.Etcd{
		ServerID:      1,
		Leader:        1,
		Revision:      1234,
		Compact:       -1,
		Size:          5000,
		InUse:         4000,
		Quota:         2 << 30,
		Watches:       7,
		Leases:        3,
		LeasesGranted: 5,
		LeasesRevoked: 2,
		LeasesRenewed: 9,
	}
	got := run(t, f.Report(), "mntr")
	for _, want := range []string{
		"zk_etcd_server_has_leader\t1", "zk_etcd_server_is_leader\t1", "zk_etcd_server_is_learner\t0",
		"zk_etcd_server_quota_backend_bytes\t2147483648", "zk_etcd_mvcc_db_total_size_in_bytes\t5000",
		"zk_etcd_mvcc_db_total_size_in_use_in_bytes\t4000", "zk_etcd_debugging_mvcc_current_revision\t1234",
		"zk_etcd_debugging_mvcc_compact_revision\t-1", "zk_etcd_debugging_mvcc_watcher_total\t7", "zk_etcd_debugging_lease_total\t3",
		"zk_etcd_debugging_lease_granted_total\t5", "zk_etcd_debugging_lease_revoked_total\t2", "zk_etcd_debugging_lease_renewed_total\t9",
	} {
		assert.Contains(t, got, want+"\n", "no %q in", want)
	}
}

func TestVersion(t *testing.T) {
	got := statustest.New().Report().Version.String()
	assert.Equal(t, "3.9.5-zebu.0.1.0-dev, built on 02/11/2026 20:18 UTC", got)
	// These are the patterns of monitoring tools for the version.
	for _, tool := range []string{
		`^([\d\.]*).*`,                               // kazoo, on envi
		`^(\d+)\.(\d+)\.(\d+)-`,                      // agents that use only the number
		`^([0-9]+\.[0-9]+\.[0-9]+).*$`,               // exporters, on mntr
		`^[\w\.\-]+, built on \d\d/\d\d/\d{4} .*UTC`, // ZooKeeper's own, before 3.8
	} {
		if !regexp.MustCompile(tool).MatchString(got) {
			t.Errorf("%s does not match %s", got, tool)
		}
	}
}

func TestWhitelist(t *testing.T) {
	f := statustest.New()
	refused := " is not executed because it is not in the whitelist.\n"
	r := f.Report("ruok", " stat")
	for word, ok := range map[string]bool{"ruok": true, "stat": true, "srvr": true, "mntr": false, "isro": false, "stmk": false} {
		got := run(t, r, word)
		assert.NotEqual(t, ok, got == word+refused, "%s: %s", word, got)
	}
	ro := status.NewReport(f, status.Options{Metrics: r.Metrics, ReadOnlyMode: true})
	assert.Equal(t, "rw", run(t, ro, "isro"), "isro in read-only mode")
	assert.NotContains(t, run(t, f.Report("ruok", "*"), "wchp"), refused, "* does not allow wchp")
	assert.Empty(t, f.Calls())
}

func TestNotServing(t *testing.T) {
	f := statustest.New()
	f.Now.Serving = false
	for word, want := range map[string]string{
		"ruok": "imok",
		"isro": "null",
		"gtmk": "306",
		"srvr": status.ErrNotServing + "\n",
		"mntr": status.ErrNotServing + "\n",
		"srst": status.ErrNotServing + "\n",
	} {
		assert.Equal(t, want, run(t, f.Report(), word), word)
	}
}

func TestProblems(t *testing.T) {
	f := statustest.New()
	f.Now.Problems = []string{"the disk is full", "the clock stands still"}
	assert.Contains(t, run(t, f.Report(), "mntr"),
		"\nzk_problems\tthe disk is full | the clock stands still\n", "mntr")
	if got, want := run(t, f.Report(), "srvr"), "\nProblems: the disk is full | the clock stands still\n"; !strings.HasSuffix(got, want) {
		t.Errorf("srvr: %q, want %q", got, want)
	}
	f.Now.Serving = false
	assert.Equal(t, status.ErrNotServing+"\nthe disk is full\nthe clock stands still\n",
		run(t, f.Report(), "srvr"), "srvr")
}

// TestOnlySrvrGivesReasons checks the one line by which Solr recognizes a server that does not
// serve.
func TestOnlySrvrGivesReasons(t *testing.T) {
	f := statustest.New()
	f.Now.Serving, f.Now.Stalled, f.Now.Problems = false, true, []string{"the disk is full"}
	const words = "conf cons crst dirs dump hash mntr ruok srst stat wchc wchp wchs"
	for word := range strings.FieldsSeq(words) {
		assert.Equal(t, status.ErrNotServing+"\n", run(t, f.Report(), word), word)
	}
}

func TestReadOnly(t *testing.T) {
	f := statustest.New()
	f.Now.Mode = status.ReadOnly
	got := run(t, f.Report(), "srvr")
	assert.Contains(t, got, "UTC\nREAD-ONLY mode; serving only read-only clients\nLatency")
	assert.Contains(t, got, "\nMode: read-only\n")
	assert.Equal(t, "ro", run(t, f.Report(), "isro"), "isro")
}

func TestResets(t *testing.T) {
	f := statustest.New()
	r := f.Report()
	r.Metrics.CommitCount.Inc()
	run(t, r, "srst")
	run(t, r, "crst")
	assert.Equal(t, []string{"ResetServer", "ResetConns"}, f.Calls())
	assert.Zero(t, r.Metrics.CommitCount.Count())
}

func TestTraceMask(t *testing.T) {
	r := statustest.New().Report()
	got := run(t, r, "stmk\x00\x00\x00\x00\x00\x00\x00\x07")
	assert.Equal(t, "7", got)
	assert.Equal(t, "7", run(t, r, "gtmk"))
	assert.Error(t, r.Run(&bytes.Buffer{}, "stmk\x00"), "stmk without a mask succeeds")
	assert.Error(t, r.Run(&bytes.Buffer{}, "nope"), "an unknown word succeeds")
}

func TestIsWord(t *testing.T) {
	for word, want := range map[string]bool{"ruok": true, "stmk": true, "isro": true, "RUOK": false, "\x00\x00\x00\x2c": false} {
		assert.Equal(t, want, status.IsWord([4]byte([]byte(word))), "IsWord(%q)", word)
	}
}

// TestGoClientParses uses the parsers of go-zookeeper/zk.
func TestGoClientParses(t *testing.T) {
	f := statustest.New()
	r := f.Report()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { _ = ln.Close() }()
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			var first [4]byte
			if _, err := c.Read(first[:]); err == nil && status.IsWord(first) {
				_ = r.Run(c, string(first[:]))
			}
			_ = c.Close()
		}
	}()
	servers := []string{ln.Addr().String()}
	stats, ok := zk.FLWSrvr(servers, time.Minute)
	require.True(t, ok)
	assert.Equal(t, "3.9.5-zebu.0.1.0-dev", stats[0].Version)
	assert.EqualValues(t, 9, stats[0].NodeCount)
	assert.Equal(t, zk.ModeStandalone, stats[0].Mode)
	assert.EqualValues(t, 0x92, stats[0].Counter)
	assert.Equal(t, 0.8808, stats[0].AvgLatency)
	assert.True(t, stats[0].BuildTime.Equal(r.Version.Built))
	if ok := zk.FLWRuok(servers, time.Minute); !ok[0] {
		t.Error("ruok fails")
	}
	conns, ok := zk.FLWCons(servers, time.Minute)
	require.True(t, ok)
	require.Len(t, conns[0].Clients, 2)
	assert.Equal(t, int64(statustest.SessionA), conns[0].Clients[0].SessionID)
	assert.Equal(t, "127.0.0.1:36268", conns[0].Clients[1].Addr)
}

// unsafeNames has a watch and an ephemeral node whose names contain control characters of a
// terminal and look like other lines.
type unsafeNames struct{ *statustest.Fake }

const unsafeName = "/größe\x1b[2J\u009b1m\u202e\nzk_ok\t1"

func (unsafeNames) Watches(yield func(path string, session proto.SessionID) bool) {
	yield(unsafeName, statustest.SessionA)
}

func (unsafeNames) Ephemerals() map[proto.SessionID][]string {
	return map[proto.SessionID][]string{statustest.SessionA: {unsafeName}}
}

func TestNamesAreEscaped(t *testing.T) {
	r := status.NewReport(unsafeNames{statustest.New()}, status.Options{Whitelist: []string{"*"}})
	for _, word := range []string{"wchp", "wchc", "dump"} {
		assert.Contains(t, run(t, r, word), `/größe\u001b[2J\u009b1m\u202e\nzk_ok\t1`+"\n", word)
	}
}
