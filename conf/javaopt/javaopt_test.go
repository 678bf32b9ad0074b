package javaopt

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/peertest"
)

const refused = "refused"

// launch is a start of Java with the class Show.
type launch struct {
	name  string
	env   map[string]string
	args  string // those before the class
	files map[string]string
	want  string // the properties as Show prints them, or refused
}

type texts = map[string]string

var launches = []launch{
	{
		name: "precedence",
		env: texts{
			toolVariable:     "-Dp1=tool -Dp2=tool -Dp3=tool -Dp4=tool",
			launcherVariable: "-Dp2=jdk -Dp3=jdk -Dp4=jdk",
			OverrideVariable: "-Dp4=override",
		},
		args: "-Dp3=line -Dp4=line",
		want: "p1=tool;p2=jdk;p3=line;p4=override;",
	},
	{
		name: "quotes in variables",
		env:  texts{toolVariable: `-Dp1="a b"c '-Dp2=d"e'` + "\n\t-Dp3=C:\\x -Dp4"},
		want: `p1=a bc;p2=d"e;p3=C:\x;p4=;`,
	},
	{name: "open quote", env: texts{OverrideVariable: `-Dp1="a`}, want: refused},
	{name: "open quote of the launcher", env: texts{launcherVariable: `-Dp1='a`}, want: refused},
	{
		name:  "files stand in their places",
		env:   texts{launcherVariable: "@a"},
		args:  "-Dp2=line -Dp3=line @b -Dp4=line",
		files: texts{"a": "-Dp1=a -Dp2=a", "b": "-Dp3=b\r\n-Dp4=b --add-modules\njava.base"},
		want:  "p1=a;p2=line;p3=b;p4=line;",
	},
	{
		name: "syntax of an argument file",
		args: "@a",
		files: texts{"a": "# -Dp1=no\n-Dp2=\"a #\\tb\\\\\" # -Dp2=no\n-Dp3='c\\\n    d'\n" +
			"-Dp4=\"open end\n-Dp5=e\\f -Dp6=dropped#comment\n"},
		want: "p2=a #\tb\\;p3=cd;p4=open end;p5=e\\f;",
	},
	{
		name:  "files of the virtual machine",
		env:   texts{OverrideVariable: "-XX:VMOptionsFile=c"},
		args:  "-Dp1=line @a -Dp2=line -Dp3=line",
		files: texts{"a": "-XX:VMOptionsFile=b", "b": "-Dp1='b #'\n-Dp2=b", "c": "-Dp3=c"},
		want:  "p1=b #;p2=line;p3=c;",
	},
	{name: "missing file", args: "@a", want: refused},
	{name: "missing file of the virtual machine", args: "-XX:VMOptionsFile=a", want: refused},
	{
		name:  "file that names itself",
		args:  "-XX:VMOptionsFile=a",
		files: texts{"a": "-XX:VMOptionsFile=a"},
		want:  refused,
	},
	{
		name:  "argument file for the virtual machine",
		env:   texts{toolVariable: "@a"},
		files: texts{"a": "-Dp1=a"},
		want:  refused,
	},
	{name: "after the class", args: "@a -Dp2=no @none", files: texts{"a": "-Dp1=a Show -Dp3=no"}, want: "p1=a;"},
}

func (l *launch) enter(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range l.files {
		require.NoError(t, os.WriteFile(name, []byte(text), 0o600))
	}
}

func TestFromEnv(t *testing.T) {
	for _, l := range launches {
		t.Run(l.name, func(t *testing.T) {
			l.enter(t)
			env := texts{CommandVariable: l.args + " Show"}
			maps.Copy(env, l.env)
			options, err := FromEnv(func(name string) string { return env[name] })
			got := show(options)
			if err != nil {
				got = refused
			}
			assert.Equal(t, l.want, got, "err: %v", err)
		})
	}
}

func show(options []Option) (text string) {
	properties := texts{}
	for _, o := range options {
		if name, value, ok := o.Property(); ok {
			properties[name] = value
		}
	}
	for _, name := range slices.Sorted(maps.Keys(properties)) {
		text += name + "=" + properties[name] + ";"
	}
	return text
}

// TestJavaAgrees checks the expectations of TestFromEnv with the real Java.
func TestJavaAgrees(t *testing.T) {
	level.NeedAll(t)
	javac, classes := peertest.Program(t, "javac", "default-jdk-headless"), t.TempDir()
	java := peertest.Program(t, "java", "default-jdk-headless")
	source := filepath.Join("testdata", "Show.java")
	out, err := exec.Command(javac, "-d", classes, source).CombinedOutput()
	require.NoError(t, err, "out: %s", out)
	for _, l := range launches {
		t.Run(l.name, func(t *testing.T) {
			l.enter(t)
			cmd := exec.Command(java, strings.Fields(l.args+" Show")...)
			cmd.Env = []string{"CLASSPATH=" + classes}
			for name, value := range l.env {
				cmd.Env = append(cmd.Env, name+"="+value)
			}
			got, err := cmd.Output()
			if err != nil {
				got = []byte(refused)
			}
			assert.Equal(t, l.want, string(got), "err: %v", err)
		})
	}
}

func TestVariablesOfScripts(t *testing.T) {
	env := texts{OverrideVariable: "-Dp3=override", "FLAGS": "-Dp1=it's kill -Dp2=b"}
	get := func(name string) string { return env[name] }
	for _, want := range []string{"p1=it's;p2=b;", "p1=it's;p2=b;p3=override;"} {
		if options, err := FromEnv(get, "FLAGS"); err != nil || show(options) != want {
			t.Errorf("got %q and %v, want %q", show(options), err, want)
		}
		env[SourcedVariable] = "/conf"
	}
}

func TestSplit(t *testing.T) {
	for text, want := range map[string][]string{
		"":                         nil,
		" -a\t -b\n":               {"-a", "-b"},
		`-Da="b c" -Dd='e "f'`:     {"-Da=b c", `-Dd=e "f`},
		`-Dp=C:\x -De="" '' x"y"z`: {`-Dp=C:\x`, "-De=", "", "xyz"},
	} {
		if got, err := Split(text); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q: got %q and %v, want %q", text, got, err, want)
		}
	}
}
