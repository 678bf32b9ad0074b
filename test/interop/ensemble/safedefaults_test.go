package ensemble

import (
	"fmt"
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/must"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// safeDefaults has the rows of docs/safe-defaults.md. Each takes the same steps on the peer and on
// zebu, and returns what happened.
var safeDefaults = []struct {
	situation  string
	run        func(t *testing.T, onZebu bool) string
	peer, zebu string
}{
	{"A wiped and a lagging member form a majority", wipeBesideLag, "loses writes", "waits"},
	{"A standalone server's log is deleted", damageAlone(os.Remove), "loses writes", "exits"},
	{"A block of that log is zeroed", damageAlone(zeroBlock), "loses writes", "exits"},
	{"A bit flips in a member's log", flipBitOfMember, "exits", "has all writes"},
	{"A read follows `sync` at a replaced leader", syncAtReplacedLeader, "stale", "never stale"},
	{"A lock's sequence numbers run out", lockWithoutNumbers, "2 holders", "0 holders"},
	{"A client computes another session's password", resumeAsOther, "resumed", "refused"},
	{"An anonymous caller requests the AdminServer's `dump`", dumpAnonymously, "path shown", "403"},
	{"A watching etcd user is deleted", watchAsDeletedUser, "new value", "cancelled"},
	{"An etcd put has another website's `Origin`", putWithOrigin, "200, 1 keys", "403, 0 keys"},
}

func TestSafeDefaults(t *testing.T) {
	level.NeedLong(t)
	for _, row := range safeDefaults {
		t.Run(row.situation, func(t *testing.T) {
			t.Run("peer", func(t *testing.T) { assert.Equal(t, row.peer, row.run(t, false)) })
			t.Run("zebu", func(t *testing.T) { assert.Equal(t, row.zebu, row.run(t, true)) })
		})
	}
}

// TestSafeDefaultsPage fails if the page has a situation without a test, or the reverse.
func TestSafeDefaultsPage(t *testing.T) {
	page := string(must.Get(os.ReadFile("../../../docs/safe-defaults.md"))(t))
	tested, listed := []string{"Situation"}, []string{}
	for _, row := range safeDefaults {
		tested = append(tested, row.situation)
	}
	for _, cell := range regexp.MustCompile(`(?m)^\| (.*?) \|`).FindAllStringSubmatch(page, -1) {
		listed = append(listed, cell[1])
	}
	assert.Equal(t, tested, listed)
}

// defaultEnsemble prepares members with the timeouts of ZooKeeper's zoo_sample.cfg. The other lines
// undo the harness's settings, and keep the AdminServer on a free port of loopback.
func defaultEnsemble(t *testing.T, onZebu bool, size int) (e *peertest.Ensemble, admin []string) {
	e = peertest.NewEmptyEnsemble(t, "tickTime=2000", "initLimit=10", "syncLimit=5",
		"maxClientCnxns=60", "4lw.commands.whitelist=srvr", "admin.enableServer=true",
		"admin.serverAddress=127.0.0.1")
	e.EarlyCommit, e.Standalone = false, size == 1
	kind := "3.9"
	if onZebu {
		kind = "zebu"
	}
	for range size {
		port := peertest.FreePort(t)
		e.Add(kind).Lines = []string{fmt.Sprint("admin.serverPort=", port)}
		admin = append(admin, fmt.Sprint("http://127.0.0.1:", port))
	}
	return e, admin
}

// defaultEtcd starts one member with only its name, directory and URLs, and returns its client URL.
func defaultEtcd(t *testing.T, onZebu bool) string {
	program, err := peers.Etcd37(t.Context())
	peertest.RequirePeer(t, err)
	if onZebu {
		program = must.Get(peertest.Zebu(t).LinkAsEtcd(t.TempDir()))(t)
	}
	m := peertest.NewEtcdCluster(t, t.TempDir(), "http", 1)[0]
	require.NoError(t, m.Start(program))
	t.Cleanup(func() { m.End(os.Kill) })
	require.NoError(t, m.AwaitLog(t.Context(), peers.EtcdReady))
	return m.ClientURL
}
