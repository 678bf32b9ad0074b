package ensemble

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/must"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// The tests in this file run the commands of the manual as they are printed, and compare their
// output with the page. The type step describes the format.

// TestFirstSteps follows docs/start.md.
func TestFirstSteps(t *testing.T) {
	t.Parallel()
	etcdctl := peertest.Etcdctl(t).Path
	network := peertest.NewNamespaceNetwork(t, 1)
	if network == nil {
		return
	}
	m := newMachine(t, network, 1, t.TempDir())
	m.run("PATH=$PATH:" + filepath.Dir(etcdctl))
	m.run("cd /var/lib") // it is in memory, so no slow disk adds warnings or elections
	m.follow("start.md", "")
}

// TestProductionAndRecoveryPages follows docs/production.md on three machines. Then it loses one
// of them, and later two, and follows docs/recovery.md.
func TestProductionAndRecoveryPages(t *testing.T) {
	t.Parallel()
	all := prepareProduction(t, 3)
	if all == nil {
		return
	}
	zk1, zk2, zk3 := all[0], all[1], all[2]
	for _, m := range all {
		m.follow("production.md", "3. Start")
	}
	zk1.follow("production.md", "4. Check", "5. Set up", "Checklist")
	zk1.run("sudo zebu backup ./local")
	zk1.run("sudo zebu backup ./stolen --auth ip 2>&1 | grep 'access denied'")
	zk1.run("zebu cli create /kept yes")
	for _, m := range all {
		m.run(". ensemble/env; echo maxClientCnxns=70 >>/etc/zebu/zoo.cfg")
	}

	const oneLost, add, check = "Wiping and resyncing one server", "3. Add", "4. Check"
	zk3.expectRefusal(oneLost, 3, "server 3 is a serving member")
	zk3.run("systemctl stop zebu")
	zk1.await("zebu status --only --server zk1,zk2")
	zk1.expectRefusal(oneLost, 3, "the file myid has 1")
	zk3.expectRefusal(oneLost, 1, "the file myid has 3")
	zk3.follow("recovery.md", oneLost, check)
	zk3.run("kill -9 $service; wait; rm -r /var/lib/zebu/* /etc/zebu/*")
	zk3.prepareLike(zk1, "")
	zk3.follow("recovery.md", "On a new host", check)

	// The first server loses its disk, and the third comes back with its old data.
	zk1.run("kill -9 $service; wait; rm -r /var/lib/zebu/* /etc/zebu/*")
	zk3.run("kill -9 $service; wait")
	zk2.follow("recovery.md", "No leader")
	zk2.awaitAdvice("zk2:2181 has the highest zxid")
	zk2.run("zebu backup ./survivor --survivor --only --server zk2 --auth @super.auth")
	zk2.follow("recovery.md", "1. Stop")
	zk3.expectRefusal(add, 3, "found no serving quorum")
	zk2.follow("recovery.md", "2. Recover")
	zk2.await("zebu status --server zk2")
	zk2.expectRefusal(add, 2, "server 2 is a serving member")
	zk3.expectRefusal(add, 2, "the file myid has 3")
	zk1.prepareLike(zk2, "")
	zk1.follow("recovery.md", "On a new host")
	zk1.run("sudo zebu config get maxClientCnxns | grep -x 70")
	zk2.await("zebu status --server zk1,zk2")
	zk3.follow("recovery.md", add)
	zk2.follow("recovery.md", check)
	for _, m := range all[1:] {
		m.run("ls -d /var/lib/zebu/version-2/before-recovery.*")
		m.follow("recovery.md", "Removing the old files")
		m.run("! ls -d /var/lib/zebu/version-2/before-recovery.* || false")
	}

	// The new members have the data, and are a quorum without the survivor.
	zk2.run("systemctl stop zebu")
	zk3.await("zebu cli --server zk3 set /kept again")
}

// prepareLike prepares a new host with the settings of a running member, and with these further
// flags for its certificate.
func (m *machine) prepareLike(member *machine, flags string) {
	m.t.Helper()
	steps := parseSteps(section(m.t, "operations.md", "Preparing a new host"))
	own := strings.NewReplacer("zk4", m.name()).Replace
	member.run(own(steps[0].script) + " " + flags)
	member.run("cp -r ensemble/" + m.name() + " .")
	member.run(steps[1].script)
	m.run(own(steps[2].script))
}

// awaitAdvice waits until zebu status prints a text.
func (m *machine) awaitAdvice(text string) {
	m.t.Helper()
	m.await("zebu status --server zk1,zk2,zk3 2>&1 | tee /dev/stderr | grep -F '" + text + "'")
}

// expectRefusal pastes the first block of a section of docs/recovery.md, with this --id. The block
// must give this reason, and leave the service and its files alone.
func (m *machine) expectRefusal(heading string, id int, reason string) {
	m.t.Helper()
	block := withID(parseSteps(section(m.t, "recovery.md", heading))[0].script, id)
	const state = `"$(cat /etc/zebu/zoo.cfg /var/lib/zebu/myid; ` +
		`find /var/lib/zebu/version-2 -name 'before-recovery.*' -o -name recovering)"`
	m.run("before=" + state)
	m.do(step{
		script:  "(systemctl() { exit 0; }\n" + block + ")", // so a call fails the test
		output:  "…" + reason + "…\n…",
		checked: true,
		options: []string{"fails"},
	})
	m.run(`test "$before" = ` + state)
}

// TestSecurityPage follows docs/production.md with the manual steps of docs/security.md.
func TestSecurityPage(t *testing.T) {
	t.Parallel()
	all := prepareProduction(t, 3)
	if all == nil {
		return
	}
	m := all[0]
	m.run("mv ensemble generated; rm -r zk?; mkdir ensemble; cp generated/ca.* ensemble; cd ensemble")
	m.follow("security.md", "1. Get certificates")
	m.run("echo '" + firstBlock(t, "security.md", "2. Write") + "' >zoo.cfg")
	m.follow("security.md", "Add a password", "3. Complete")
	m.run(`settings() { sed '/^#/d; /^$/d; s/=super:.*//' $1/zk1/zoo.cfg | sort; }
		diff <(settings generated) <(settings ensemble); cp ensemble/super.auth .`)
	m.follow("production.md", "2. Copy")
	for _, m := range all {
		m.follow("production.md", "3. Start")
	}
	m.follow("production.md", "4. Check")

	// This is what docs/reference/cli.md#tls says about commands on a server.
	all[1].do(step{script: "zebu status", options: []string{"retry"}})
	all[1].run("zebu backup ./local")
	all[1].run("zebu backup ./stolen --auth ip 2>&1 | grep 'access denied'")
	all[1].run("zebu backup ./allowed --auth @super.auth")

	renewal := parseSteps(section(t, "security.md", "Certificates"))
	m.run(renewal[0].script + "; cp -r ensemble/zk1 .\n" + renewal[1].script)
	m.await(`openssl s_client -connect zk1:2181 2>&1 | openssl x509 | cmp - ensemble/zk1/tls.crt`)

	checkRotation(all[0])
}

// checkRotation rotates a password in a tree with mixed ACLs.
func checkRotation(m *machine) {
	const heading = "Rotate a digest password"
	const oldHash, newHash = "NXSyuZZQeiIPi9Pa8KiXbN+97DE=", "F6NZvpKMHZsgQ+kj6xE/hKLA8/8="
	m.run(`OLD_HASH=` + oldHash + `
		zebu cli create /app x digest:app:$OLD_HASH:cdrwa
		zebu cli create /app/other x ip:10.0.0.1:r
		zebu cli create /app/read x digest:app:$OLD_HASH:r`)
	withoutPassword := parseSteps(section(m.t, "security.md", heading))[0]
	withoutPassword.options = []string{"fails"}
	m.do(withoutPassword)

	m.run("NEW_PASSWORD=new")
	m.follow("security.md", heading)
	m.do(step{
		script: "zebu cli getAcl -R /app",
		output: "/app digest:app:" + newHash + ":cdrwa\n/app/other ip:10.0.0.1:r\n" +
			"/app/read digest:app:" + newHash + ":r\n",
		checked: true,
	})
}

// prepareProduction returns n machines with the package's files, after steps 1 and 2 of
// docs/production.md. It returns nil if the test has run in another process.
func prepareProduction(t *testing.T, n int) (all []*machine) {
	t.Helper()
	peertest.Program(t, "openssl", "openssl")
	network := peertest.NewNamespaceNetwork(t, n)
	if network == nil {
		return nil
	}
	home := t.TempDir() // all machines share it, so no file needs copying
	for id := 1; id <= n; id++ {
		m := newMachine(t, network, id, home)
		m.run(`mkdir /etc/zebu /var/lib/zebu; cp "$PACKAGE/zoo.cfg" /etc/zebu`)
		all = append(all, m)
	}
	all[0].follow("production.md", "1. Write", "2. Copy")
	all[0].run("cp ensemble/super.auth .")
	return all
}

func writeText(t *testing.T, path, text string) {
	t.Helper()
	require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
}

// machineSetup gives a shell its own /etc and /var/lib, and stand-ins for sudo, scp and systemd.
// The service runs the command in the unit of the Linux package.
//
// The logs preallocate little. Unlike a disk, tmpfs gets each page for fallocate. On a busy machine
// the default of 64 MiB can take over a second, which 'zebu doctor' reports as a slow disk.
const machineSetup = `
mount -t tmpfs none /etc && mount -t tmpfs none /var/lib || exit
cp "$OWN/hosts" /etc/hosts
ln -s "$BINARY" "$OWN/zebu"
PATH=$OWN:$PATH
export SERVER_JVMFLAGS=-Dzookeeper.preAllocSize=64
export ETCDCTL_DIAL_TIMEOUT=30s # it includes bcrypt, which is slow on a busy machine
sudo() {
  if [ "$1" = -u ]; then shift 2; fi
  ZEBU_SERVER= ZEBU_CACERT= ZEBU_CERT= SUDO_USER=operator "$@"
}
scp() { cp "$1" "$2" ~; }
execStart=$(sed -n 's,^ExecStart=/usr/bin/,,p' "$PACKAGE/zebu.service")
execStart=$(eval "$(sed -n 's/^Environment=//p' "$PACKAGE/zebu.service"); echo $execStart")
echo zebu:x:0:0::: >/etc/passwd
systemctl() {
  case "$*" in
    "start zebu" | "enable --now"*" zebu") $execStart &>>"$OWN/log" & service=$! ;;
    "stop zebu" | "disable --now zebu") kill $service 2>/dev/null; wait ;;
    "restart"*" zebu") systemctl stop zebu; systemctl start zebu ;;
    "enable zebu") ;;
    *) false ;;
  esac
}
`

// machine is a shell with its own network, mounts and processes. These end with the shell.
type machine struct {
	t     *testing.T
	id    int
	input io.Writer
	codes *bufio.Scanner // the exit code of each command
	own   string         // a directory for the output of the commands
	home  string
}

func newMachine(t *testing.T, network *peertest.NamespaceNetwork, id int, home string) *machine {
	t.Helper()
	m := &machine{t: t, id: id, own: t.TempDir(), home: home}
	hosts := "127.0.0.1 localhost\n"
	for member := 1; member <= 4; member++ {
		hosts += fmt.Sprintf("%s zk%d\n", peers.MemberAddr(member), member)
	}
	writeText(t, filepath.Join(m.own, "hosts"), hosts)

	args := network.Inside(id, "unshare", "--mount", "--pid", "--kill-child", "bash")
	shell := exec.CommandContext(t.Context(), args[0], args[1:]...)
	shell.Dir = home
	shell.Env = []string{
		"PATH=" + os.Getenv("PATH"),
		"HOME=" + home,
		"OWN=" + m.own,
		"PACKAGE=" + must.Get(filepath.Abs("../../../dist/linux"))(t),
		"BINARY=" + peertest.Zebu(t).Binary,
	}
	peers.KillWithParent(shell)
	input, err := shell.StdinPipe()
	require.NoError(t, err)
	codes, err := shell.StdoutPipe()
	if err == nil {
		err = shell.Start()
	}
	require.NoError(t, err)
	t.Cleanup(func() { _ = shell.Wait() }) // the end of the test has killed it
	m.input, m.codes = input, bufio.NewScanner(codes)
	m.run(machineSetup)
	return m
}

// idLine is where a page asks the reader to enter the number of the server.
var idLine = regexp.MustCompile(`(^id=|--id )\d`)

func withID(script string, id int) string {
	return idLine.ReplaceAllString(script, fmt.Sprint("${1}", id))
}

func (m *machine) name() string { return fmt.Sprint("zk", m.id) }

// ownName is where a page asks the reader to enter the name of the server.
var ownName = regexp.MustCompile(`( )zk\d(/)|(host=)zk\d`)

// follow takes the steps in the sections of a page whose headings begin with these texts.
func (m *machine) follow(page string, headings ...string) {
	m.t.Helper()
	for _, heading := range headings {
		steps := parseSteps(section(m.t, page, heading))
		require.NotEmpty(m.t, steps, "%s has no commands in %q", page, heading)
		for _, s := range steps {
			s.script = ownName.ReplaceAllString(withID(s.script, m.id), "${1}${3}"+m.name()+"$2")
			m.do(s)
		}
	}
}

// run ends the test if a command of the script fails.
func (m *machine) run(script string) {
	m.t.Helper()
	m.do(step{script: script})
}

func (m *machine) do(s step) {
	m.t.Helper()
	switch {
	case s.terminal != "":
		m.useTerminal(s)
	case s.has("retry"):
		wait.NoError(m.t, "a step", func() error { return m.try(s) })
	default:
		require.NoError(m.t, m.try(s))
	}
}

// useTerminal takes a step with a program in the background, whose input is a named pipe.
func (m *machine) useTerminal(s step) {
	m.t.Helper()
	name := "terminal" + s.terminal
	keyboard, screen := `"$OWN/`+name+`.in"`, `"$OWN/`+name+`.out"`
	if s.has("input") {
		m.run(fmt.Sprintf("printf '%s' >%s", s.output, keyboard))
		return
	}
	if s.script != "" {
		m.run(fmt.Sprintf(`if [ "$%s" ]; then kill $%[1]s; wait $%[1]s; fi`, name))
		m.run(fmt.Sprintf("rm -f %s %s; mkfifo %[1]s", keyboard, screen))
		m.run(fmt.Sprintf("%s <>%s &>%s & %s=$!", s.script, keyboard, screen, name))
	}
	m.do(step{script: "cat " + screen, output: s.output, checked: true, options: []string{"retry"}})
}

// try runs a step once. With -v the log has the output, from which a page can be renewed.
func (m *machine) try(s step) error {
	m.t.Helper()
	file := filepath.Join(m.own, "output")
	const command = "code=0; trap 'code=$?' ERR; { %s\n} </dev/null &>'%s'; echo $code\n"
	_, err := fmt.Fprintf(m.input, command, s.script, file)
	if err != nil || !m.codes.Scan() {
		m.t.Fatalf("the shell has ended at: %s", s.script)
	}
	output, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	switch code := m.codes.Text(); {
	case (code != "0") != s.has("fails"):
		err = fmt.Errorf("the exit code is %s", code)
	case s.checked:
		err = compareOutput(s.output, string(output))
	}
	transcript := fmt.Sprintf("zk%d$ %s\n%s", m.id, s.script, output)
	if err != nil {
		return fmt.Errorf("%w\n%s", err, transcript)
	}
	m.t.Log(transcript)
	return nil
}
