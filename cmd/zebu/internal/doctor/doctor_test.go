package doctor

import (
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/cmd/zebu/internal/statusreport"
	"zebu/conf"
	"zebu/internal/client/connlist"
	"zebu/internal/client/fourletter"
	"zebu/internal/monitor/status"
	"zebu/proto"
	"zebu/quorum"
)

// recorded returns an answer of Apache ZooKeeper.
func recorded(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(
		"../../../../internal/monitor/status/testdata/apache-3.9.5/" + name + ".txt")
	require.NoError(t, err)
	return string(text)
}

func voters(n int) *quorum.Config {
	c := &quorum.Config{}
	for id := range n {
		c.Members = append(c.Members, quorum.Member{ID: proto.ServerID(id + 1)})
	}
	return c
}

// healthy returns the leader a and the followers b and c.
func healthy(t *testing.T) *State {
	state := &State{Named: 3, HasConfig: true, HasSettings: true, tree: &tree{}}
	for i, mode := range []status.Mode{status.Leader, status.Follower, status.Follower} {
		state.Servers = append(state.Servers, &Server{
			Addr:        "abc"[i : i+1],
			Version:     "3.9.5",
			Mode:        mode,
			members:     voters(3),
			clock:       &clockOffset{},
			metrics:     fourletter.ParseMonitor(recorded(t, string(mode)+"/mntr")),
			settings:    fourletter.ParseConfig(recorded(t, string(mode)+"/conf")),
			connections: countByAddress(connlist.ParseCons(recorded(t, "cons")).All()),
		})
	}
	return state
}

func requireFinding(t *testing.T, state *State, r rule, detail string) {
	t.Helper()
	all := Check(state)
	if !slices.ContainsFunc(all, func(f Finding) bool {
		return r == rule{f.Severity, f.Check, f.Hint} && strings.Contains(f.Details[0], detail)
	}) {
		t.Errorf("no %s with %q in %+v", r.severity, detail, all)
	}
}

func TestHealthyEnsembleHasNoFindings(t *testing.T) {
	state := healthy(t)
	state.Servers[1].clock = &clockOffset{-time.Millisecond, 9 * time.Second} // a slow connection
	shortLived := state.Servers[0].metrics
	shortLived["tls_expires_in_days"], shortLived["tls_overdue_certificates"] = "0", "0"
	state.Warnings = []string{"a: a certificate expires within 14 days"}
	state.tree.add(node{path: "/zookeeper/config", stat: proto.Stat{Version: -1}})
	state.tree.add(node{path: "/half", stat: proto.Stat{Cversion: math.MinInt32, Aversion: -1}})
	assert.Empty(t, Check(state))
}

func TestDeadServerIsOneProblem(t *testing.T) {
	dead := statusreport.Server{Address: "c", ID: new(int64(3)), Role: statusreport.Down}
	lines := []string{dead.Absence()}
	want := []Finding{{Severity: Problem, Check: "quorum", Details: lines, Hint: unhealthy.hint}}
	state := healthy(t)
	state.Servers, state.absent = state.Servers[:2], []statusreport.Server{dead}
	state.Servers[0].metrics["synced_followers"] = "1"
	state.Problems = lines
	assert.Equal(t, want, Check(state))
	state.Problems, state.Warnings = nil, lines
	assert.Equal(t, want, Check(state), "if no server is named")

	*dead.ID = 4 // an observer does not explain it
	requireFinding(t, state, missingFollowers, "1 of 2")
}

func TestMetricsAndSettings(t *testing.T) {
	for _, c := range []struct {
		values string
		rule   rule
		detail string
	}{
		{"synced_followers=1", missingFollowers, "1 of 2"},
		{"digest_mismatches_count=1", digestMismatch, "a detected"},
		{"stale_sessions_expired=4", expiredSessions, ": 4"},
		{"looking_count=3", elections, "12s ago"},
		{"sum_fsynctime=510 cnt_fsynctime=10", slowFsync, "51 ms"},
		{"sum_fsynctime= cnt_fsynctime= fsynctime_sum=700.0 fsynctime_count=10.0", slowFsync, "70 ms"},
		{"max_fsynctime=1001", slowFsync, "1001 ms"},
		{"dataLogDir=/log dataLogSize=32212254720", largeDirectory, "30 GiB"},
		{"open_file_descriptor_count=76 max_file_descriptor_count=100", manyFiles, "76 of 100"},
		{"etcd_mvcc_db_total_size_in_use_in_bytes=9 etcd_server_quota_backend_bytes=10", etcdQuota, "90%"},
		{"maxClientCnxns=3", manyConnections, "127.0.0.1 uses 3 of 3"},
		{"tls_expires_in_days=13 tls_overdue_certificates=1", certificateExpiry, "14 days"},
		{"tls_expires_in_days=0 tls_overdue_certificates=1", certificateExpiry, "24 hours"},
		{"tls_expires_in_days=-1", certificateExpiry, "has expired"},
		{"max_node_children_watch_count=1000", manyWatchers, "1000 watches"},
		{"tickTime=3000", settingsMismatch, "tickTime is 2000 on b, c; 3000 on a"},
	} {
		state := healthy(t)
		for pair := range strings.FieldsSeq(c.values) {
			key, value, _ := strings.Cut(pair, "=")
			state.Servers[0].metrics[key], state.Servers[0].settings[key] = value, value
		}
		requireFinding(t, state, c.rule, c.detail)
	}
}

func TestServerState(t *testing.T) {
	watchers := connlist.ParseWatches(recorded(t, "wchp") + "/hot\n" + strings.Repeat("\t0x1\n", 1000)).Sessions
	for _, c := range []struct {
		change func(*Server)
		rule   rule
		detail string
	}{
		{func(s *Server) { s.Version = "3.4.14" }, version34, "3.4.14"},
		{func(s *Server) { s.Version = "3.4.5" }, oldVersion, "3.4.5"},
		{func(s *Server) { s.Version = "zebu 0.1.0" }, mixedVersions, "zebu 0.1.0 on a"},
		{func(s *Server) { s.Lag = 10_001 }, lagging, "10001"},
		{func(s *Server) { s.Outstanding = 501 }, highLoad, "501"},
		{func(s *Server) { s.Zxid = 0x1f0000000 }, fewZxidsLeft, "93%"},
		{func(s *Server) { s.members = voters(2) }, tooFewVoters, "fewer than three"},
		{func(s *Server) { s.members = voters(4) }, evenVoters, "4 voters"},
		{func(s *Server) { s.members = voters(5) }, notNamed, "3 of 5"},
		{func(s *Server) { s.members = voters(1) }, membersMismatch, "1 on a; 1,2,3 on b, c"},
		{func(s *Server) { s.clock = &clockOffset{time.Minute, time.Hour} }, clockSkew, "1m0s ahead"},
		{func(s *Server) { s.watchers = watchers }, manyWatchers, "1000 sessions on a watch /hot"},
	} {
		state := healthy(t)
		c.change(state.Servers[0])
		requireFinding(t, state, c.rule, c.detail)
	}
}

func TestNodes(t *testing.T) {
	state := healthy(t)
	state.tree.add(node{path: "/queue", children: slices.Repeat([]string{"item-0000000000"}, 30_000)})
	state.tree.add(node{path: "/a", acl: []proto.ACL{{ID: proto.ID{Scheme: "ldap"}}}})
	state.tree.add(node{path: "/brokers", children: []string{"ids", "topics"}})
	requireFinding(t, state, manyChildren, "30000 children")
	requireFinding(t, state, unknownScheme, "ldap")
	requireFinding(t, state, kafkaFound, "at / ")
}

func TestCountersNearTheirEnd(t *testing.T) {
	for _, c := range []struct {
		stat   proto.Stat
		rule   rule
		detail string
	}{
		{proto.Stat{Cversion: -1_000_000_000}, fewSequenceNumbersLeft, "/a has used 76%"},
		{proto.Stat{Cversion: -5, NumChildren: 3}, fewSequenceNumbersLeft, "; 0 are left"},
		{proto.Stat{Version: 2_000_000_000}, fewVersionsLeft, "2000000000"},
		{proto.Stat{Version: -7}, fewVersionsLeft, "/a is at version -7"},
	} {
		state := healthy(t)
		state.tree.add(node{path: "/a", stat: c.stat})
		requireFinding(t, state, c.rule, c.detail)
	}
}

func TestOrderAndLimit(t *testing.T) {
	state := healthy(t)
	state.Servers[0].Version = "3.9.4"
	for i := range maxDetails + 2 {
		state.ConfigErrors = append(state.ConfigErrors, fmt.Sprint(i))
	}
	all := Check(state)
	require.Len(t, all, 2)
	assert.Equal(t, Problem, all[0].Severity)
	require.Len(t, all[0].Details, maxDetails)
	assert.Equal(t, 2, all[0].Omitted)
}

func TestReportEscapesNames(t *testing.T) {
	report := Report{Findings: []Finding{{Details: []string{"/a\x1b[2J\nb"}}}}
	assert.Contains(t, report.text(), `/a\u001b[2J\nb`)
}

func TestMigrationThatLosesSettings(t *testing.T) {
	for _, c := range []struct {
		environment string
		define      []string
		nodeSize    int32
		ready       bool
	}{
		{"", nil, 1 << 19, true},
		{"", nil, 2 << 20, false},
		{"", []string{"jute.maxbuffer=4194304"}, 2 << 20, true},
		{"JAVA_OPTS=-Dzookeeper.extendedTypesEnabled=true", nil, 0, false},
	} {
		dir := t.TempDir()
		err := errors.Join(
			os.WriteFile(dir+"/zoo.cfg", []byte("dataDir=/d\nclientPort=1"), 0o600),
			os.WriteFile(dir+"/environment", []byte(c.environment), 0o600))
		require.NoError(t, err)
		state := healthy(t)
		state.tree.add(node{path: "/big", stat: proto.Stat{DataLength: c.nodeSize}})
		state.addConfig(conf.Options{File: dir + "/zoo.cfg", Define: c.define, Env: os.Getenv})
		if got := judgeMigration(state, Check(state)); got.Ready != c.ready {
			t.Errorf("%+v: got ready %t, want %t: %q", c, got.Ready, c.ready, got.Text)
		}
	}
}

func TestOldReleases(t *testing.T) {
	state := healthy(t)
	state.Servers[1].Version = "3.5.8"
	requireFinding(t, state, stricterExists, "unlike in 3.5.8, exists")
	requireFinding(t, state, changedBehaviour, "unlike in 3.5.8")

	state.config, _ = conf.Inspect(conf.Options{Define: []string{"zookeeper.sessionRequireClientSASLAuth=true"}})
	requireFinding(t, state, newerSetting, "3.5.8 ignores sessionRequireClientSASLAuth")
	assert.False(t, judgeMigration(state, Check(state)).Ready)
}

func TestNoAdviceToRemoveAnAccessSettingFromAVendorsBuild(t *testing.T) {
	for version, want := range map[string]rule{
		"3.4.5-cdh5.16.2--1, built on 06/03/2019 10:45 GMT": vendorSetting,
		"3.4.5-1392090, built on 09/30/2012 17:52 GMT":      newerSetting,
	} {
		s := statusreport.Server{Role: status.Follower, Version: version, Outstanding: new(int64)}
		state := newState(&statusreport.Report{Servers: []statusreport.Server{s}})
		state.config, _ = conf.Inspect(conf.Options{Define: []string{
			"zookeeper.sessionRequireClientSASLAuth=true",
		}})
		var all findings
		all.checkReleases(state)
		var obstacles []string
		for _, f := range all {
			if f.isObstacle() {
				obstacles = append(obstacles, f.Hint)
			}
		}
		assert.Equal(t, []string{want.hint}, obstacles, version)
	}
}

func TestMigrationIsDoneOnlyIfAllVotersRespond(t *testing.T) {
	state := healthy(t)
	for _, s := range state.Servers {
		s.Version = "zebu 0.5.0"
	}
	assert.Regexp(t, "^done", judgeMigration(state, nil).Text)
	state.Servers[0].id, state.Servers[2].id = new(int64(1)), new(int64(1))
	assert.Regexp(t, "^unknown. 1 of the voters", judgeMigration(state, nil).Text, "two addresses")
	state.Servers[2].id = new(int64(4))
	assert.Regexp(t, "^unknown. 1 of the voters", judgeMigration(state, nil).Text, "not a voter")
	state.Servers[2].id = nil
	state.Servers[2].Mode = status.Observer
	assert.Regexp(t, "^unknown. 1 of the voters", judgeMigration(state, nil).Text)
	state.Servers = nil
	assert.False(t, judgeMigration(state, nil).Ready)
}
