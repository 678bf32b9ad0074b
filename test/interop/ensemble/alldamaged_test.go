package ensemble

import "testing"

// The tests in this file follow "Accepting data loss" in docs/recovery.md.

const acceptLoss = "zebu recover --accept-loss --config /etc/zebu/zoo.cfg"

// TestRecoveryPageWhenAllAreDamaged damages a write in the last log but one of each member. The
// member with a dataLogDir has the most left.
func TestRecoveryPageWhenAllAreDamaged(t *testing.T) {
	t.Parallel()
	all := startWithDataLogDir(t, "")
	if all == nil {
		return
	}
	zk1, zk2, zk3 := all[0], all[1], all[2]
	onEach := func(script string) {
		for _, m := range all {
			m.await(script)
		}
	}
	zk1.run("zebu cli create /kept yes; zebu cli create /rare yes; zebu cli create /lost no")
	onEach("file=$(grep -l /lost $logs/version-2/log.*)")
	onEach("systemctl stop zebu")
	onEach("systemctl start zebu")
	zk1.await("zebu cli create -s /later no")
	onEach("grep -q /later $logs/version-2/log.*")
	onEach("systemctl stop zebu")
	zk1.run("LC_ALL=C sed -i s,/rare,/junk, $file")
	zk2.run("LC_ALL=C sed -i s,/rare,/junk, $file")
	zk3.run("LC_ALL=C sed -i s,/lost,/junk, $file")
	// With the snapshot of the second start, no member would need the damaged log.
	onEach("grep -l /lost /var/lib/zebu/version-2/snapshot.* | xargs -r rm")
	onEach("systemctl start zebu")
	onEach(`grep -q 'server.s history is corrupt' "$OWN/log"`)

	zk1.follow("recovery.md", "No leader")
	zk1.awaitAdvice("zk3:2181 has the most data")
	zk1.run("systemctl stop zebu")
	zk1.run(acceptLoss + " 2>&1 | grep 'server 3 has more data'")
	zk1.run("systemctl start zebu")
	zk3.follow("recovery.md", "Accepting data loss", "4. Check")
	zk3.run("ls $logs/version-2/before-recovery.*/version-2/${file##*/}")
	for _, m := range all {
		m.do(step{script: "zebu cli ls /", output: "[kept, rare, zookeeper]", checked: true})
		m.run("grep -rl /junk $logs/version-2") // the damaged log is kept
		m.follow("recovery.md", "Removing the old files")
		m.run("! grep -rl /junk $logs/version-2 || false")
	}
}

// TestRecoveryPageWhenTwoAreEmptied loses the volumes of two members, but not their machines.
func TestRecoveryPageWhenTwoAreEmptied(t *testing.T) {
	t.Parallel()
	all := startWithDataLogDir(t, "")
	if all == nil {
		return
	}
	zk1, zk2, zk3 := all[0], all[1], all[2]
	zk2.run("zebu cli create /kept yes")
	zk1.run("kill -9 $service; wait; rm -r /var/lib/zebu/version-2")
	zk3.run("kill -9 $service; wait; rm -r /var/lib/zebu/version-2 $logs/version-2")
	zk1.run("systemctl start zebu")
	zk3.run("sed -i /^db.autocreate/d /etc/zebu/zoo.cfg; systemctl start zebu")

	zk1.awaitAdvice("zk2:2181 has the most data")
	zk2.follow("recovery.md", "Accepting data loss", "4. Check")
	zk2.run("systemctl stop zebu") // the others have the data, and are a quorum
	zk1.await("zebu cli --server zk1 set /kept again")
}

// TestAcceptLossForEachDamage damages one member in several ways. Each time, the dry run must name
// the damage, and the command must leave an intact history.
func TestAcceptLossForEachDamage(t *testing.T) {
	t.Parallel()
	all := startWithDataLogDir(t, "-Dzookeeper.snapCount=10")
	if all == nil {
		return
	}
	m := all[2]
	m.await("zebu cli create -s /node; set -- $logs/version-2/log.*; test $# -gt 3")
	for _, member := range all {
		member.run("systemctl stop zebu")
	}
	m.run("tar cPf saved.tar /var/lib/zebu $logs /etc/zebu")
	m.run("data=/var/lib/zebu/version-2; txnlogs=($logs/version-2/log.*)")
	// These are the snapshots after the first log. An election may add others before its end.
	m.run("later=(); second=0x${txnlogs[1]##*.}")
	m.run("for f in $data/snapshot.*; do ((0x${f##*.} < second)) || later+=($f); done")

	// Only the first and the last log stay, and the invalid snapshot lies between them.
	const damageBetweenLogs = "truncate -s 50 ${later[0]}; " +
		"rm ${later[@]:1} ${txnlogs[@]:1:${#txnlogs[@]}-2}"
	// The command must not take a volume that is not mounted for a lost one.
	const loseVolume = "rm -r $logs/version-2 ${later[@]}; " +
		acceptLoss + " 2>&1 | grep 'does not exist'; mkdir $logs/version-2"
	for _, c := range []struct{ damage, message string }{
		{loseVolume, "there were transaction logs"},
		{damageBetweenLogs, "is invalid, and without it the history ends"},
		{"truncate -s 50 $data/snapshot.*", "no valid snapshot"},
		{"rm $data/snapshot.* ${txnlogs[0]}", "contains no snapshot"},
	} {
		m.run("rm -r $data $logs/*; tar xPf saved.tar")
		m.run(c.damage)
		m.do(step{
			script:  acceptLoss + " --dry-run",
			output:  "State: …\nDamage: …" + c.message + "…\n…",
			checked: true,
		})
		m.run(acceptLoss)
		m.run("zebu recover --config /etc/zebu/zoo.cfg --dry-run") // it refuses any damage
	}
}

// startWithDataLogDir starts the ensemble of docs/production.md with these further JVM flags. Only
// the third machine has a dataLogDir. On each one, $logs is the directory for the logs.
func startWithDataLogDir(t *testing.T, flags string) []*machine {
	t.Helper()
	all := prepareProduction(t, 3)
	if all == nil {
		return nil
	}
	for _, m := range all {
		m.run("logs=/var/lib/zebu; SERVER_JVMFLAGS+=' " + flags + "'")
	}
	all[0].follow("production.md", "3. Start")
	all[1].follow("production.md", "3. Start")
	all[2].run("logs=/mnt/zebu-log; mount -t tmpfs none /mnt; mkdir $logs")
	all[2].run("echo dataLogDir=$logs >>zk3/zoo.cfg; touch $logs/initialize")
	all[2].follow("production.md", "3. Start")
	all[0].follow("production.md", "4. Check")
	for _, m := range all {
		m.run(". ensemble/env; ZEBU_SERVER=" + m.name())
	}
	return all
}
