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
	"time"

	"zebu/internal/dev/peers"
	"zebu/internal/dev/peertest"
	"zebu/internal/dev/wait"
)

// The tests in this file run the commands of the manual as they are printed. Each command must
// succeed. Two comments have a meaning: "# prints TEXT", and "# runs until Ctrl-C".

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
	for _, block := range codeBlocks(t, "start.md", "sh") {
		command, isServer := strings.CutSuffix(block, "# runs until Ctrl-C\n")
		if !isServer {
			m.run(block)
			continue
		}
		m.run("kill $! 2>/dev/null; wait")
		m.run(command + "&")
		m.await("zebu status")
	}
}

// TestProductionPage follows docs/production.md on three machines.
func TestProductionPage(t *testing.T) {
	t.Parallel()
	peertest.Program(t, "openssl", "openssl")
	network := peertest.NewNamespaceNetwork(t, 3)
	if network == nil {
		return
	}
	blocks := codeBlocks(t, "production.md", "sh")
	if len(blocks) != 4 {
		t.Fatalf("the page has %d blocks of commands, and this test knows 4", len(blocks))
	}
	password, start, secure, checklist := blocks[0], blocks[1], blocks[2], blocks[3]

	home := t.TempDir() // all machines share it, so zoo.cfg needs no copying
	writeText(t, filepath.Join(home, "zoo.cfg"), codeBlocks(t, "production.md", "properties")[0])
	var m *machine
	for id := 1; id <= 3; id++ {
		m = newMachine(t, network, id, home)
		m.run("mkdir /etc/zebu /var/lib/zebu")
		if id == 1 {
			m.run(password)
		}
		m.run(strings.Replace(start, "id=1", fmt.Sprint("id=", id), 1))
	}
	m.await("zebu status --server zk1,zk2,zk3")
	m.run(secure)
	m.run(checklist)
	m.run("unset ZEBU_AUTH; ! zebu backup ./stolen # prints access denied")
}

func codeBlocks(t *testing.T, page, language string) []string {
	t.Helper()
	text, err := os.ReadFile("../../docs/" + page)
	if err != nil {
		t.Fatal(err)
	}
	var blocks []string
	fence := regexp.MustCompile("(?s)```" + language + "\n(.*?)```")
	for _, match := range fence.FindAllStringSubmatch(string(text), -1) {
		blocks = append(blocks, match[1])
	}
	if len(blocks) == 0 {
		t.Fatalf("%s has no %s block", page, language)
	}
	return blocks
}

func writeText(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// machineSetup gives a shell its own /etc and /var/lib, and stand-ins for sudo and for the service
// of the Linux package.
const machineSetup = `
mount -t tmpfs none /etc && mount -t tmpfs none /var/lib && cp "$OWN/hosts" /etc/hosts
ln -s "$BINARY" "$OWN/zebu" && PATH=$OWN:$PATH
sudo() { if [ "$1" = -u ]; then shift 2; fi; "$@"; }
systemctl() { [ "$*" = "enable --now zebu" ] && { zebu server /etc/zebu/zoo.cfg & }; }
`

// machine is a shell with its own network, mounts and processes. These end with the shell.
type machine struct {
	t      *testing.T
	input  io.Writer
	codes  *bufio.Scanner // the exit code of each command
	own    string         // a directory for the output of the commands
	serial int
}

func newMachine(t *testing.T, network *peertest.NamespaceNetwork, id int, home string) *machine {
	t.Helper()
	m := &machine{t: t, own: t.TempDir()}
	hosts := "127.0.0.1 localhost\n"
	for member := 1; member <= 3; member++ {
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
		"BINARY=" + peertest.Zebu(t).Binary,
	}
	peers.KillWithParent(shell)
	input, err := shell.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	codes, err := shell.StdoutPipe()
	if err == nil {
		err = shell.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = shell.Wait() }) // the end of the test has killed it
	m.input, m.codes = input, bufio.NewScanner(codes)
	m.run(machineSetup)
	return m
}

// run runs each line of a script, and ends the test if one fails.
func (m *machine) run(script string) {
	m.t.Helper()
	for line := range strings.SplitSeq(strings.TrimSpace(script), "\n") {
		if err := m.try(line); err != nil {
			m.t.Fatal(err)
		}
	}
}

// await repeats a command until it succeeds.
func (m *machine) await(command string) {
	m.t.Helper()
	wait.Within(m.t, time.Minute, command, func() error { return m.try(command) })
}

func (m *machine) try(line string) error {
	m.serial++ // a server in the background keeps its file
	file := filepath.Join(m.own, fmt.Sprint("output", m.serial))
	_, err := fmt.Fprintf(m.input, "{ %s\n} </dev/null >'%s' 2>&1; echo $?\n", line, file)
	if err != nil || !m.codes.Scan() {
		m.t.Fatalf("the shell has ended at: %s", line)
	}
	output, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	_, want, _ := strings.Cut(line, "# prints ")
	if code := m.codes.Text(); code != "0" || !strings.Contains(string(output), want) {
		return fmt.Errorf("%s\nhas the exit code %s, and prints:\n%s", line, code, output)
	}
	return nil
}
