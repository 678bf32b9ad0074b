package conf

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/conf/javaopt"
)

type texts = map[string]string

// enterEnvDir is envDir with the directory as the working one.
func enterEnvDir(t *testing.T, files, env texts) Options {
	o := envDir(t, files, env)
	t.Chdir(filepath.Dir(o.File))
	return o
}

func TestVariablesOfJava(t *testing.T) {
	for variable, value := range map[string]string{
		"_JAVA_OPTIONS":     enforceFlags,
		"JAVA_TOOL_OPTIONS": "-XX:VMOptionsFile=more",
		"JDK_JAVA_OPTIONS":  "@more",
	} {
		env := texts{variable: value}
		o := enterEnvDir(t, texts{"more": enforceFlags}, env)
		c := loadValid(t, o)
		want := variable + ": zookeeper.enforce.auth.enabled: has no effect"
		if got := fmt.Sprint(c.Warnings()); c.Auth.Enforce || !strings.Contains(got, want) {
			t.Errorf("a plain server: got %s, want only the warning %q", got, want)
		}
		env[javaopt.CommandVariable] = "Main"
		c = loadValid(t, o)
		assert.True(t, c.Auth.Enforce, "in place of Java: %s is not in effect", variable)
		assert.Empty(t, c.Warnings(), "in place of Java: %s is not in effect", variable)
	}
}

func TestPrecedenceInPlaceOfJava(t *testing.T) {
	for name, order := range map[string][]string{
		"the scripts": {"_JAVA_OPTIONS", "JVMFLAGS", "SERVER_JVMFLAGS", "JDK_JAVA_OPTIONS", "JAVA_TOOL_OPTIONS"},
		"java": {
			"_JAVA_OPTIONS", javaopt.CommandVariable, "JDK_JAVA_OPTIONS", "JAVA_TOOL_OPTIONS", "JVMFLAGS",
		},
	} {
		env := texts{sourcedVariable: "/other"}
		for i, variable := range order {
			env[variable] = fmt.Sprint("-Dzookeeper.snapCount=", 100+i)
		}
		o := envDir(t, nil, env)
		for i, variable := range order {
			if got := loadValid(t, o).Snapshot.Count; int(got) != 100+i {
				t.Errorf("%s: got %d, want %d from %s", name, got, 100+i, variable)
			}
			env[variable] = "-Xmx1g"
		}
	}
}

func TestSecuritySettingsOfJava(t *testing.T) {
	const (
		tls  = "\nsecureClientPort=2281"
		file = "-Djava.security.properties=security"
	)
	for _, c := range []struct {
		flags, security, config string
		want                    string // in the reason not to start, or ""
	}{
		{file, "networkaddress.cache.ttl=5", tls, ""},
		{file, "login.config.url.1=file:jaas.conf", "", "login.config.url.1"},
		{"-Djava.security.properties==file:security", "login.config.url.1=a", "", "login.config.url.1"},
		{file, "jdk.tls.disabledAlgorithms=TLSv1.2", "", ""},
		{file, "jdk.tls.disabledAlgorithms=TLSv1.2", tls, "jdk.tls.disabledAlgorithms"},
		{"-Djdk.tls.namedGroups=secp384r1", "", tls, ""},
	} {
		env := texts{javaopt.CommandVariable: c.flags + " Main"}
		files := texts{"security": c.security, "zoo.cfg": "dataDir=data\nclientPort=2181" + c.config}
		cfg, _ := Inspect(enterEnvDir(t, files, env))
		got := fmt.Sprint(cfg.StartErrors())
		if !strings.Contains(got, c.want) || (c.want == "" && got != "[]") {
			t.Errorf("%s with %s: got the errors %s, want %q", c.flags, c.security, got, c.want)
		}
		name, _, _ := strings.Cut(strings.TrimPrefix(c.flags, "-D"), "=")
		assert.Contains(t, fmt.Sprint(cfg.Warnings()), name, c.flags)
	}
}

func TestOptionsThatCannotBeRead(t *testing.T) {
	for variable, value := range map[string]string{
		"_JAVA_OPTIONS":     `-Da="b`,
		"JAVA_TOOL_OPTIONS": "-XX:VMOptionsFile=none",
		"JVMFLAGS":          "@none",
	} {
		env := texts{variable: value}
		o := enterEnvDir(t, nil, env)
		c := loadValid(t, o)
		if got := fmt.Sprint(c.Warnings()); len(c.StartErrors()) > 0 || !strings.Contains(got, variable) {
			t.Errorf("a plain server: got %s and %v, want only a warning", got, c.StartErrors())
		}
		env[sourcedVariable] = "/other"
		assert.Contains(t, fmt.Sprint(loadValid(t, o).StartErrors()), variable, "in place of Java")
	}
}

func TestFileOfOptionsInJavaEnv(t *testing.T) {
	more := filepath.Join(filepath.Dir(envDir(t, texts{"more": enforceFlags}, nil).File), "more")
	if !strings.HasPrefix(more, "/") {
		t.Skip("shell files have no such paths")
	}
	o := envDir(t, texts{"java.env": "JVMFLAGS=@" + more}, nil)
	assert.True(t, loadValid(t, o).Auth.Enforce, "the options in the file are not in effect")
	for _, text := range []string{"ulimit -n 9; JVMFLAGS=@", "JDK_JAVA_OPTIONS=@"} {
		o = envDir(t, texts{"java.env": text + more}, nil)
		if len(loadValid(t, o).StartErrors()) == 0 {
			t.Errorf("%s: got no error, want one about the security settings", text)
		}
	}
}

func TestLogsThatAreNotWritten(t *testing.T) {
	const (
		log4j = "log4j.appender.out=org.apache.log4j.ConsoleAppender\n" +
			"log4j.appender.disk=org.apache.log4j.DailyRollingFileAppender\n"
		logback = `<configuration><appender name="OUT" class="a.ConsoleAppender"/>
			<appender class="a.RollingFileAppender" name="DISK"/><root><appender-ref ref="OUT"/>`
		toDisk = `<appender-ref ref="DISK"/>`
	)
	for _, c := range []struct {
		files, env texts
		want       string // the key of the warning, or ""
	}{
		{nil, texts{"ZOO_LOG4J_PROP": "INFO,ROLLINGFILE"}, "ZOO_LOG4J_PROP"},
		{nil, texts{"ZOO_LOG4J_PROP": "INFO, CONSOLE", "JVMFLAGS": "-Dzookeeper.log.dir=/l"}, ""},
		{nil, texts{"JVMFLAGS": "-Dzookeeper.root.logger=INFO,RFA"}, "zookeeper.root.logger"},
		{nil, texts{"JVMFLAGS": "-Dlog4j.configuration=file:none"}, "log4j.configuration"},
		{nil, texts{"KAFKA_LOG4J_OPTS": "-Dlog4j.configuration=file:k"}, "KAFKA_LOG4J_OPTS"},
		{texts{"environment": `ZOO_LOG4J_PROP="INFO,ROLLINGFILE"`}, nil, "ZOO_LOG4J_PROP"},
		{texts{"java.env": "#ZOO_LOG4J_PROP=INFO,ROLLINGFILE"}, nil, ""},
		{texts{"logback.xml": logback + toDisk}, nil, "logback.xml"},
		{texts{"logback.xml": strings.ReplaceAll(logback, "<appender ", "<appender\n") + toDisk}, nil, "logback.xml"},
		{texts{"logback.xml": logback + "<!--\n" + toDisk + "-->"}, nil, ""},
		{texts{"c/logback.xml": logback + toDisk}, texts{"JVMFLAGS": "-cp c"}, "logback.xml"},
		{texts{"log4j.properties": log4j + "a=INFO, out\nlog4j.rootLogger=${a}"}, nil, ""},
		{texts{"log4j.properties": log4j + "a=INFO, disk\nlog4j.logger.x=${a}"}, nil, "log4j.properties"},
		{texts{"log4j2.yaml": "Appenders:\n  RollingFile:\n"}, nil, "log4j2.yaml"},
		{texts{"k": log4j + "log4j.rootLogger=INFO,out"}, texts{"JVMFLAGS": "-Dlog4j.configuration=file:k"}, ""},
	} {
		got := loadValid(t, enterEnvDir(t, c.files, c.env)).Warnings()
		isWanted := len(got) == 1 && got[0].Key == c.want && strings.HasPrefix(got[0].Message, notWritten)
		if !isWanted && (c.want != "" || len(got) > 0) {
			t.Errorf("%v %v: got %v, want a warning about %q", c.files, c.env, got, c.want)
		}
	}
}
