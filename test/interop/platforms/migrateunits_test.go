package platforms

import (
	"path/filepath"
	"slices"
	"testing"

	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

const (
	unitDir      = "/etc/systemd/system/"
	migrateAlone = "zebu migrate --yes --timeout 30s"
	javaCommand  = "/usr/bin/java -Xmx128m -XX:TieredStopAtLevel=1 " +
		"-cp /usr/share/java/zookeeper.jar " +
		"-Djava.net.preferIPv4Stack=True org.apache.zookeeper.server.quorum.QuorumPeerMain " +
		"/etc/zookeeper/conf/zoo.cfg"
)

// TestMigrateUnits replaces a standalone server in several kinds of unit.
func TestMigrateUnits(t *testing.T) {
	needInstalled(t)
	image, deb, zebu := guestImage(t), packaged(t, "deb"), zebuFor(t, "linux", "amd64")
	i := slices.IndexFunc(peers.Releases, func(r peers.Release) bool { return r.Version == "0.3.0" })
	released, err := peers.Releases[i].Build(t.Context())
	peertest.RequirePeer(t, err)
	isolate(t, func() {
		g := newGuest(t, image, deb, released.Binary)
		g.boot(systemd)
		defer g.logOnFailure("journalctl -n 60")
		startUnit := func(name string) {
			g.sh("systemctl daemon-reload; systemctl enable " + name + "; systemctl start " + name)
			await(t, zebu, "status", "--only", "--server", guestIP)
		}
		g.sh(`dpkg -i /share/*.deb
			echo 1 >/etc/zookeeper/conf/myid
			sed -i 's#^dataDir=.*#dataDir=/var/lib/zookeeper#' /etc/zookeeper/conf/zoo.cfg
			echo preAllocSize=1024 >>/etc/zookeeper/conf/zoo.cfg
			echo JAVA_OPTS=-XX:TieredStopAtLevel=1 >>/etc/zookeeper/conf/environment
			update-rc.d -f zookeeper remove`)
		checkSandboxedUnit(g, startUnit)
		checkForkingUnit(g, startUnit)

		step(t, "undo a migration of 0.3.0, and migrate again")
		startUnit("zookeeper")
		g.sh(filepath.Base(released.Binary)+" migrate --yes --timeout 30s", "zebu serves")
		g.sh("systemctl restart zebu; "+migrateAlone, "zebu.service in place of zookeeper.service")
		g.sh(migrateAlone+" --undo", "ZooKeeper is serving")
		g.sh("systemctl is-enabled zookeeper; "+migrateAlone, "as before, or as zebu.service")
		checkPackagesAfterMigration(g)
	})
}

func checkSandboxedUnit(g *guest, startUnit func(string)) {
	step(g.t, "a unit of Kafka's kind, with a sandbox and an override.conf")
	g.write(unitDir+"zk.service", `[Service]
User=zookeeper
ExecStart=/bin/false
ExecStop=/usr/bin/pkill -x java
ProtectSystem=strict
ReadWritePaths=/var/lib/zookeeper
RestrictAddressFamilies=AF_INET AF_INET6
RestrictNetworkInterfaces=lo eth0
SystemCallFilter=~setpriority
Environment=JVMFLAGS=-Dzookeeper.snapCount=unread
[Install]
WantedBy=multi-user.target`)
	g.write(unitDir+"zk.service.d/override.conf", "[Service]\nExecStart=\nExecStart="+javaCommand)
	startUnit("zk")
	g.t.Log(g.sh(migrateAlone, "zebu is serving"))
	g.sh("zebu cli create /kept znode-data; zebu backup /tmp/backup; ! ss -6ltn | grep :2181")
	g.sh("systemctl show zebu", "Id=zk.service", "ProtectSystem=strict", "eth0",
		"RestrictAddressFamilies=AF_INET AF_NETLINK AF_UNIX\n")
	g.sh("systemctl disable zk; ! systemctl is-enabled zk")
	checkServiceCommands(g, "zk")
	g.sh(migrateAlone+" --undo", "ZooKeeper is serving")
	g.sh("systemctl stop zk")
}

func checkForkingUnit(g *guest, startUnit func(string)) {
	step(g.t, "a linked, forking unit of root, in a directory that ends with a backslash")
	g.write("/opt/start", `cd '/opt/a\'
setpriv --reuid zookeeper --regid zookeeper --init-groups `+javaCommand+` &
echo $! >/run/forking.pid`)
	g.write("/opt/forking.service", `[Service]
Type=forking
PIDFile=/run/forking.pid
ExecStartPre=/usr/bin/touch /root/started
ExecStart=/bin/sh /opt/start
ExecReload=/bin/sh /opt/start
[Install]
WantedBy=multi-user.target`)
	g.sh(`mkdir '/opt/a\'; systemctl link /opt/forking.service`)
	startUnit("forking")
	g.sh(migrateAlone, "will still run its ExecStartPre", "zebu is serving")
	g.sh("readlink /proc/$(systemctl show -P MainPID zebu)/cwd", `/opt/a\`)
	checkServiceCommands(g, "forking")
	g.sh(migrateAlone+" --undo", "ZooKeeper is serving")
	g.sh("systemctl stop forking; systemctl disable forking")
}

func checkPackagesAfterMigration(g *guest) {
	step(g.t, "upgrade and remove packages")
	checkRestart(g, "zookeeper", "/var/lib/dpkg/info/zookeeperd.postinst configure 3.8")
	g.sh("dpkg -i /share/*.deb", "systemctl restart zookeeper\n")
	g.sh("dpkg -r zebu; systemctl is-enabled zookeeper; ! pgrep -x zebu", "cannot start while")
	g.sh("dpkg -i /share/*.deb; systemctl start zookeeper")

	step(g.t, "move to zebu's own unit")
	g.sh("! apt-get -y purge zookeeper 2>&1", "Held packages")
	g.sh("! echo | apt-get purge zookeeper 2>&1", "zebu has its data")
	g.sh(firstScript(g.t, "reference/migration.md", "Moving to zebu's own unit"))
	g.sh(`test -z "$(apt-mark showhold)"`)
	g.sh("dpkg --purge zookeeperd zookeeper")
	g.reboot()
	checkServiceCommands(g, "zookeeper")
	g.sh("systemctl show -p Id,User zookeeper; zebu cli get /kept",
		"Id=zebu.service", "User=zebu", "znode-data")
}
