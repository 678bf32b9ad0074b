package conf

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"zebu/conf/javaopt"
	"zebu/internal/sys/vfs"
	"zebu/internal/text/textfile"
)

// ZooKeeper's scripts run the shell files next to zoo.cfg, and many installations keep their
// security settings there. zebu never runs them. It uses the properties of a file that only assigns
// variables. A setting that it can only see, but not use, gets a warning. A security setting stops
// the start.
//
// If resolving an included name requires a shell, zebu checks the candidates that set Java options:
// *.env, *.sh and *.conf next to zoo.cfg, and *.env and *.sh one level below.

// sourcedVariable names the directory whose files zkEnv.sh has run.
const sourcedVariable = javaopt.SourcedVariable

// flagVariables contain the Java options of a server. Those of the last one count.
var flagVariables = []string{"SERVER_JVMFLAGS", "JVMFLAGS"}

// riskyProperties turn a protection off, so they are not taken from a file that was only found.
var riskyProperties = map[string]bool{"zookeeper.skipACL": true, "zookeeper.forceSync": true}

const envFileAdvice = "pass it to zebu with -D or in its environment variable SERVER_JVMFLAGS, " +
	"or remove it from the file"

// notInEffect is the warning about a setting of ZooKeeper that zebu would lose. Package configcheck
// recognises its beginning.
const notInEffect = "is not in effect: " + envFileAdvice

// envFile is a shell file next to zoo.cfg.
type envFile struct{ path, text string }

// sourceIn returns the last line of the files that sets a property. If none does, it returns the
// beginning of the first file.
func sourceIn(files []envFile, name string) (src Source, found bool) {
	for _, f := range slices.Backward(files) {
		at := strings.LastIndex(f.text, "-D"+name)
		line := 1 + strings.Count(f.text[:max(0, at)], "\n")
		src = Source{Kind: FromFile, File: f.path, Line: line}
		if at >= 0 {
			return src, true
		}
	}
	return src, false
}

// readEnvFiles reads the shell files next to zoo.cfg. All other sources of properties take
// precedence, and must have been read.
func (l *loader) readEnvFiles(o Options) {
	if o.Env == nil || o.File == "" {
		return
	}
	dir := filepath.Dir(o.File)
	shell := shellText{vars: map[string]string{}, inherited: inheritedFrom(o.Env, dir)}
	files := l.loadEnvFiles(dir, "zookeeper-env.sh", "java.env")
	simple := true
	for _, f := range files {
		shell.rest = f.text
		if simple {
			simple = shell.assignAll()
		}
	}
	switch {
	case vfs.SameFile(dir, o.Env(sourcedVariable)):
		l.checkOtherFlags(o.Env, files, false)
	case simple:
		l.useVariables(shell.vars, files)
		l.checkOtherFlags(func(name string) string { return shell.vars[name] }, files, true)
	default:
		for _, f := range files {
			l.checkEnvFile(f, &shell, 0)
			l.warnAs(Serious, Source{Kind: FromFile, File: f.path, Line: 1}, filepath.Base(f.path),
				"has no effect, because it needs a shell: to use it, start with zkServer.sh")
		}
	}
	// Only Debian's scripts run the next two files. Their properties are not used, because it
	// depends on the script which variables count: JAVA_OPTS for the one in /etc/init.d, and
	// JVMFLAGS for zkServer.sh.
	for _, f := range l.loadEnvFiles(dir, "environment") {
		l.checkEnvFile(f, &shell, 0)
	}
	l.warnOfDebianDefaults(dir)
}

// warnOfDebianDefaults names the settings in /etc/default/zookeeper that are not in effect. None
// of them stops the start, because released versions start with that file.
func (l *loader) warnOfDebianDefaults(dir string) {
	abs, err := filepath.Abs(dir)
	if err != nil || filepath.Base(filepath.Dir(abs)) != "zookeeper" {
		return
	}
	path := filepath.Join(abs, "../../default/zookeeper")
	text, _ := textfile.ReadBytes(path) // the file is optional
	files := []envFile{{path, string(text)}}
	forServer := notForServer.ReplaceAllString(string(text), "")
	for _, m := range shellDefine.FindAllStringSubmatch(forServer, -1) {
		src, _ := sourceIn(files, m[1])
		l.warnIfLost(m[1], src)
	}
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
		forOptions := strings.HasSuffix(name, "JVMFLAGS") || strings.HasSuffix(name, "_OPTS")
		return value, value != "" || forOptions
	}
}

// loadEnvFiles returns those of the named files that exist.
func (l *loader) loadEnvFiles(dir string, names ...string) (files []envFile) {
	for _, name := range names {
		path := name
		if !filepath.IsAbs(name) {
			path = filepath.Join(dir, name)
		}
		info, err := os.Stat(path)
		if errors.Is(err, fs.ErrNotExist) || (err == nil && !info.Mode().IsRegular()) {
			continue
		}
		text, err := textfile.ReadBytes(path)
		if err != nil {
			l.refuseStart(Source{}, "", err.Error()+": it may have security settings; make it "+
				"readable, or remove it")
			continue
		}
		files = append(files, envFile{path, strings.ReplaceAll(string(text), "\r\n", "\n")})
	}
	l.shellFiles = append(l.shellFiles, files...)
	return files
}

// useVariables sets the properties in the variables that the files have assigned.
func (l *loader) useVariables(vars map[string]string, files []envFile) {
	found := map[string]Setting{}
	for _, variable := range flagVariables {
		defines, err := definesIn(variable, vars[variable])
		if err != nil {
			src, _ := sourceIn(files, "")
			l.warnOfUnreadOptions(src, err)
		}
		for _, d := range defines {
			src, _ := sourceIn(files, d.name)
			found[d.name] = Setting{d.value, src}
		}
	}
	for _, name := range sortedKeys(found) {
		set := found[name]
		other, given := l.c.props[name]
		switch {
		case given && other.Value == set.Value:
		case given && contradictsRestriction(name, other, vars["JVMFLAGS"] != ""):
			l.refuseOverridden(name, set.Source, other)
		case given:
			l.warn(set.Source, name, "has no effect: "+other.Source.String()+" overrides it")
		case riskyProperties[name]:
			l.warnAs(Serious, set.Source, name, notInEffect)
		default:
			l.c.props[name] = set
		}
	}
}

// contradictsRestriction reports whether other overrides a security setting of a file that would
// win with ZooKeeper's scripts. There, a file replaces the variables that it assigns.
func contradictsRestriction(name string, other Setting, assignsJVMFlags bool) bool {
	isStronger := other.Source.Kind != FromEnv || other.Source.Name == javaopt.OverrideVariable
	if isStronger || !isRestriction(name) {
		return false
	}
	return assignsJVMFlags || other.Source.Name != "JVMFLAGS"
}

func (l *loader) refuseOverridden(name string, src Source, other Setting) {
	l.refuseStart(src, name, "this security setting is not in effect, because "+
		other.Source.String()+" overrides it: remove one of the two")
}

// checkOtherFlags looks for settings that the files have put into other variables. Unless
// areAssigned is set, the variables can also have come from elsewhere.
func (l *loader) checkOtherFlags(value func(string) string, files []envFile, areAssigned bool) {
	for _, variable := range javaopt.Foreign {
		defines, _ := definesIn(variable, value(variable)) // this only looks for settings
		for _, d := range defines {
			src, found := sourceIn(files, d.name)
			if found || areAssigned { // it may be in an @FILE
				l.requireInEffect(d.name, src)
			}
		}
	}
}

var (
	// notForServer matches comments and the options of clients.
	notForServer = regexp.MustCompile(
		`(?m)(?:^|[ \t])#.*|CLIENT_JVMFLAGS\+?=(?:"(?:[^"\\]|\\(?s:.))*"|'[^']*'|[^\s;])*`)
	// shellDefine matches a property, and its value if that is a plain word.
	shellDefine = regexp.MustCompile(`-D([\w.-]+)(?:=(\w+)(?:[\s"';]|$))?`)
	// setsOptions matches a usual variable for Java options, or any other one that gets a -D.
	setsOptions = regexp.MustCompile(
		`(?m)JVMFLAGS|_OPTS|_OPTIONS|^[ \t]*(?:export[ \t]+)?\w+\+?=.*-D`)
	// shellOptionsFile matches an option that names a file of options by its absolute path.
	shellOptionsFile = regexp.MustCompile(`[\s"'=]((?:@|-XX:VMOptionsFile=)(/[^\s"';$]+))`)
	shellInclude     = regexp.MustCompile(
		`(?m)(?:^|[;&|{(]|\b(?:then|do|else))[ \t]*(?:\.|source)[ \t]+`)
)

// maxIncludeDepth ends files that include each other.
const maxIncludeDepth = 3

// checkEnvFile looks for settings in a file that is not in effect, and in the files that it
// includes.
func (l *loader) checkEnvFile(f envFile, shell *shellText, depth int) {
	text := notForServer.ReplaceAllString(f.text, "")
	for _, m := range shellDefine.FindAllStringSubmatch(text, -1) {
		name, isPlain := m[1], m[2] != ""
		src, _ := sourceIn([]envFile{f}, name)
		l.requireInEffect(name, src)
		other, given := l.c.props[name]
		differs := given && isPlain && !strings.Contains(text, "-D"+name+"="+other.Value)
		if differs && contradictsRestriction(name, other, false) {
			l.refuseOverridden(name, src, other)
		}
	}
	for _, option := range shellOptionsFile.FindAllStringSubmatch(text, -1) {
		defines, _ := definesIn("JVMFLAGS", option[1]) // the word may be something else
		for _, d := range defines {
			l.requireInEffect(d.name, Source{Kind: FromFile, File: option[2], Line: 1})
		}
	}
	for _, at := range shellInclude.FindAllStringIndex(text, -1) {
		shell.rest = text[at[1]:]
		if depth >= maxIncludeDepth {
			return
		}
		dir := filepath.Dir(f.path)
		name, ok := shell.word()
		names := []string{name}
		if !ok { // only a shell knows the name
			names = shellFilesIn(dir)
		}
		for _, included := range l.loadEnvFiles(dir, names...) {
			if included.path != f.path {
				l.checkEnvFile(included, shell, depth+1)
			}
		}
	}
}

// shellFilesIn returns the names of the files in a directory, or one level below, that could be
// shell files with the Java options of a server. That includes those that cannot be read.
func shellFilesIn(dir string) (names []string) {
	fsys := os.DirFS(dir)
	for _, pattern := range []string{"*.env", "*.sh", "*.conf", "*/*.env", "*/*.sh"} {
		found, _ := fs.Glob(fsys, pattern)
		for _, name := range found {
			if info, err := fs.Stat(fsys, name); err != nil || !info.Mode().IsRegular() {
				continue
			}
			text, err := textfile.ReadBytes(filepath.Join(dir, name))
			if err != nil || setsOptions.Match(text) {
				names = append(names, name)
			}
		}
	}
	return names
}

// requireInEffect reports a property that nothing else sets. A security setting stops the start.
func (l *loader) requireInEffect(name string, src Source) {
	if _, given := l.c.props[name]; !given && isRestriction(name) {
		l.refuseStart(src, name, "this security setting is not in effect: "+envFileAdvice)
		return
	}
	l.warnIfLost(name, src)
}

// warnIfLost names a property that matters, and that nothing else sets.
func (l *loader) warnIfLost(name string, src Source) {
	_, given := l.c.props[name]
	matters := isRestriction(name) || l.wouldUse(name)
	isSame := func(w Warning) bool { return w.Key == name && w.Source == src }
	if !given && matters && !slices.ContainsFunc(l.c.warnings, isSame) {
		l.warnAs(Serious, src, name, notInEffect)
	}
}

// wouldUse reports whether a property would have an effect if it were set.
func (l *loader) wouldUse(name string) bool {
	if key, ok := strings.CutPrefix(name, "zookeeper."); ok && isNumberedKey(key) {
		return true
	}
	for i := range supported {
		if d := &supported[i]; name == d.property() || name == d.alias {
			_, overridden := l.setting(d)
			return !overridden
		}
	}
	return false
}
