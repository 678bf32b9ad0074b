package fault

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

func createAll(c *peertest.RawClient, paths []string) error {
	for _, path := range paths {
		_, err := c.Create(path, "", 0, peertest.OpenACL)
		if err != nil && !errors.Is(err, proto.ErrNodeExists) {
			return err
		}
	}
	return nil
}

func sortJournal(journal []entry) []entry {
	slices.SortFunc(journal, func(a, b entry) int { return cmp.Compare(a.position, b.position) })
	return journal
}

// verify stops the load, and checks the members' data and all that the clients have seen.
func (s *chaosRun) verify() {
	s.awaitAllServe()
	s.awaitWrites(200, 20) // verifyDigests needs a digest, and only every 128th zxid has one
	s.stopLoad()
	s.logf("the load has ended")
	s.verifySurvivor()
	s.closeSurvivor()
	s.awaitExpiries()
	s.logf("the sessions and leases have expired")
	nodes := s.verifyTrees()
	s.verifyDigests()
	keys := s.verifyKeys()
	s.stopWatches()
	s.verifyRecord("ZooKeeper", s.zk, nodes)
	s.verifyRecord("etcd", s.etcd, keys)
	if s.audit {
		s.verifyAudit(nodes)
	}
}

func (s *chaosRun) verifyAudit(journal []entry) {
	var logs []byte
	for _, m := range s.Members {
		text, err := os.ReadFile(filepath.Join(m.Dir, "server.log"))
		require.NoError(s.T, err)
		logs = append(logs, text...)
	}
	assert.NoError(s.T, checkAudit(string(logs), journal), "the audit log")
}

// auditedEntry matches the audit line of a successful write, and the value of its journal entry.
var auditedEntry = regexp.MustCompile(
	`operation=create\tznode=` + journalPrefix + `([^-\s]+)-\d*\t\S+\tresult=success`)

// checkAudit checks that each write that the logs call successful has taken effect, and has one
// line. A line may be missing, because a member can be killed before it writes the line.
func checkAudit(logs string, journal []entry) error {
	unreported := map[string]bool{}
	for _, e := range journal {
		unreported[e.value] = true
	}
	logs = strings.ReplaceAll(logs, `\t`, "\t") // zebu etcd logs in JSON
	lines := auditedEntry.FindAllStringSubmatch(logs, -1)
	if len(lines) == 0 {
		return errors.New("got no line for a write, want some")
	}
	for _, line := range lines {
		switch isFirst, exists := unreported[line[1]]; {
		case !exists:
			return fmt.Errorf("got %q, but that write has had no effect", line[0])
		case !isFirst:
			return fmt.Errorf("got %q twice, want it once", line[0])
		}
		unreported[line[1]] = false
	}
	return nil
}

func (s *chaosRun) verifyRecord(api string, r *record, journal []entry) {
	problems, summary := r.check(journal, s.leases)
	s.logf("%s: %s", api, summary)
	if n := len(problems); n > 0 {
		s.T.Errorf("%s: %d violations:\n%s", api, n, strings.Join(problems[:min(n, 20)], "\n"))
	}
}

// awaitExpiries waits until all sessions and leases have expired, since no client of the load
// closes its own. Then no session can be resumed.
func (s *chaosRun) awaitExpiries() {
	s.await("the expiry of all sessions and leases", func(ctx context.Context) error {
		for _, m := range s.Members {
			report, _ := peers.FourLetterWord(m.Addr(), "mntr") // an empty one fails the check
			if err := checkZero(report, "zk_ephemerals_count", "zk_local_sessions"); err != nil {
				return fmt.Errorf("member %d: %w", m.ID, err)
			}
		}
		list, err := s.operator.Leases(ctx)
		if err == nil && len(list.Leases) > 0 {
			return fmt.Errorf("got the leases %v, want none", list.Leases)
		}
		return err
	})
	for i, p := range s.pipeliners {
		for _, session := range p.abandoned {
			s.await("an answer for an expired session", func(context.Context) error {
				addr := cmp.Or(session.localAt, p.addrs[i])
				c, err := peertest.ConnectRawWithin(addr, &session.resume, healLimit/8)
				if err != nil {
					return err
				}
				if c.ConnectResponse.Timeout != 0 {
					s.zk.report("%v has expired, and was resumed", session.resume.SessionID)
				}
				return c.Close()
			})
			if session.silent != nil {
				session.silent.Close()
			}
		}
	}
}

// verifyTrees compares the trees of all members, and returns the journal.
func (s *chaosRun) verifyTrees() (journal []entry) {
	trees := make([]map[string]string, len(s.Members))
	for i, m := range s.Members {
		s.await("a member's tree", func(context.Context) error {
			return peertest.WithSession(m, func(c *peertest.RawClient) (err error) {
				if err = s.readRegisters(c); err == nil {
					trees[i], err = peertest.DumpTree(c)
				}
				return err
			})
		})
		// Each server writes this node itself when it starts.
		delete(trees[i], "/zookeeper/config")
		s.requireEqual(m, trees[i], trees[0])
	}
	for path := range trees[0] {
		if name, ok := strings.CutPrefix(path, journalPrefix); ok {
			journal = append(journal, parseEntry(name))
		}
	}
	return sortJournal(journal)
}

// verifyDigests compares the digests that the members have recorded. No member may have found a
// difference between its own digest and the leader's.
func (s *chaosRun) verifyDigests() {
	hashes := make([]string, len(s.Members))
	for i, m := range s.Members {
		var report string
		s.await("a member's answers to hash and mntr", func(context.Context) (err error) {
			if hashes[i], err = peers.FourLetterWord(m.Addr(), "hash"); err != nil {
				return err
			}
			report, err = peers.FourLetterWord(m.Addr(), "mntr")
			if err == nil && peertest.Field(report, "zk_server_state") == "" {
				return fmt.Errorf("got %q, want the report of a member that serves", report)
			}
			return err
		})
		assert.NoError(s.T, checkZero(report, "zk_digest_mismatches_count"), "member %d", m.ID)
	}
	assert.NoError(s.T, checkDigests(hashes...))
}

// checkDigests compares the members' answers to hash. The answer of a member is empty if it has
// applied only a few transactions since it got a snapshot.
func checkDigests(hashes ...string) error {
	digests := map[string]string{} // by zxid
	for i, hash := range hashes {
		for line := range strings.Lines(hash) {
			zxid, got, isDigest := strings.Cut(strings.TrimSpace(line), ": ")
			if !isDigest {
				continue
			}
			if want, ok := digests[zxid]; ok && got != want {
				return fmt.Errorf("member %d: got digest %s at %s, want %s", i+1, got, zxid, want)
			}
			digests[zxid] = got
		}
	}
	if len(digests) == 0 {
		return errors.New("got no digest from any member, want some")
	}
	return nil
}

// checkZero checks that an answer to mntr has the metrics, and that they are 0.
func checkZero(report string, names ...string) error {
	for _, name := range names {
		if got := peertest.Field(report, name+"\t"); got != "0" {
			return fmt.Errorf("%s: got %q, want 0", name, got)
		}
	}
	return nil
}

// readRegisters adds the last values to the history. No write is in flight, so they must be fresh.
func (s *chaosRun) readRegisters(c *peertest.RawClient) error {
	sent := s.zk.now()
	if _, err := c.MustCall(proto.OpSync, &proto.PathRequest{Path: "/"}); err != nil {
		return err
	}
	for r := range registers {
		body, err := c.MustCall(proto.OpGetData, &proto.PathWatchRequest{Path: registerPath(r)})
		if err != nil {
			return err
		}
		var node proto.GetDataResponse
		d := proto.NewDecoder(body)
		node.Decode(&d)
		s.zk.add(call{
			kind:     freshRead,
			register: r,
			value:    string(node.Data),
			version:  int64(node.Stat.Version),
			zxid:     node.Stat.Mzxid,
			sent:     sent,
			answered: s.zk.now(),
		})
	}
	return nil
}

// verifyKeys compares the etcd keys of all members and their watches, and returns the journal.
func (s *chaosRun) verifyKeys() (journal []entry) {
	dumps := make([]map[string]string, len(s.Members))
	for i, e := range s.callers {
		s.await("a member's keys", func(ctx context.Context) (err error) {
			for r := range registers {
				err = errors.Join(err, e.call(ctx, call{kind: freshRead, register: r}))
			}
			if err == nil {
				dumps[i], journal, err = e.dump(ctx)
			}
			return err
		})
		s.requireEqual(s.Members[i], dumps[i], dumps[0])
		s.await("the last event of a watch", func(context.Context) error {
			events, last := e.streamed(), journal[len(journal)-1]
			if len(events) == 0 || events[len(events)-1].position < last.position {
				return checkStream(events, journal)
			}
			return nil
		})
		assert.NoError(s.T, checkStream(e.streamed(), journal), "the watch at member %d", i+1)
	}
	return journal
}

func (s *chaosRun) requireEqual(m *peertest.Member, got, first map[string]string) {
	assert.NoError(s.T, checkFinalState(got, first), "member %d", m.ID)
}

// checkFinalState compares a member's nodes or keys with those of the first member. Nothing may be
// left of sessions and leases.
func checkFinalState(got, first map[string]string) error {
	for _, state := range []map[string]string{got, first} {
		for _, name := range slices.Sorted(maps.Keys(state)) {
			if got[name] != first[name] {
				return fmt.Errorf("%s: got %q, want member 1's %q", name, got[name], first[name])
			}
			if strings.HasPrefix(name, leasePrefix) {
				return fmt.Errorf("%s has outlived its owner", name)
			}
		}
	}
	return nil
}

// usage has gauges of a member, by the names of their metrics.
type usage map[string]float64

// leakSlack has the gauges that must fall when the clients have gone, and how far they may stay
// above the highest value of a new member. Files and goroutines vary with the role and the data.
var leakSlack = usage{
	"global_sessions":                   0,
	"local_sessions":                    0,
	"ephemerals_count":                  0,
	"watch_count":                       0,
	"outstanding_requests":              0,
	"num_alive_connections":             0,
	"etcd_debugging_mvcc_watcher_total": 0,
	"open_file_descriptor_count":        12,
	"jvm_threads_current":               12,
}

func readUsage(m *peertest.Member) (usage, error) {
	web := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{}} // no proxy
	defer web.CloseIdleConnections()
	response, err := web.Get(fmt.Sprintf("http://%s:%d/metrics", m.Host, metricsPort))
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(response.Body)
	if err != nil {
		return nil, err
	}
	u := usage{}
	for name := range leakSlack {
		metrics := families[name].GetMetric()
		if len(metrics) == 0 {
			return nil, fmt.Errorf("member %d has no metric %s", m.ID, name)
		}
		u[name] = metrics[0].GetGauge().GetValue()
	}
	return u, nil
}

// usageAtRest returns the highest values of all members, before any client has come.
func (s *chaosRun) usageAtRest() usage {
	highest := usage{}
	for _, m := range s.Members {
		s.await("a member's metrics", func(context.Context) error {
			u, err := readUsage(m)
			for name, value := range u {
				highest[name] = max(highest[name], value)
			}
			return err
		})
	}
	return highest
}

func checkUsage(got, atRest usage) error {
	for name, slack := range leakSlack {
		if limit := atRest[name] + slack; got[name] > limit {
			return fmt.Errorf("%s: got %v, want at most %v", name, got[name], limit)
		}
	}
	return nil
}

func (s *chaosRun) verifyNoLeaks(atRest usage) {
	s.operator.Close()
	for _, e := range s.callers {
		e.client.Close()
	}
	for _, m := range s.Members {
		what := fmt.Sprintf("member %d to release what its clients had", m.ID)
		s.await(what, func(context.Context) error {
			u, err := readUsage(m)
			if err != nil {
				return err
			}
			return checkUsage(u, atRest)
		})
	}
}

const noCluster = "no other member of --initial-cluster reports a running cluster"

// expectedErrors are those with which the faults of a chaos run can make a member exit.
var expectedErrors = []string{
	noCluster, // it is empty
	"the member has been permanently removed from the cluster",
	"no server line has the ",  // it has been removed from a zoo.cfg
	"cannot shut down cleanly", // its disk hangs
	"cannot stop in order",     // the same, up to 0.4.0
}

// exitError matches the last words of a process. Their further lines are indented.
var exitError = regexp.MustCompile(`(?m)^zebu: .*(\n  .*)*`)

// crashSigns need not begin a line, because a killed process can leave half of one.
var crashSigns = []string{"DATA RACE", "panic: ", "fatal error: ", "an invariant is broken"}

// checkLog finds crashes, data races and exits with an error in the log of a member. Only the log
// shows them if the member was being stopped or removed, and so was expected to exit.
func checkLog(log string) error {
	for _, sign := range crashSigns {
		if i := strings.Index(log, sign); i >= 0 {
			return fmt.Errorf("its log has:\n%s", log[i:min(len(log), i+6000)])
		}
	}
	for _, got := range exitError.FindAllString(log, -1) {
		has := func(text string) bool { return strings.Contains(got, text) }
		if !slices.ContainsFunc(expectedErrors, has) {
			return fmt.Errorf("got an exit with %q, want no error", got)
		}
	}
	return nil
}
