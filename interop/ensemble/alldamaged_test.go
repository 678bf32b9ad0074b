package ensemble

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// The tests in this file follow "All members are damaged" in docs/recovery.md.

// TestRecoveryPageWhenAllAreDamaged damages a write in the last log but one of each member.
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
	zk1.run("zebu cli create /kept yes; zebu cli create /lost no")
	onEach("file=$(grep -l /lost $logs/version-2/log.*)")
	onEach("systemctl stop zebu")
	onEach("systemctl start zebu")
	zk1.await("zebu cli create -s /later no")
	onEach("grep -q /later $logs/version-2/log.*")
	onEach("systemctl stop zebu")
	onEach("LC_ALL=C sed -i s,/lost,/junk, $file")
	// With the snapshot of the second start, no member would need the damaged log.
	onEach("grep -l /lost /var/lib/zebu/version-2/snapshot.* | xargs -r rm")
	onEach("systemctl start zebu")
	onEach(`grep -q 'history of this server is damaged' "$OWN/log"`)

	for _, m := range all {
		m.follow("recovery.md", "Stop and save")
	}
	zk3.follow("recovery.md", "If there is a `dataLogDir`")
	zk1.follow("recovery.md", "Find the damage")
	zk2.follow("recovery.md", "Find the damage")
	zk3.expectInDryRun("/mnt/zebu-log/version-2/log.100000001: corrupt at offset")
	cutLog := parseSteps(section(t, "recovery.md", "Cut the log"))[1]
	for _, m := range all {
		m.run(`offset=$(grep -m1 -oP 'corrupt at offset \K\d+' "$OWN/log" | head -1)`)
		for _, mistake := range []string{"log=", "log=${file##*/}", "log=$file offset=16"} {
			m.expectRefusal("Cut the log", mistake, "the dry run does not name")
		}
		m.run("log=$file")
		m.do(cutLog)
		m.run(`test "$(ls $logs/version-2/log.* | tail -1)" = "$file"`)
		m.expectInDryRun("State:")
	}
	zk2.follow("recovery.md", "Choose the survivor", "3. Recover", "4. Start")
	zk1.follow("recovery.md", "5. Add")
	zk3.run("mv $logs/version-2 $logs/old")
	zk3.follow("recovery.md", "5. Add")
	zk2.follow("recovery.md", "6. Check")
	zk3.do(step{script: "zebu cli --server zk3 ls /", output: "[kept, zookeeper]", checked: true})
}

// recoveryAdvice is a row of the table in "Find the damage".
type recoveryAdvice struct {
	message string
	script  string // does what the row says
}

// TestRecoveryPageAdvice damages one member in several ways. Each time, the steps for the messages
// of the dry run must lead to a state.
func TestRecoveryPageAdvice(t *testing.T) {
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

	const loseVolume = "rm -r $logs/version-2"
	// Only the first and the last log stay, and the invalid snapshot lies between them.
	const damageBetweenLogs = "truncate -s 50 ${later[0]}; " +
		"rm ${later[@]:1} ${txnlogs[@]:1:${#txnlogs[@]}-2}"
	const trustEmpty = "rm -f $data/snapshot.*; echo snapshot.trust.empty=true >>/etc/zebu/zoo.cfg"
	table := section(t, "recovery.md", "Find the damage")
	for _, c := range []struct {
		damage string
		steps  []recoveryAdvice
	}{
		{loseVolume, []recoveryAdvice{
			{"does not exist", "mkdir $logs/version-2"},
			{"there were transaction logs", "rm $data/logged"},
		}},
		{damageBetweenLogs, []recoveryAdvice{
			{"is invalid, and without it the history ends", "rm ${later[0]} ${txnlogs[-1]}"},
		}},
		{"truncate -s 50 $data/snapshot.*", []recoveryAdvice{
			{"no valid snapshot", trustEmpty},
		}},
		{"rm $data/snapshot.* ${txnlogs[0]}", []recoveryAdvice{
			{"contains no snapshot", trustEmpty},
			{"lead to another digest", "rm $data/digestsMatched"},
		}},
	} {
		m.run("rm -r $data $logs/*; tar xPf saved.tar")
		m.run(c.damage)
		m.follow("recovery.md", "Stop and save")
		saveLogs := parseSteps(section(t, "recovery.md", "If there is a `dataLogDir`"))[0]
		if c.damage == loseVolume {
			saveLogs.output, saveLogs.checked = "…No such file or directory", true
		}
		m.do(saveLogs)
		for _, a := range c.steps {
			assert.Contains(t, table, "`"+a.message+"`", "the page has no row for %q", a.message)
			m.expectInDryRun(a.message)
			m.run(a.script)
		}
		m.expectInDryRun("State:")
	}
}

// expectInDryRun ends the test unless the dry run of zebu recover prints this text.
func (m *machine) expectInDryRun(text string) {
	m.t.Helper()
	m.run("report=$(zebu recover --config /etc/zebu/zoo.cfg --dry-run 2>&1) || true")
	m.run(`echo "$report"; grep -qF '` + text + `' <<<"$report"`)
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
	all[2].run("logs=/mnt/zebu-log; mount -t tmpfs none /mnt; mkdir $logs /var/lib/home")
	all[2].run("cp zoo.cfg super.auth /var/lib/home; cd /var/lib/home")
	all[2].run("echo dataLogDir=$logs >>zoo.cfg")
	all[2].follow("production.md", "3. Start")
	all[0].follow("production.md", "4. Check")
	all[0].run("unset ZEBU_SERVER ZEBU_AUTH")
	return all
}
