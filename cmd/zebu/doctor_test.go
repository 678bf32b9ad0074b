package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/cmd/zebu/internal/doctor"
	"zebu/test/harness/tooltest"
	"zebu/test/harness/zoocfg"
)

func TestDoctor(t *testing.T) {
	const lines = "clientPortAddress=127.0.0.1\nclientPort=0\nadmin.enableServer=false\n4lw.commands.whitelist=srvr\n"
	addr := startServer(t, 1, lines+"zebu.admin.socket=false\n").Await(t, `--server (\S+)\n`)[1]
	// The file is from another machine, so its myid is missing here.
	text := "dataDir=/none\nclientPort=2181\ninitLimit=5\nsyncLimit=2\nsnapcount=5\n" +
		"server.1=127.0.0.1:2888:3888\nserver.2=127.0.0.2:2888:3888\nserver.3=127.0.0.3:2888:3888\n"
	config := zoocfg.Write(t, t.TempDir(), text)
	for _, c := range []struct {
		args []string
		code int
		want string
	}{
		{nil, 0, "does not allow conf, mntr\n  Add these commands"},
		{nil, 0, "connections per client not checked: it has no AdminServer"},
		{nil, 0, "it has no AdminServer"},
		{nil, 0, "Problems: 0. Warnings: 0. Notes: 7. Nodes examined: 4."},
		{[]string{"--production"}, 1, "WARNING: quorum"},
		{[]string{"--config", config, "-Dzookeeper.forceSync=no"}, 0, "zoo.cfg: forceSync is no"},
		{[]string{"--max-nodes=0"}, 0, "Nodes examined: 0."},
		{[]string{tooltest.UnusedAddr(t)}, 1, "is down: connection refused"},
		{[]string{"--config", config}, 0, "snapcount"},
		{[]string{"--config", config, "-Djute.maxbuffer=big"}, 1, "PROBLEM: migration"},
		{[]string{"--config", config}, 0, "\nMigration: unknown. 2 of the voters"},
		{[]string{"--config", config, "-Djute.maxbuffer=big"}, 1, "\nMigration: not ready."},
		{[]string{"--config", config + ".missing"}, 2, "zoo.cfg.missing"},
		{[]string{"--auth=secret"}, 2, "expected SCHEME:CREDENTIALS"},
		{[]string{"--max-nodes=-1"}, 2, "expected 0 or more"},
		{[]string{"-o", "xml"}, 2, "expected text or json"},
	} {
		out, code := run(t, append([]string{"doctor", "--timeout=1m", addr}, c.args...)...)
		if code != c.code || !strings.Contains(out, c.want) {
			t.Errorf("%v: exit code %d, want %d and %q:\n%s", c.args, code, c.code, c.want, out)
		}
	}
	out, _ := run(t, "doctor", "--timeout=1m", addr, "-o", "json")
	assert.NotContains(t, out, "clock")
	var report doctor.Report
	err := json.Unmarshal([]byte(out), &report)
	require.NoError(t, err, "out: %s", out)
	assert.Len(t, report.Findings, 7, "out: %s", out)
}

func TestDoctorAsksServerForItsSettings(t *testing.T) {
	const lines = "clientPortAddress=127.0.0.1\nclientPort=0\nskipACL=yes\n" +
		"admin.serverAddress=127.0.0.1\nadmin.serverPort=0\n"
	addr := startServer(t, 1, lines).Await(t, `--server (\S+)\n`)[1]
	const want = "the server: skipACL is yes"
	if out, _ := run(t, "doctor", "--timeout=1m", addr); !strings.Contains(out, want) {
		t.Errorf("want %q in:\n%s", want, out)
	}
}

func TestDoctorReportsOpenRootACL(t *testing.T) {
	const lines = "clientPortAddress=127.0.0.1\nclientPort=0\nadmin.enableServer=false\n"
	const finding = "WARNING: production\n  - any client can change the ACL of /\n"
	addr := startServer(t, 1, lines).Await(t, `--server (\S+)\n`)[1]
	out, _ := run(t, "doctor", "--production", "--timeout=1m", addr)
	assert.Contains(t, out, finding)
	run(t, "cli", "-server", addr, "setAcl", "/", "world:anyone:cdrw")
	out, _ = run(t, "doctor", "--production", "--timeout=1m", addr)
	assert.NotContains(t, out, "the ACL of /")
}

func TestDoctorReportsOpenNodesAndQuotas(t *testing.T) {
	const lines = "clientPortAddress=127.0.0.1\nclientPort=0\nadmin.enableServer=false\n"
	const open, own = "world:anyone:cdrwa", "ip:127.0.0.1:cdrwa"
	addr := startServer(t, 1, lines).Await(t, `--server (\S+)\n`)[1]
	cli := func(args ...string) { run(t, append([]string{"cli", "-server", addr}, args...)...) }
	for _, path := range []string{"/free", "/team", "/team/a", "/team/a/db", "/kafka", "/kafka/ids"} {
		cli("create", path, "", open)
	}
	cli("create", "/team/public", "", "world:anyone:r")
	cli("setAcl", "/team", own+",ip:255.255.255.255:w")
	cli("setAcl", "/team/a", own)
	cli("setAcl", "/team/a/db", open+",ip:255.255.255.255:w")
	cli("setquota", "-N", "9", "/team")
	cli("setAcl", "/kafka", own)
	cli("setAcl", "/", "world:anyone:r")
	cli("setAcl", "/zookeeper", "world:anyone:r")
	out, _ := run(t, "doctor", "--production", "--timeout=1m", addr)
	assert.Contains(t, out, "WARNING: production\n  - /team/a/db is open, although /team passes")
	assert.Contains(t, out, "NOTE: access\n  - /kafka/ids is open, below the protected /kafka\n")
	assert.Contains(t, out, "any client can change the children of /zookeeper/quota")
	assert.Contains(t, out, "any client can change /zookeeper/quota/team/zookeeper_limits")
	assert.NotRegexp(t, "/free|/team/public|guessable", out)

	cli("setAcl", "/free", "ip:192.0.2.1:cdrwa")
	cli("setAcl", "-R", "/zookeeper/quota", "world:anyone:r")
	out, _ = run(t, "doctor", "--production", "--timeout=1m", addr)
	assert.NotContains(t, out, "quota")
	assert.Contains(t, out, "WARNING: skipped\n  - ACLs deny reading 1 of the nodes")
}
