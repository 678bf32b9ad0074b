package ensemble

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/browser"
	"zebu/test/harness/must"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// TestTeamsPage follows docs/production.md on three servers and a workstation, and then
// docs/teams.md for two teams.
func TestTeamsPage(t *testing.T) {
	t.Parallel()
	peertest.Program(t, "dig", "bind9-dnsutils")
	python := peertest.Kazoo(t).Path
	jars, err := peers.CuratorJars(t.Context()) // it needs the network, which the machines lack
	peertest.RequirePeer(t, err)
	all := prepareProduction(t, 4)
	if all == nil {
		return
	}
	servers, desk := all[:3], all[3]
	for _, m := range servers {
		m.follow("production.md", "3. Start")
	}
	desk.follow("production.md", "4. Check", "5. Set up")
	checkConsoleSignIn(desk)

	desk.follow("teams.md", "1. Issue", "2. Create", "3. Set", "4. Connect", "5. Publish")
	forSearch := strings.NewReplacer("billing", "search").Replace
	for _, heading := range []string{"1. Issue", "2. Create", "3. Set", "5. Publish"} {
		for _, s := range parseSteps(forSearch(section(t, "teams.md", heading))) {
			if !strings.Contains(s.script, "create /services ") {
				desk.do(s)
			}
		}
	}
	for _, m := range servers {
		m.follow("teams.md", "Enable DNS")
		desk.await("zebu status")
	}

	blocks := fencedBlock.FindAllStringSubmatch(section(t, "teams.md", "4. Connect"), 2)
	example, options := blocks[0][3], blocks[1][3]
	desk.run("cd ensemble")
	desk.run(fmt.Sprintf("%s -c '%s'; %[1]s -c '%[3]s'", python, example, forSearch(example)))
	classPath := peertest.CompileJava(t, "TeamDriver.java", peers.ClassPath(jars))
	runCurator(desk, classPath, options+" TeamDriver billing search")
	runCurator(desk, classPath, forSearch(options)+" TeamDriver search billing")
	servers[0].await("dig @127.0.0.1 -p 8600 +short search.service.consul | grep -x 192.0.2.20")

	kazoo := python + " " + must.Get(filepath.Abs("team.py"))(t)
	for team, other := range map[string]string{"billing": "search", "search": "billing"} {
		list := "for p in /X /services/X /zookeeper/quota/X; do zebu cli ls -R $p; done"
		desk.run("paths=$(" + strings.ReplaceAll(list, "X", other) + "); grep /java/pass <<<$paths")
		// The lock and the instance of the other team may expire meanwhile.
		desk.run(kazoo + " " + team + ` $(grep -v -e /lock -e '^/services/.*-' <<<$paths)`)
	}
	desk.do(step{
		script:  "zebu cli getAcl -R /search",
		output:  "/search x509:CN=search:cdrwa,inherit",
		checked: true,
	})
	desk.run("zebu cli delquota /search; zebu cli setquota -N 1 /search")
	desk.run("zebu cli --cert search create /search/more 2>&1 | grep -i quota")
	desk.run("zebu backup ./stolen --cert search 2>&1 | grep 'access denied'")
	desk.run("zebu doctor --production")

	checkReinstallation(servers, desk)
}

// runCurator runs Java outside the machine, whose /etc lacks the JVM's files.
func runCurator(m *machine, classPath, args string) {
	java := exec.CommandContext(m.t.Context(), "java", "-Xmx128m", "-XX:+UseSerialGC",
		"-XX:TieredStopAtLevel=1", "-Djdk.net.hosts.file="+m.own+"/hosts", "-cp", classPath)
	java.Args = append(java.Args, strings.Fields(args)...)
	java.Dir = filepath.Join(m.home, "ensemble")
	out, err := java.CombinedOutput()
	require.NoError(m.t, err, "%s", out)
}

// checkConsoleSignIn signs in with the administrator's file for the browser.
func checkConsoleSignIn(m *machine) {
	t, dir := m.t, filepath.Join(m.home, "ensemble", "admin")
	chromium := browser.ForTest(t,
		browser.WithHost("zk1", peers.MemberAddr(1)), browser.WithCertificate(dir))
	page := must.Get(chromium.Open("https://zk1:8080/", 1280, 800))(t)
	require.NoError(t, page.Await(`document.body.innerText.includes("zk3")`, 60))
	require.NoError(t, page.Click("#account"))
	require.NoError(t, page.Await(`document.querySelector("dialog select")?.value === "x509"`, 60))
	require.NoError(t, page.Eval(`document.querySelector("dialog form").requestSubmit()`, nil))
	require.NoError(t, page.Await(`document.body.innerText.includes("CN=admin · administrator")`, 60))
	require.NoError(t, page.Close())
}

// checkReinstallation wipes all servers, and installs their directories again.
func checkReinstallation(servers []*machine, desk *machine) {
	for _, m := range servers {
		m.die()
	}
	start := parseSteps(section(desk.t, "production.md", "3. Start"))[0].script
	assert.Len(desk.t, strings.Split(start, "\n"), 4)
	for _, m := range servers {
		script := strings.ReplaceAll(start, "zk1", m.name())
		m.run(strings.Replace(script, "sudo -u zebu touch", "#", 1))
	}
	desk.awaitAdvice("has no data")
}

func TestProductionPageIsShort(t *testing.T) {
	commands := 0
	for _, s := range parseSteps(section(t, "production.md", "")) {
		commands += 1 + strings.Count(s.script, "\n") + strings.Count(s.script, "&&")
	}
	const inProse = 1 // zebu backup --follow
	assert.LessOrEqual(t, commands+inProse, 15)
}
