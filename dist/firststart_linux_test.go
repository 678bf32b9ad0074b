package dist

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/freeport"
	"zebu/test/harness/level"
	"zebu/test/harness/peers"
)

// unitValues returns the values of a setting in the package's unit.
func unitValues(t *testing.T, key string) (values []string) {
	unit, err := os.ReadFile("linux/zebu.service")
	require.NoError(t, err)
	for _, match := range regexp.MustCompile(`(?m)^`+key+`=(.*)`).FindAllSubmatch(unit, -1) {
		values = append(values, string(match[1]))
	}
	return values
}

// systemctlStart runs a command line with the unit's environment, and returns when it has reported
// READY=1. The directory dir replaces /etc/zebu.
func systemctlStart(t *testing.T, dir, command string) (_ *peers.Process, message string) {
	require.Equal(t, []string{"notify"}, unitValues(t, "Type"))
	require.Equal(t, []string{"infinity"}, unitValues(t, "TimeoutStartSec"))
	zebu, err := peers.BuildZebu(t.Context(), false)
	require.NoError(t, err)
	socket := fmt.Sprintf("@zebu-test-%d-%s", os.Getpid(), t.Name()+filepath.Base(dir))
	systemd, err := net.ListenPacket("unixgram", socket)
	require.NoError(t, err)
	t.Cleanup(func() { systemd.Close() })

	paths := strings.NewReplacer("/etc/zebu", dir, "/usr/bin/zebu", zebu.Binary)
	environment := paths.Replace(strings.Join(unitValues(t, "Environment"), " "))
	script := fmt.Sprintf("export NOTIFY_SOCKET=%s %s; exec %s",
		socket, environment, paths.Replace(command))
	p, err := peers.StartProcess(filepath.Join(dir, "log"), "sh", "-c", script)
	require.NoError(t, err)
	t.Cleanup(func() { p.End(os.Kill) })

	require.NoError(t, systemd.SetDeadline(time.Now().Add(70*time.Second)))
	buffer := make([]byte, 100)
	n, _, err := systemd.ReadFrom(buffer)
	require.NoError(t, err, "the start does not return. The log:\n%s", p.Log())
	return p, string(buffer[:n])
}

// TestSerialFirstStart starts a new ensemble host by host, as docs/production.md does.
func TestSerialFirstStart(t *testing.T) {
	level.NeedAll(t)
	t.Parallel()
	for name, prepare := range map[string]func(t *testing.T, dir string, id, port int) string{
		"server": preparePackagedMember,
		"etcd":   prepareEtcdMember,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			port, err := freeport.NextRange(9)
			require.NoError(t, err)
			for id := 1; id <= 3; id++ {
				dir := t.TempDir()
				p, message := systemctlStart(t, dir, prepare(t, dir, id, port))
				if id == 3 {
					assert.Equal(t, "READY=1", message)
					return
				}
				assert.Equal(t, "READY=1\nSTATUS=waiting for a quorum", message)
				assert.Regexp(t, `needs all voters: start servers? (2 and )?3`, p.Log())
				assert.NotRegexp(t, `unresponsive|unable to reach`, p.Log())
			}
		})
	}
}

// preparePackagedMember adds server lines to the package's zoo.cfg, and returns the unit's command.
func preparePackagedMember(t *testing.T, dir string, id, port int) string {
	text, err := os.ReadFile("linux/zoo.cfg")
	require.NoError(t, err)
	cfg := strings.NewReplacer("/var/lib/zebu", dir, "=2181", fmt.Sprint("=", port+5+id),
		"=8080", "=0").Replace(string(text))
	for i := range 3 {
		cfg += fmt.Sprintf("server.%d=127.0.0.1:%d:%d\n", i+1, port+i, port+3+i)
	}
	require.NoError(t, os.WriteFile(filepath.Join(dir, "zoo.cfg"), []byte(cfg), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "myid"), fmt.Append(nil, id), 0o600))
	return unitValues(t, "ExecStart")[0]
}

func prepareEtcdMember(t *testing.T, dir string, id, port int) string {
	var all []*peers.EtcdMember
	for i := range 3 {
		all = append(all, &peers.EtcdMember{
			Name:      fmt.Sprint("m", i+1),
			DataDir:   filepath.Join(dir, "data"),
			PeerURL:   fmt.Sprint("http://127.0.0.1:", port+i),
			ClientURL: fmt.Sprint("http://127.0.0.1:", port+3+i),
		})
	}
	all[id-1].InitialCluster = peers.InitialCluster(all...)
	return "/usr/bin/zebu etcd " + strings.Join(all[id-1].Flags(), " ")
}
