package dist

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

const serverClass = "org.apache.zookeeper.server.quorum.QuorumPeerMain"

// checkingZebu prints the settings that a server would have, and runs all other commands.
const checkingZebu = `#!/usr/bin/env bash
if [[ $1 == server ]]; then exec "$REAL_ZEBU" config check --other-machine --given "${@:2}"; fi
exec "$REAL_ZEBU" "$@"
`

func TestOptionsOfJavaReachTheServer(t *testing.T) {
	b := install(t, "clientPort=2181\n")
	const option = "-Dzookeeper.superUser=it's"
	b.write(t, filepath.Join(b.bin, "zebu"), checkingZebu)
	b.write(t, filepath.Join(b.dir, "options"), `"`+option+`"`)
	b.write(t, filepath.Join(b.dir, "all"), `"`+option+`" `+serverClass+" conf/zoo.cfg")
	for _, c := range []struct{ variable, command string }{
		{"", "java " + option + " " + serverClass + " conf/zoo.cfg"},
		{"", "java -Dzookeeper.superUser=no @options " + serverClass + " conf/zoo.cfg"},
		{"", "java -XX:VMOptionsFile=options " + serverClass + " conf/zoo.cfg"},
		{"", "java @all"},
		{`_JAVA_OPTIONS="` + option + `"`, "java -Dzookeeper.superUser=no " + serverClass + " conf/zoo.cfg"},
		{"JDK_JAVA_OPTIONS=@options", "zkServer.sh start-foreground"},
		{"SERVER_JVMFLAGS=@options", "zkServer.sh start-foreground"},
	} {
		with, words := *b, strings.Fields(c.command)
		if c.variable != "" {
			with.env = append(with.env, c.variable)
		}
		if out, _ := with.run(t, words[0], words[1:]...); !strings.Contains(out, " it's ") {
			t.Errorf("%s %s: got this output, want the super user in it:\n%s", c.variable, c.command, out)
		}
	}
}

func TestFileOfOptionsForAnotherProgram(t *testing.T) {
	b := install(t, "")
	b.write(t, filepath.Join(b.bin, "zebu"), checkingZebu)
	b.write(t, filepath.Join(b.dir, "options"), "-Da=b kafka.Kafka")
	b.env = append(b.env, "ZEBU_JAVA=/bin/echo")
	out, _ := b.run(t, "java", "@options", serverClass)
	want(t, out, "@options "+serverClass)
}

func TestJavaFindsTheServerInOddCommandLines(t *testing.T) {
	long := strings.Repeat("/opt/library.jar:", 4000)
	for name, c := range map[string]struct {
		args []string
		want string
	}{
		"a file that cannot be read": {[]string{"@."}, "cannot read Java's options"},
		"more than a variable holds": {[]string{"-cp", long, "-p", long}, "2181"},
	} {
		b := install(t, "clientPort=2181\n")
		b.write(t, filepath.Join(b.bin, "zebu"), strings.Replace(checkingZebu, " --other-machine", "", 1))
		b.env = append(b.env, "ZEBU_JAVA=/bin/false")
		config := filepath.Join(b.dir, "conf", "zoo.cfg")
		out, _ := b.run(t, "java", append(c.args, serverClass, config)...)
		assert.Contains(t, out, c.want, name)
	}
}

func TestShellNamesWhatItDoesNotFollow(t *testing.T) {
	b := install(t, "")
	b.write(t, filepath.Join(b.bin, "zebu"), checkingZebu)
	b.write(t, filepath.Join(b.dir, "client"), `Client { a.Module required name="a"; };`)
	b.write(t, filepath.Join(b.dir, "server"), `Server { a.Module required user_a="b"; };`)
	const jaas = "-Djava.security.auth.login.config="
	for script, wanted := range map[string]string{
		"CLIENT_JVMFLAGS=" + jaas + "client":                          "SASL",
		"export JAVA_TOOL_OPTIONS=" + jaas + "client":                 "SASL",
		"JVMFLAGS=" + jaas + "server":                                 "",
		"JVMFLAGS='-Dzookeeper.sasl.client=false " + jaas + "client'": "",
		"CLIENT_JVMFLAGS=@none":                                       "cannot read Java's options",
	} {
		b.write(t, filepath.Join(b.dir, "conf", "java.env"), script)
		out, _ := b.run(t, "zkCli.sh", "-server", "127.0.0.1:1", "version")
		if !strings.Contains(out, wanted) || (wanted == "" && strings.Contains(out, "warning")) {
			t.Errorf("%s: got %q, want the warning %q", script, out, wanted)
		}
	}
}

func TestStartKeepsTheOutput(t *testing.T) {
	b := install(t, "")
	b.run(t, "zkServer.sh", "start")
	out, _ := b.run(t, "zkServer.sh", "start")
	if n := strings.Count(out, "arg<server>"); n != 1 {
		t.Errorf("a failed start shows the output of %d starts, want 1", n)
	}
	log, err := os.ReadFile(filepath.Join(b.dir, "logs", "zookeeper-user-server-host.out"))
	if n := strings.Count(string(log), "arg<server>"); n != 2 {
		t.Errorf("the file has the output of %d starts (%v), want 2", n, err)
	}
}
