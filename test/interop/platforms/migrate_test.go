package platforms

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/peertest"
)

// threeZooKeepers starts Debian's service and two copies of it, with the names of zooKeeperName.
const threeZooKeepers = `
cd /etc/zookeeper/conf
cat >zoo.cfg <<END
dataDir=/var/lib/zookeeper
tickTime=4000
initLimit=30
syncLimit=15
maxSessionTimeout=600000
preAllocSize=1024
admin.enableServer=false
server.1=127.0.0.1:2881:3881;2181
server.2=127.0.0.1:2882:3882;2182
server.3=127.0.0.1:2883:3883;2183
END
echo 1 >myid
options='-Djute.maxbuffer=4000000 -Djava.net.preferIPv4Stack=true'
echo "JAVA_OPTS='-Xmx128m -XX:TieredStopAtLevel=1 $options'" >>environment
for id in 2 3; do
	name=zookeeper$id
	rename="s#/\(etc\|var/lib\)/zookeeper#&$id#g"
	mkdir -p /etc/$name/conf
	for file in zoo.cfg environment; do sed "$rename" $file >/etc/$name/conf/$file; done
	install -d -o zookeeper /var/lib/$name
	echo $id >/var/lib/$name/myid
	sed "$rename; s/NAME.pid/NAME.pid$id/; /Provides/s/$/$id/" /etc/init.d/zookeeper >/etc/init.d/$name
	chmod +x /etc/init.d/$name
done
for name in zookeeper zookeeper2 zookeeper3; do
	update-rc.d -f $name remove
	update-rc.d $name defaults
done
systemctl daemon-reload
systemctl start zookeeper zookeeper2 zookeeper3
`

// brokerUnit records whether the server still listens when the broker stops.
const brokerUnit = `[Unit]
Requires=zookeeper.service
After=zookeeper.service
[Service]
ExecStart=/bin/sleep infinity
ExecStop=/bin/sh -c 'sleep 3; ss -ltn >/root/ports-at-stop'
[Install]
WantedBy=zookeeper.service`

var migratedPorts = []string{guestIP + ":2181", guestIP + ":2182", guestIP + ":2183"}

func zooKeeperName(id int) string { return strings.TrimSuffix(fmt.Sprint("zookeeper", id), "1") }

func migrateCommand(id int) string {
	return "zebu migrate --yes --timeout 30s --config /etc/" + zooKeeperName(id) + "/conf/zoo.cfg"
}

// TestMigrate follows docs/replace-zookeeper.md while a client writes.
func TestMigrate(t *testing.T) {
	needInstalled(t)
	image, deb, zebu := guestImage(t), packaged(t, "deb"), zebuFor(t, "linux", "amd64")
	isolate(t, func() {
		g := newGuest(t, image, deb)
		g.boot(systemd)
		defer g.logOnFailure("journalctl -n 60")
		step(t, "install")
		g.sh("dpkg -i /share/*.deb" + threeZooKeepers)
		await(t, zebu, "status", "--only", "--server", strings.Join(migratedPorts, ","))
		g.write(unitDir+"broker.service", brokerUnit)
		broker := g.sh("systemctl enable -q --now broker; systemctl show -p MainPID broker")
		checkClient := startMigrationClient(t)

		step(t, "zebu cannot start")
		const fault = unitDir + "zebu.service.d/override.conf"
		g.write(fault, "[Service]\nExecStartPre=/bin/false")
		g.sh("! "+migrateCommand(1), "zookeeper.service exited", "ZooKeeper is serving again")
		g.sh("rm " + fault)

		for _, word := range []string{"Preparing", "Stopping", "Copying", "Starting"} {
			killMigration(g, migrateCommand(1), word)
		}
		for id := 1; id <= 3; id++ {
			step(t, fmt.Sprint("replace server ", id))
			t.Log(g.sh(migrateCommand(id), "zebu is serving"))
		}
		g.sh("systemctl show -p MainPID broker", broker)
		checkClient()

		g.reboot()
		g.sh("systemctl is-active broker; grep :2181 ports-at-stop")
		g.sh("! journalctl -b | grep 'ordering cycle'")
		checkServiceCommands(g, "zookeeper")
		checkRestart(g, "zookeeper2", "/etc/init.d/zookeeper2 restart")
		await(t, zebu, "status", "--only", "--server", strings.Join(migratedPorts, ","))
		checkToolsAfterMigration(g)
		g.sh("! ss -6ltn | grep :218") // ZooKeeper has listened only on IPv4
		g.sh("ps -o user:20= -C zebu", strings.Repeat("zookeeper\n", 3))
		g.sh("zebu config get jute.maxbuffer", "4000000")
		checkClient()

		for _, word := range []string{"Stopping", "Starting"} {
			killMigration(g, migrateCommand(1)+" --undo", word)
		}
		for id := 1; id <= 3; id++ {
			step(t, fmt.Sprint("put back server ", id))
			t.Log(g.sh(migrateCommand(id)+" --undo", "ZooKeeper is serving"))
			g.sh("systemctl is-enabled " + zooKeeperName(id))
		}
		g.sh("systemctl is-active broker; ! { pgrep -x zebu || systemctl is-enabled zebu; }")
		checkClient()
	})
}

// checkServiceCommands checks that systemctl acts on zebu under both names of a unit.
func checkServiceCommands(g *guest, unit string) {
	step(g.t, "the commands for "+unit)
	g.sh("systemctl status "+unit, "active (running)", "/usr/bin/zebu server")
	checkRestart(g, unit, "systemctl restart zebu")
	checkRestart(g, unit, "systemctl restart "+unit)
	g.sh("systemctl stop " + unit + "; ! ss -ltn | grep :2181")
	g.sh("systemctl show -P ActiveState zebu", "inactive")
	g.sh("systemctl start zebu; ! systemctl reload " + unit)
	g.sh("systemctl kill -s QUIT zebu")
	g.await("test $(systemctl show -P NRestarts zebu) = 1; systemctl is-active " + unit)
	g.sh("! pgrep java")
}

// checkRestart checks that a command replaces the process of a unit with a new zebu.
func checkRestart(g *guest, unit, command string) {
	g.t.Helper()
	program := "/proc/$(systemctl show -P MainPID " + unit + ")/exe"
	g.sh(fmt.Sprintf("old=%s; test -e $old; %s; test ! -e $old; readlink %[1]s", program, command),
		"/usr/bin/zebu")
}

// checkToolsAfterMigration follows the command's last advice. The server has no AdminServer.
func checkToolsAfterMigration(g *guest) {
	step(g.t, "events and backups")
	g.sh("zebu events --timeout 30s", "now serving")
	g.sh("zebu backup /var/backups/zebu", "Saved the state")
	advice := g.sh(migrateCommand(1))
	g.write(unitDir+"zebu-backup.service.d/override.conf",
		regexp.MustCompile(`\[Service]\n.*\n.*`).FindString(advice))
	g.sh("systemctl daemon-reload; systemctl start zebu-backup; ls /var/lib/zebu-backup", "000001-")
}

// killMigration kills a command when it prints a line that begins with a word.
func killMigration(g *guest, command, word string) {
	step(g.t, "kill at "+word)
	g.sh(fmt.Sprintf(`rm -f lines; mkfifo lines
		%s >lines &
		grep -m 1 ^%s lines
		kill -9 $! || true
		wait`, command, word))
}

// startMigrationClient keeps creating nodes in one session. It has an ephemeral node of 2 MB with
// an ACL. The returned function checks that nothing of this is lost.
func startMigrationClient(t *testing.T) func() {
	conn, _, err := zk.Connect(migratedPorts, 10*time.Minute,
		zk.WithLogger(peertest.QuietLogger{}), zk.WithMaxConnBufferSize(4_000_000))
	require.NoError(t, err)
	t.Cleanup(conn.Close)
	poll(t, "a session", func() error { return conn.AddAuth("digest", []byte("app:secret")) })
	large := make([]byte, 2_000_000)
	_, err = conn.Create("/own", large, zk.FlagEphemeral, zk.AuthACL(zk.PermAll))
	require.NoError(t, err)

	l := &ledger{dial: dialZnodes, addr: migratedPorts[0]}
	write := func() (stop func()) {
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			l.write(ctx, slowWriter{znodes{conn}})
		}()
		return func() {
			cancel()
			<-ended
		}
	}
	stop, before := write(), 0
	return func() {
		stop()
		if l.count() == before {
			t.Error("no write was acknowledged, want some")
		}
		requireNoLoss(t, []*ledger{l})
		poll(t, "the client's connection", znodes{conn}.sync)
		_, err := conn.Set("/own", large, -1)
		require.NoError(t, err)
		stranger := l.connect(t).(znodes)
		defer stranger.close()
		if _, _, err := stranger.conn.Get("/own"); err != zk.ErrNoAuth {
			t.Errorf("a stranger reads the protected node with %v, want %v", err, zk.ErrNoAuth)
		}
		before, stop = l.count(), write()
	}
}

// slowWriter limits the rate of writes, which would otherwise take all the time of emulated JVMs.
type slowWriter struct{ store }

func (w slowWriter) put(n int64) error {
	<-time.After(3 * time.Second)
	return w.store.put(n)
}
