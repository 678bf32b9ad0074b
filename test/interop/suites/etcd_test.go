package suites

import (
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// These are etcd's own tests of etcdctl, from tests/common of etcd 3.6.16. They start zebu under
// the name etcd. Most tests run twice: on one server and on an ensemble of three. The suite calls
// the second case PeerTLS, after the flags that it passes.

// etcdSuite has the tests that run.
var etcdSuite = []string{
	"TestAlarm", "TestAlarmlistOnMemberRestart",
	"TestAuthEnable", "TestAuthDisable", "TestAuthGracefulDisable", "TestAuthStatus", "TestAuthRoleUpdate", "TestAuthUserDeleteDuringOps",
	"TestAuthTxn", "TestAuthPrefixPerm", "TestAuthRevokeWithDelete", "TestAuthLeaseTimeToLiveExpired", "TestAuthRevisionConsistency",
	"TestCompact", "TestDefragOnline", "TestEndpointStatus", "TestEndpointHashKV", "TestEndpointHealth",
	"TestKVPut", "TestKVGet", "TestKVGetNoQuorum", "TestLeaseGrantTimeToLive", "TestLeaseGrantKeepAliveOnce", "TestLeaseGrantRevoke",
	"TestMemberList", "TestRoleAdd_Error", "TestRootRole", "TestRoleGrantRevokePermission", "TestRoleDelete",
	"TestStatus", "TestTxnSucc", "TestUserDelete", "TestUserChangePassword", "TestWaitLeader", "TestWatch",
	"TestAuthRoleRevokeDuringOps", "TestAuthWriteKey", "TestAuthLeaseKeepAlive", "TestAuthLeaseGrantLeases", "TestAuthCompact", "TestAuthLeaseLeases",
	"TestAuthMemberList", "TestAuthTestInvalidMgmt", "TestAuthLeaseRevoke", "TestAuthRoleGet", "TestAuthUserGet", "TestAuthRoleList",
	"TestAuthJWTExpire", "TestAuthTestCacheReload", "TestAuthLeaseTimeToLive", "TestAuthAlarm", "TestAuthMemberRemove",
	"TestAuthMemberAdd",
	"TestKVDelete", "TestLeaseGrantAndList", "TestLeaseGrantTimeToLiveExpired", "TestMemberAdd", "TestMemberRemove",
	"TestDefragmentWithNoAuth", "TestDefragmentWithInvalidAuth", "TestDefragmentWithRootAuth", "TestDefragmentWithUserAuth",
	"TestHashKVWithNoAuth", "TestHashKVWithInvalidAuth", "TestHashKVWithRootAuth", "TestHashKVWithUserAuth",
	"TestStatusWithNoAuth", "TestStatusWithInvalidAuth", "TestStatusWithRootAuth", "TestStatusWithUserAuth",
	"TestRoleAdd_Simple", "TestTxnFail", "TestUserAdd_Simple", "TestUserAdd_DuplicateUserNotAllowed", "TestUserList", "TestWaitLeader_MemberStop",
}

// etcdLeftOut has patterns of tests that are left out, with the reason.
var etcdLeftOut = map[string]string{
	"TestMemberAdd//StrictReconfigCheck/NoWaitForQuorum":                "etcd refuses until its members have been connected for 5 s; ZooKeeper's reconfig checks only the current connections",
	"TestMemberRemove/StrictReconfigCheck/NoWaitForQuorum":              "etcd refuses until its members have been connected for 5 s; ZooKeeper's reconfig checks only the current connections",
	"Test(Downgrade|MoveLeader|Snapshot)With(No|Invalid|Root|User)Auth": "etcd skips it itself",
}

// TestEtcdSuite runs etcd's tests with zebu.
func TestEtcdSuite(t *testing.T) {
	level.NeedLong(t)
	bin := t.TempDir()
	programs := map[string]string{"etcd": peertest.Zebu(t).Binary, "etcdctl": peertest.Etcdctl(t).Path, "etcdutl": peertest.Etcdutl(t).Path}
	for name, path := range programs {
		require.NoError(t, os.Symlink(path, filepath.Join(bin, name)))
	}
	// The first compilation uses all processors for minutes, so it must not run beside other tests.
	etcdTests("common").compile(t)
	etcdTests("e2e").compile(t)
	t.Parallel()
	lockEtcdPorts(t)
	t.Run("common", func(t *testing.T) { runEtcdTests(t, bin, "common", etcdSuite, etcdLeftOut) })
	t.Run("e2e", func(t *testing.T) { runEtcdTests(t, bin, "e2e", e2eSuite, e2eLeftOut) })
}

// lockAddress is a lock for the ports of etcd's tests, which are always the same. It is also the
// address of members that the tests add but never start.
const lockAddress = "127.0.0.1:20099"

func lockEtcdPorts(t *testing.T) {
	wait.Within(t, 10*time.Minute, "free ports", func() error {
		l, err := net.Listen("tcp", lockAddress)
		if err == nil {
			t.Cleanup(func() { l.Close() })
		}
		return err
	})
}

// etcdTests describes a package of etcd's tests.
func etcdTests(pkg string) goSuite {
	return goSuite{"etcdcommon", "go.etcd.io/etcd/tests/v3", pkg, "e2e", []sourceEdit{
		// Most timeouts are 10 s, in which a test starts servers and runs etcdctl for every step.
		{pkg + "/*_test.go", `(context\.WithTimeout\((?:context\.Background|t\.Context)\(\), )(\d+\*time\.Second\))`, "${1}6*${2}"},
		{"e2e/ctl_v3_test.go", `time\.After\(timeout\)`, "time.After(6*timeout)"},
		{"e2e/ctl_v3_auth_no_proxy_test.go", `time\.After\(40 `, "time.After(6*40 "},
		// A new member needs the scheme of the others.
		{"common/member_test.go", `"http(://localhost:123")`, `map[bool]string{true: "http", false: "https"}[c.PeerTLS == config.NoTLS] + "$1`},
		// A removed member must end before the test deletes its directory.
		{
			"e2e/member_no_proxy_test.go", `epc\.Procs = append\(epc\.Procs\[:1\], `,
			"require.NoError(t, epc.Procs[1].Wait(ctx)); $0",
		},
		// Servers must not use addresses that do not belong to the tests.
		{pkg + "/*_test.go", `//(localhost:123|10\.0\.0\.12:2380)"`, "//" + lockAddress + `"`},
		{pkg + "/*_test.go", `EtcdProcessBasePort\+11\b`, "EtcdProcessBasePort+99"},
		{pkg + "/*_test.go", `//0\.0\.0\.0:`, "//127.0.0.1:"},
	}}
}

// runEtcdTests runs a package of etcd's tests. Each test must match a pattern of one of the lists.
func runEtcdTests(t *testing.T, bin, pkg string, suite []string, leftOut map[string]string) {
	program, dir := etcdTests(pkg).compile(t)
	run := func(args ...string) (string, error) {
		cmd := exec.CommandContext(t.Context(), program, append(args, "-bin-dir="+bin)...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "TMPDIR="+t.TempDir())
		return peertest.RunSuite(t, cmd)
	}
	names, err := run("-test.list=^Test")
	require.NoError(t, err, "names: %v", names)
	skip := slices.Collect(maps.Keys(leftOut))
	var want []string
	for name := range strings.FieldsSeq(names) {
		switch {
		case matchesAny(skip, name):
		case matchesAny(suite, name):
			want = append(want, name)
		default:
			t.Errorf("%s is neither run nor left out", name)
		}
	}
	parts := slices.DeleteFunc(skip, func(pattern string) bool { return !strings.Contains(pattern, "/") })
	// A failed test may leak a goroutine. All later tests then skip themselves, and hide the failure.
	out, err := run("-test.v", "-test.failfast", "-test.timeout=20m",
		"-test.run=^("+strings.Join(want, "|")+")$", "-test.skip="+strings.Join(parts, "|"))
	if passed := strings.Count(out, "\n--- PASS"); err != nil || passed != len(want) {
		t.Fatalf("%v, %d of %d passed:\n%s", err, passed, len(want), goFailures(out))
	}
	t.Logf("%d of %d tests ran and passed", len(want), len(strings.Fields(names)))
}

func matchesAny(patterns []string, name string) bool {
	return regexp.MustCompile("^(" + strings.Join(patterns, "|") + ")$").MatchString(name)
}
