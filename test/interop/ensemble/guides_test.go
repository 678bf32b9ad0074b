package ensemble

import (
	"fmt"
	"path/filepath"
	"testing"

	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// TestGuides follows the examples of the guides that manual_test.go leaves out. Each guide gets new
// machines, on which no server runs yet.
func TestGuides(t *testing.T) {
	t.Parallel()
	for _, guide := range []struct {
		name     string
		machines int
		follow   func(all []*machine)
	}{
		{"automation", 3, followAutomation},
		{"backup", 3, followBackup},
		{"cli", 1, followCLI},
		{"clickhouse", 1, followClickHouse},
		{"console", 3, followConsole},
		{"copy", 2, followCopy},
		{"discovery", 1, followDiscovery},
		{"dubbo", 1, followDubbo},
		{"etcd-api", 3, followEtcd},
		{"history", 3, followHistory},
		{"incidents", 3, followIncidents},
		{"kafka", 1, followKafka},
		{"monitoring", 3, followMonitoring},
		{"operations", 4, followOperations},
		{"overload", 1, followOverload},
		{"replace-etcd", 1, followReplaceEtcd},
		{"slow-request", 3, followSlowRequest},
	} {
		t.Run(guide.name, func(t *testing.T) {
			peertest.Program(t, "curl", "curl")
			peertest.Program(t, "dig", "bind9-dnsutils")
			peertest.Program(t, "jq", "jq")
			// Building these needs the network, which the machines lack.
			etcd, etcdctl := peertest.NewEtcdTool(t, "etcd").Path, peertest.Etcdctl(t).Path
			all := prepareProduction(t, guide.machines)
			if all == nil {
				return
			}
			all[0].run("PATH=" + filepath.Dir(etcd) + ":" + filepath.Dir(etcdctl) + ":$PATH")
			guide.follow(all)
		})
	}
}

// await waits until a script succeeds.
func (m *machine) await(script string) {
	m.t.Helper()
	m.do(step{script: script, options: []string{"retry"}})
}

// awaitRoles waits until zebu status shows a leader, two followers and members with these further
// roles, and no message.
func (m *machine) awaitRoles(further ...string) {
	m.t.Helper()
	table := "SERVER …\nTLS OF …\n"
	for _, role := range append([]string{"leader", "follower", "follower"}, further...) {
		table += "zk1:2181 1 " + role + " …\nzk1:2181 364 true none\n" // the comparison ignores numbers
	}
	m.do(step{script: "zebu status", output: table, checked: true, options: []string{"retry"}})
}

// startProduction starts the ensemble of docs/production.md on the first three machines.
func startProduction(all []*machine) {
	for _, m := range all[:3] {
		m.follow("production.md", "3. Start")
	}
	for _, m := range all {
		m.run(". ensemble/env")
	}
	all[0].await("zebu status --server zk1,zk2,zk3")
}

// startStandalone starts or restarts a server, with further lines in its zoo.cfg.
func (m *machine) startStandalone(settings string) {
	m.t.Helper()
	m.run("echo 'dataDir=/var/lib/zebu\nclientPort=2181\n" + settings + "' >/etc/zebu/zoo.cfg")
	m.run("systemctl restart zebu")
	m.await("zebu status; zebu events")
}

// firstBlock returns the text of the first code block in a section.
func firstBlock(t *testing.T, page, heading string) string {
	t.Helper()
	return fencedBlock.FindStringSubmatch(section(t, page, heading))[3]
}

func followAutomation(all []*machine) {
	startProduction(all)
	for _, m := range all {
		m.follow("automation.md", "Rolling restart")
		m.awaitRoles()
	}
}

func followBackup(all []*machine) {
	startProduction(all)
	all[0].follow("backup.md", "Take a backup")
	all[0].follow("restore.md", "Restoring a subtree")
	all[0].run("zebu cli set /app/queues/mail wrong")
	all[0].follow("restore.md", "1. Choose")
	restoreMembers(all)

	for _, m := range all {
		m.run("ls /var/lib/zebu/version-2/before-recovery.restore/version-2/log.*")
		m.run("kill -9 $service; wait; rm -r /var/lib/zebu/version-2")
	}
	all[0].follow("restore.md", "If the old ensemble is lost")
	restoreMembers(all)
}

func restoreMembers(all []*machine) {
	for _, heading := range []string{"2. Stop", "3. Restore", "4. Start"} {
		for _, m := range all {
			m.follow("restore.md", heading)
		}
	}
	all[0].awaitRoles()
	all[0].follow("restore.md", "5. Check")
}

func followCLI(all []*machine) {
	all[0].startStandalone("")
	all[0].follow("cli.md", "The shell")
}

func followClickHouse(all []*machine) {
	m := all[0]
	m.startStandalone(firstBlock(m.t, "clickhouse.md", ""))
	m.follow("clickhouse.md", "Checking a server")
}

func followConsole(all []*machine) {
	startProduction(all)
	const create = "create -s /seq/item- %s world:anyone:cdrwa\n" // saves reading the parent's ACL
	all[0].run("(echo create /seq; printf '" + create + "' {1..1000}) | zebu cli &>out")
	all[0].follow("console.md", "Traffic")
}

func followCopy(all []*machine) {
	for _, m := range all {
		m.startStandalone("")
	}
	all[0].run(fmt.Sprintf("echo %s new1 >>/etc/hosts", peers.MemberAddr(2)))
	all[0].run("zebu cli create -p /app/colour green; zebu cli create /app/size large")
	all[0].follow("copy.md", "Copy a subtree")
}

func followDiscovery(all []*machine) {
	m := all[0]
	m.startStandalone(firstBlock(m.t, "discovery.md", "Find a service"))
	m.follow("discovery.md", "Find a service")
}

// A shell stands in for the providers. The tests in test/interop/discovery run Dubbo itself.
func followDubbo(all []*machine) {
	m := all[0]
	m.startStandalone("")
	m.run("zebu cli create -p /services/orders")
	m.do(step{script: "zebu cli", output: "…", terminal: "1"})
	for _, host := range []string{"192.0.2.10", "192.0.2.11"} {
		register := "create -e /services/orders/" + host + ":20880\n"
		m.do(step{output: register, options: []string{"input"}, terminal: "1"})
	}
	m.await("zebu cli stat /services/orders/192.0.2.11:20880")
	m.follow("dubbo.md", "Replacing ZooKeeper")
}

func followEtcd(all []*machine) {
	m := all[0]
	m.run("echo '" + firstBlock(m.t, "etcd.md", "Enabling the API") + "' | tee -a zk?/zoo.cfg")
	startProduction(all)
	m.follow("etcd.md", "Enabling the API")
}

func followHistory(all []*machine) {
	startProduction(all)
	all[0].follow("history.md", "Find a deletion")
}

func followIncidents(all []*machine) {
	startProduction(all)
	all[0].follow("incidents.md", "Why did this session expire?")
	all[0].run("kill -9 $terminal2")
	all[0].follow("incidents.md", "Reading the event")

	all[0].run("zebu move-leader --to 3")
	all[0].await("zebu status")
	all[2].run("kill -9 $service")
	all[0].follow("incidents.md", "The timeline")
}

func followSlowRequest(all []*machine) {
	startProduction(all)
	leader, followers := all[2], all[:2]
	leader.run("zebu move-leader --to 3")
	leader.await("zebu status")
	leader.do(step{script: "zebu cli --server zk3", output: "…", terminal: "1"})
	write := func(command string) {
		leader.do(step{output: command + "\n", options: []string{"input"}, terminal: "1"})
	}
	write("create /config off")
	leader.await("zebu cli stat /config")
	for _, m := range followers {
		m.run("kill -STOP $service")
	}
	// A thread that still runs could acknowledge the write. /proc has other pids than the shell.
	for _, m := range followers {
		m.await(`read -r shell _ </proc/self/stat
			test "$(grep -sho "(zebu) . $shell " /proc/*/task/*/stat | sort -u)" = "(zebu) T $shell "`)
	}
	write("set /config on")
	leader.run("sleep 1") // the length of the pause
	for _, m := range followers {
		m.run("kill -CONT $service")
	}
	leader.follow("incidents.md", "Why was this request slow?")
}

// The test creates the znodes that brokers would create.
func followKafka(all []*machine) {
	m := all[0]
	m.startStandalone("")
	m.run(`printf 'create -p /brokers/ids/%s\n' 1 2 3 | zebu cli`)
	m.run("zebu cli create /controller_epoch 4")
	m.follow("kafka.md", "Replacing ZooKeeper")
}

func followMonitoring(all []*machine) {
	startProduction(all)
	all[1].follow("monitoring.md", "Dashboard and alerts", "zebu status")
}

func followOperations(all []*machine) {
	startProduction(all)
	all[0].follow("operations.md", "Rebalancing connections", "Moving the leader")
	all[0].awaitRoles()
	all[3].prepareLike(all[0], "")
	all[3].follow("operations.md", "Adding a server")
	all[3].awaitRoles("observer")
	all[3].follow("operations.md", "Removing a server")
}

func followOverload(all []*machine) {
	m := all[0]
	m.startStandalone(firstBlock(m.t, "overload.md", "Try a limit"))
	m.follow("overload.md", "Try a limit")
	m.follow("overload.md", "Rate-limit a client")
	m.do(step{terminal: "holder", output: "…", script: "zebu cli --timeout 10s"})
	m.do(step{
		terminal: "holder",
		options:  []string{"input"},
		output:   `create -p /locks/billing\ncreate -e /locks/billing/lock-0000000007\n`,
	})
	m.await("zebu cli stat /locks/billing/lock-0000000007")
	m.follow("overload.md", "Close a session")
}

func followReplaceEtcd(all []*machine) {
	m := all[0]
	// etcd ends by raising the signal again, which the shell would report as a failure.
	m.run(`etcd() { command etcd "$@" & trap "kill $!; wait; exit 0" TERM; wait; }`)
	m.do(step{script: "etcd --data-dir /var/lib/etcd", output: "…", terminal: "1"})
	m.await("etcdctl endpoint health")
	m.follow("replace-etcd.md", "One member")
}
