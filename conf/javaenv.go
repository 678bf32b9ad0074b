package conf

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// ZooKeeper's scripts run the shell files next to zoo.cfg, and many installations keep their
// security settings there. zebu never runs them. It uses the properties of a file that only assigns
// variables. A security setting that it can only see, but not use, stops the start.

// sourcedVariable names the directory whose files zkEnv.sh has run.
const sourcedVariable = "ZEBU_SOURCED_DIR"

// flagVariables contain the Java options of a server. Those of the last one count.
var flagVariables = []string{"SERVER_JVMFLAGS", "JVMFLAGS"}

// otherFlagVariables reach a Java server in other ways than through ZooKeeper's own scripts.
var otherFlagVariables = []string{
	"JAVA_OPTS", "JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "_JAVA_OPTIONS", "KAFKA_OPTS",
}

// riskyProperties turn a protection off, so they are not taken from a file that was only found.
var riskyProperties = map[string]bool{"zookeeper.skipACL": true, "zookeeper.forceSync": true}

const envFileAdvice = "pass it with -D or in SERVER_JVMFLAGS, or remove it from the file"

// envFile is a shell file next to zoo.cfg.
type envFile struct{ path, text string }

// source returns the last line that sets a property.
func (f envFile) source(name string) Source {
	at := max(0, strings.LastIndex(f.text, "-D"+name))
	return Source{Kind: FromFile, File: f.path, Line: 1 + strings.Count(f.text[:at], "\n")}
}

// readEnvFiles reads the shell files next to zoo.cfg. All other sources of properties take
// precedence, and must have been read.
func (l *loader) readEnvFiles(o Options) {
	if o.Env == nil || o.File == "" {
		return
	}
	dir := filepath.Dir(o.File)
	if isSameDir(dir, o.Env(sourcedVariable)) {
		return
	}
	shell := shellText{vars: map[string]string{}, inherited: inheritedFrom(o.Env, dir)}
	files := l.loadEnvFiles(dir, "zookeeper-env.sh", "java.env")
	simple := true
	for _, f := range files {
		shell.rest = f.text
		simple = simple && shell.assignAll()
	}
	if simple {
		l.useVariables(shell.vars, files)
		files = nil
	}
	// Debian's scripts run the file environment.
	for _, f := range append(files, l.loadEnvFiles(dir, "environment")...) {
		l.checkEnvFile(f, &shell, 0)
	}
	for _, f := range files {
		l.warnAs(Serious, Source{Kind: FromFile, File: f.path, Line: 1}, filepath.Base(f.path),
			"has no effect, because it needs a shell: to use it, start the server with zkServer.sh")
	}
}

func isSameDir(a, b string) bool {
	x, errA := os.Stat(a)
	y, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(x, y)
}

// inheritedFrom returns the variables that a file can use. An unset one is known to be empty only
// if it is for Java options. ZooKeeper's scripts or the service may have set any other.
func inheritedFrom(env func(string) string, dir string) func(string) (string, bool) {
	return func(name string) (string, bool) {
		if name == "ZOOCFGDIR" {
			abs, err := filepath.Abs(dir)
			return abs, err == nil
		}
		value := env(name)
		return value, value != "" || strings.HasSuffix(name, "JVMFLAGS") || strings.HasSuffix(name, "_OPTS")
	}
}

// loadEnvFiles returns those of the named files that exist.
func (l *loader) loadEnvFiles(dir string, names ...string) (files []envFile) {
	for _, name := range names {
		path := name
		if !filepath.IsAbs(name) {
			path = filepath.Join(dir, name)
		}
		if info, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) || (err == nil && !info.Mode().IsRegular()) {
			continue
		}
		text, err := os.ReadFile(path)
		if err != nil {
			l.refuseStart(Source{}, "", err.Error()+": it may have security settings; make it "+
				"readable, or remove it")
			continue
		}
		files = append(files, envFile{path, strings.ReplaceAll(string(text), "\r\n", "\n")})
	}
	return files
}

// useVariables sets the properties in the variables that the files have assigned.
func (l *loader) useVariables(vars map[string]string, files []envFile) {
	source := func(name string) (src Source) {
		for i, f := range files {
			if i == 0 || strings.Contains(f.text, "-D"+name) {
				src = f.source(name)
			}
		}
		return src
	}
	found := map[string]Setting{}
	for _, variable := range flagVariables {
		for _, d := range definesIn(vars[variable]) {
			found[d.name] = Setting{d.value, source(d.name)}
		}
	}
	for _, name := range sortedKeys(found) {
		set := found[name]
		other, given := l.c.props[name]
		switch {
		case given && other.Value == set.Value:
		case given:
			l.warn(set.Source, name, "has no effect: "+other.Source.String()+" overrides it")
		case riskyProperties[name]:
			l.warnAs(Serious, set.Source, name, "has no effect in this file: "+envFileAdvice)
		default:
			l.c.props[name] = set
		}
	}
	for _, variable := range otherFlagVariables {
		for _, d := range definesIn(vars[variable]) {
			l.requireInEffect(d.name, source(d.name))
		}
	}
}

var (
	// notForServer matches comments and the options of clients.
	notForServer = regexp.MustCompile(
		`(?m)(?:^|[ \t])#.*|CLIENT_JVMFLAGS\+?=(?:"(?:[^"\\]|\\(?s:.))*"|'[^']*'|[^\s;])*`)
	shellDefine  = regexp.MustCompile(`-D([\w.-]+)`)
	shellInclude = regexp.MustCompile(`(?m)(?:^|[;&|]|\bthen)[ \t]*(?:\.|source)[ \t]+`)
)

// maxIncludeDepth ends files that include each other.
const maxIncludeDepth = 3

// checkEnvFile looks for security settings in a file that is not in effect, and in the files that
// it includes.
func (l *loader) checkEnvFile(f envFile, shell *shellText, depth int) {
	text := notForServer.ReplaceAllString(f.text, "")
	for _, m := range shellDefine.FindAllStringSubmatch(text, -1) {
		l.requireInEffect(m[1], f.source(m[1]))
	}
	for _, at := range shellInclude.FindAllStringIndex(text, -1) {
		shell.rest = text[at[1]:]
		if name, ok := shell.word(); ok && depth < maxIncludeDepth {
			for _, included := range l.loadEnvFiles(filepath.Dir(f.path), name) {
				l.checkEnvFile(included, shell, depth+1)
			}
		}
	}
}

// requireInEffect stops the start if a property is a security setting that nothing else sets.
func (l *loader) requireInEffect(name string, src Source) {
	if _, given := l.c.props[name]; !given && isRestriction(name) {
		l.refuseStart(src, name, "this security setting is not in effect, because zebu does not "+
			"run the file: "+envFileAdvice)
	}
}
