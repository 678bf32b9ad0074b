package clients

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

func javaDriver() *driverKind {
	return &driverKind{
		name: "java",
		start: func(t *testing.T) peertest.Driver {
			cp := peertest.CompileJava(t, "Driver.java", peertest.Apache39(t).ClassPath())
			return peertest.StartProcess(t, exec.Command("java", "-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
				"-Dzebu.peers.level=WARN", "-cp", cp, "Driver"))
		},
	}
}

func pythonDriver() *driverKind {
	return &driverKind{
		name: "python",
		start: func(t *testing.T) peertest.Driver {
			return peertest.StartProcess(t, peertest.Kazoo(t, "driver.py"))
		},
		unsupported: map[string]string{
			"addwatch":       "kazoo 2.8 has no addWatch",
			"removewatches":  "kazoo 2.8 has no removeWatches",
			"multiread":      "kazoo has no multiRead",
			"scenario quota": "kazoo 2.8 does not know QUOTAEXCEEDED and drops the connection",
			"whoami":         "kazoo has no whoAmI",
			"ephemerals":     "kazoo has no getEphemerals",
			"allchildren":    "kazoo has no getAllChildrenNumber",
			"create c":       "kazoo 2.8 has no containers",
			"create2 c":      "kazoo 2.8 has no containers",
			"create2 ttl":    "kazoo has no TTL nodes",
			"create2 ttls":   "kazoo has no TTL nodes",
			"removeall":      "kazoo 2.8 has no removeWatches",
			"multi create2":  "kazoo 2.8 has no create2 in a transaction",
		},
	}
}

var cBinary = struct {
	sync.Once
	path string
	err  error
}{}

func cDriver() *driverKind {
	return &driverKind{
		name: "c",
		start: func(t *testing.T) peertest.Driver {
			if _, err := os.Stat("/usr/include/zookeeper/zookeeper.h"); err != nil {
				peertest.RequirePeer(t, &peers.Missing{What: "the C client", Why: "no zookeeper.h (Debian package libzookeeper-mt-dev)"})
			}
			peertest.Program(t, "gcc", "gcc")
			cBinary.Do(func() {
				var dir string
				dir, cBinary.err = os.MkdirTemp("", "interop-c-")
				if cBinary.err != nil {
					return
				}
				peertest.AtExit(func() { _ = os.RemoveAll(dir) })
				cBinary.path = filepath.Join(dir, "driver")
				out, err := exec.Command("gcc", "-O1", "-Wall", "-DTHREADED", "-I/usr/include/zookeeper", "-o", cBinary.path,
					"c/driver.c", "-lzookeeper_mt", "-lpthread").CombinedOutput()
				if err != nil {
					cBinary.err = fmt.Errorf("gcc: %w\n%s", err, out)
				}
			})
			require.NoError(t, cBinary.err)
			return peertest.StartProcess(t, exec.Command(cBinary.path))
		},
		unsupported: map[string]string{
			"multi create2": "the C client 3.8 has no create2 in multi",
			"addwatch":      "the C client 3.8 has no addWatch",
			"multiread":     "the C client has no multiRead",
			"whoami":        "the C client 3.8 has no whoAmI",
			"ephemerals":    "the C client has no getEphemerals",
			"allchildren":   "the C client has no getAllChildrenNumber",
		},
	}
}

// buildSecureC returns a C driver whose library has OpenSSL and Cyrus SASL.
var buildSecureC = sync.OnceValues(func() (string, error) {
	cache, err := peers.CacheDir()
	if err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp("", "interop-c-")
	if err != nil {
		return "", err
	}
	peertest.AtExit(func() { _ = os.RemoveAll(dir) })
	program := filepath.Join(dir, "driver")
	if out, err := exec.Command("c/build.sh", cache, program).CombinedOutput(); err != nil {
		why := fmt.Sprintf("c/build.sh: %v\n%s", err, out)
		return "", &peers.Missing{What: "the C client with TLS and SASL", Why: why}
	}
	return program, nil
})

func secureCCommand(t *testing.T) *exec.Cmd {
	t.Helper()
	program, err := buildSecureC()
	peertest.RequirePeer(t, err)
	return exec.Command(program)
}

func secureCDriver() *driverKind {
	kind := cDriver()
	kind.start = func(t *testing.T) peertest.Driver {
		return peertest.StartProcess(t, secureCCommand(t))
	}
	return kind
}

// steps sends steps to a driver and checks the results.
type steps struct {
	t *testing.T
	peertest.Driver
}

// expect runs a step whose result must begin with want.
func (s steps) expect(step, want string) {
	s.t.Helper()
	if got, err := s.Do(step); err != nil || !strings.HasPrefix(got, want) {
		s.t.Fatalf("%.200s: %.200s %v, want %.200s", step, got, err, want)
	}
}

func (s steps) connect(session, addr string) {
	s.t.Helper()
	s.expect("connect "+session+" "+addr+" 30000", "sid=")
}
