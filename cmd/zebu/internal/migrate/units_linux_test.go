package migrate

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/cmd/zebu/internal/statusreport"
	"zebu/internal/monitor/status"
	"zebu/internal/sys/vfs"
	"zebu/storage/filenames"
)

func TestDropInFitsUnit(t *testing.T) {
	for _, c := range []struct{ setting, with, without string }{
		{"Restart=on-failure", "Restart=no", "Restart=always"},
		{"LimitNOFILE=", "LimitNOFILE=4096", "LimitNOFILE=infinity"},
		{"PermissionsStartOnly=yes", "ExecStartPre=a", "ExecStartPre=a\nUser=kafka"},
		{"=AF_UNIX AF_NETLINK", "RestrictAddressFamilies=AF_INET", "RestrictAddressFamilies=~"},
	} {
		dropIn := func(properties string) string {
			m := newSimulated(t)
			m.properties = properties
			m.expect(Options{}, "zebu is serving")
			return m.read(oldDropIn)
		}
		assert.Contains(t, dropIn(c.with), c.setting)
		assert.NotContains(t, dropIn(c.without), c.setting)
	}
}

func TestDropInFitsProcess(t *testing.T) {
	p := plan{WorkDir: `/100%\`, Define: []string{"java.net.preferIPv4Stack=True"}}
	assert.Contains(t, p.dropInFor(nil), `WorkingDirectory=-/100%%\/`+"\n")
	assert.Contains(t, p.dropInFor(nil), "~AF_INET6")
	p.Define = append(p.Define, "java.net.preferIPv4Stack=false")
	assert.NotContains(t, p.dropInFor(nil), "AF_INET6")
}

func TestDropInAgreesWithPackage(t *testing.T) {
	text, err := os.ReadFile("../../../../dist/linux/" + packageUnit)
	require.NoError(t, err)
	_, shared, ok := strings.Cut(serviceSettings, "own unit.\n")
	require.True(t, ok, "the settings lack the heading of their second group")
	for line := range strings.Lines(fmt.Sprint(shared, "LimitNOFILE=", openFiles)) {
		assert.Contains(t, string(text), line)
	}
}

func TestUnitsWithoutAlias(t *testing.T) {
	m := newSimulated(t)
	m.process.unit = "zookeeper@1.service"
	m.expect(Options{DryRun: true}, "does not allow such an alias", "Verdict:   ready")

	m.process.unit = oldUnit
	m.append(stateDir+"/zk.service.plan", `{"OldUnit": "zk.service", "AliasTarget": "/a"}`)
	m.append(aliasFile, "the other server's")
	m.expect(Options{Config: m.process.config}, "but to that of zk.service", "as before.")
	m.expect(Options{Config: m.process.config, Undo: true}, "ZooKeeper is serving")
	assert.Equal(t, "the other server's", m.read(aliasFile))
}

func TestZooKeeperStartsJustBeforeReload(t *testing.T) {
	m := newSimulated(t)
	m.atChange = func() {
		if m.read(oldDropIn) != "" {
			m.atChange = func() {}
			m.start(oldUnit)
		}
	}
	m.expect(Options{}, "zebu is serving")
	m.requireOnly(zebu)
}

func TestDropInIsRemovedWhileZebuRuns(t *testing.T) {
	m := newSimulated(t)
	m.expect(Options{}, "zebu is serving")
	held, err := vfs.OS.Lock(m.root + "/data/version-2/" + filenames.Lock)
	require.NoError(t, err)
	defer held.Close()
	require.NoError(t, os.Remove(m.root+oldDropIn))
	m.expect(Options{}, "error: "+oldDropIn+" has been removed")
	m.roles[2] = statusreport.Down
	m.expect(undo, "error: stopping this server would cause quorum loss")
	m.roles[2] = status.Follower
	m.expect(undo, "ZooKeeper is serving")
	m.requireOnly(zooKeeper)
}

func TestChangedJAASFileAsURL(t *testing.T) {
	m := newSimulated(t)
	m.append("/jaas.conf", "")
	later := m.process.started.Add(time.Hour)
	require.NoError(t, os.Chtimes(m.root+"/jaas.conf", later, later))
	m.process.Define = []string{"java.security.auth.login.config=file:" + m.root + "/jaas.conf"}
	m.expect(Options{}, "jaas.conf has changed", "error: ")
}

func TestOtherProgramsOfUnit(t *testing.T) {
	m := newSimulated(t)
	for i, p := range []struct{ unit, program string }{
		{oldUnit, "/bin/java"},
		{oldUnit, "/bin/bash (deleted)"},
		{oldUnit, "/bin/clickhouse"},
		{"ssh.service", "/bin/sshd"},
	} {
		dir := fmt.Sprint("/proc/", i+1)
		m.append(dir+"/cgroup", "0::/system.slice/"+p.unit)
		require.NoError(t, os.Symlink(p.program, m.root+dir+"/exe"))
	}
	proc, err := procfs.NewFS(m.root + "/proc")
	require.NoError(t, err)
	names, err := linux{proc}.otherPrograms(1, oldUnit)
	require.NoError(t, err)
	assert.Equal(t, []string{"clickhouse"}, names)
}

// migrateWithTwoUnits leaves the machine as zebu 0.3.0 does.
func (m *simulated) migrateWithTwoUnits() {
	const state = "/etc/zebu-migrate/zookeeper.service"
	m.append(state+".replaced", fileHeader)
	m.append(state+".json", fmt.Sprintf(`{"Phase": "replaced", "WasCopied": true,
		"Config": "%[1]s/zoo.cfg", "Dirs": ["%[1]s/data"], "Copy": "%[1]s/copy", "WorkDir": "/",
		"UID": %d, "GID": %d, "WasEnabled": true, "Needs": null, "Inherited": null,
		"OldUnit": "zookeeper.service", "NewUnit": "zebu.service"}`,
		m.root, os.Getuid(), os.Getgid()))
	m.append("/zoo.cfg.options", fileHeader)
	m.append(conditionFile(oldUnit), "ConditionPathExists=!"+state+".replaced\nWants=zebu.service")
	m.append(conditionFile(packageUnit), "ConditionPathExists="+state+".replaced")
	m.enabled = map[string]bool{packageUnit: true}
	m.reboot()
}

func TestMachineWithTwoUnits(t *testing.T) {
	m := newSimulated(t)
	m.migrateWithTwoUnits()
	m.expect(Options{}, "zebu.service in place of zookeeper.service")
	m.broken[zooKeeper] = true
	m.expect(undo, "zebu is serving again")
	m.reboot()
	assert.Equal(t, map[string]string{packageUnit: zebu}, m.active)

	clear(m.broken)
	m.expect(undo, "ZooKeeper is serving")
	m.requireOnly(zooKeeper)
	m.expect(Options{}, "as before, or as zebu.service")
	m.requireOnly(zebu)
}

func TestKilledUndoOfTwoUnits(t *testing.T) {
	for point := 0; ; point++ {
		m := newSimulated(t)
		m.migrateWithTwoUnits()
		if !m.kill(point, undo) {
			return
		}
		m.reboot()
		m.expect(undo, "ZooKeeper is serving")
		m.requireOnly(zooKeeper)
	}
}

func TestDropInWaitsForTheDiskBehindALink(t *testing.T) {
	plain, linked, disk := t.TempDir(), t.TempDir(), t.TempDir()
	require.NoError(t, os.Mkdir(filenames.Dir(plain), 0o700))
	require.NoError(t, os.Symlink(disk, filenames.Dir(linked)))
	p := plan{Config: "/etc/zoo.cfg", Dirs: []string{plain, linked, plain + "/missing"}}
	assert.Equal(t, []string{"/etc", plain, linked, plain + "/missing", disk}, p.neededPaths())
}

// The options are beside the name with which the server is started.
func TestLinkToZooCfgIsNotResolved(t *testing.T) {
	m := newSimulated(t)
	require.NoError(t, os.Symlink("zoo.cfg", m.root+"/link.cfg"))
	assert.Equal(t, m.root+"/link.cfg", resolve(m.root, "data/../link.cfg"))
}
