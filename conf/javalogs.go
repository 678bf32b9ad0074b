package conf

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"zebu/internal/text/textfile"
)

// zebu logs to standard error. ZooKeeper's logger can also write to files and to other machines,
// and each setting that asks for that gets a warning.

// notWritten begins such a warning. Package configcheck recognises it.
const notWritten = "is not written"

// loggerVariable has a level and the names of appenders, such as "INFO,ROLLINGFILE".
const loggerVariable = "ZOO_LOG4J_PROP"

var (
	// loggerProperties have values like that of loggerVariable.
	loggerProperties = []string{"zookeeper.root.logger", "zookeeper.audit.logger", "audit.logger"}
	// loggerFileProperties name the logger's configuration.
	loggerFileProperties = []string{
		"logback.configurationFile", "log4j.configuration", "log4j.configurationFile",
		"log4j2.configurationFile",
	}
	// loggerFiles are the configurations that loggers find on the class path.
	loggerFiles = []string{
		"logback.xml", "log4j.properties", "log4j.xml", "log4j2.properties", "log4j2.xml",
		"log4j2.yaml",
	}
	loggerAssignment = regexp.MustCompile(
		`(?m)^[^#\n]*?(?:` + loggerVariable + `=|-Dzookeeper\.root\.logger=)["']?(\w+(?:, ?\w+)*)`)
)

// warnOfLogs warns about the logs that ZooKeeper would write with these settings.
func (l *loader) warnOfLogs(o Options) {
	for _, name := range loggerProperties {
		set := l.c.props[name]
		l.warnOfLogger(set.Source, name, set.Value)
	}
	isNamed := false
	for _, name := range loggerFileProperties {
		if set := l.c.props[name]; set.Value != "" {
			isNamed = true
			path := strings.TrimPrefix(strings.TrimPrefix(set.Value, "file:"), "//")
			if has, err := l.hasOtherAppenders(path); has || err != nil {
				l.warnNotWritten(set.Source, name)
			}
		}
	}
	if o.Env == nil {
		return
	}
	l.warnOfLoggerVariables(o)
	if isNamed {
		return
	}
	dirs := filepath.SplitList(cmp.Or(l.classPath, o.Env("CLASSPATH")))
	if o.File != "" {
		dirs = append(dirs, filepath.Dir(o.File)) // the scripts put it on the class path
	}
	for _, name := range loggerFiles {
		l.warnOfLoggerFile(dirs, name)
	}
}

// warnOfLoggerVariables looks at the environment, and then at the shell files next to zoo.cfg.
func (l *loader) warnOfLoggerVariables(o Options) {
	if o.Env(kafkaLoggerVariable) != "" && l.c.props["log4j.configuration"].Value == "" {
		l.warnNotWritten(Source{Kind: FromEnv, Name: kafkaLoggerVariable}, kafkaLoggerVariable)
	}
	if l.c.props[loggerProperties[0]].Value != "" {
		return
	}
	if value := o.Env(loggerVariable); value != "" {
		l.warnOfLogger(Source{Kind: FromEnv, Name: loggerVariable}, loggerVariable, value)
		return
	}
	for _, f := range l.shellFiles {
		for _, at := range loggerAssignment.FindAllStringSubmatchIndex(f.text, -1) {
			line := 1 + strings.Count(f.text[:at[0]], "\n")
			src := Source{Kind: FromFile, File: f.path, Line: line}
			l.warnOfLogger(src, loggerVariable, f.text[at[2]:at[3]])
		}
	}
}

// kafkaLoggerVariable has the options with which Kafka's scripts name the logger's configuration.
const kafkaLoggerVariable = "KAFKA_LOG4J_OPTS"

// warnOfLogger checks a value like that of loggerVariable.
func (l *loader) warnOfLogger(src Source, key, value string) {
	words := strings.Fields(strings.ToUpper(strings.ReplaceAll(value, ",", " ")))
	isOther := func(name string) bool { return name != "CONSOLE" && name != "STDOUT" }
	switch {
	case len(words) == 0:
	case slices.ContainsFunc(words[1:], isOther):
		l.warnNotWritten(src, key)
	case words[0] != "INFO":
		l.warnAs(NoEffect, src, key, "has no effect: zebu takes its level from --log-level")
	}
}

// warnOfLoggerFile checks the first file of a name in the directories of a class path.
func (l *loader) warnOfLoggerFile(dirs []string, name string) {
	for _, dir := range dirs {
		path := filepath.Join(dir, name)
		if _, err := os.Stat(path); err != nil {
			continue
		}
		if has, err := l.hasOtherAppenders(path); has || err != nil {
			l.warnNotWritten(Source{Kind: FromFile, File: path, Line: 1}, name)
		}
		return
	}
}

func (l *loader) warnNotWritten(src Source, key string) {
	message := notWritten + ": zebu logs to standard error, and not to the files that " +
		"ZooKeeper's logger is configured for"
	if l.c.Audit && l.c.AuditFile.Path == "" {
		message += "; for the audit log, set zebu.audit.file"
	}
	l.warn(src, key, message)
}

// hasOtherAppenders reports whether a logger's configuration uses more than the console.
func (l *loader) hasOtherAppenders(path string) (bool, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return false, fs.ErrInvalid // opening a pipe would block
	}
	data, err := textfile.ReadFile(path)
	if err != nil {
		return false, err
	}
	text := loggerComment.ReplaceAllString(string(data), "")
	switch {
	case strings.Contains(text, "log4j.appender."):
		properties, err := ReadProperties(path)
		return l.log4jHasOtherAppenders(properties), err
	case xmlAppender.MatchString(text):
		return xmlHasOtherAppenders(text), nil
	}
	return log4j2Appender.MatchString(text), nil
}

var (
	loggerComment = regexp.MustCompile(`(?s:<!--.*?-->)|(?m:^[ \t]*#.*)`)
	// log4j2Appender matches the usual types of appenders other than the console, in all formats.
	// The configuration of logback can also include another one.
	log4j2Appender = regexp.MustCompile(
		`\b(?:(?:Rolling|RandomAccess)+File|File|Syslog|Socket|include)\b`)
	log4jLogger  = regexp.MustCompile(`^log4j\.(?:root(?:Logger|Category)$|logger\.|category\.)`)
	xmlAppender  = regexp.MustCompile(`<appender\s[^>]*>`)
	xmlName      = regexp.MustCompile(`\bname\s*=\s*["']([^"']*)`)
	xmlReference = regexp.MustCompile(`<appender-ref\s+ref\s*=\s*["']([^"']*)`)
	// harmlessAppender matches the classes that write to the console, to other appenders,
	// or nowhere.
	harmlessAppender = regexp.MustCompile(`(?:Console|Null|NOP|Async)Appender`)
)

// log4jHasOtherAppenders is hasOtherAppenders for the properties of log4j 1.
func (l *loader) log4jHasOtherAppenders(file map[string]string) bool {
	property := func(name string) string { return cmp.Or(l.c.props[name].Value, file[name]) }
	for key, value := range file {
		if !log4jLogger.MatchString(key) {
			continue
		}
		_, appenders, _ := strings.Cut(os.Expand(value, property), ",")
		for name := range strings.SplitSeq(appenders, ",") {
			class := file["log4j.appender."+strings.TrimSpace(name)]
			if class != "" && !harmlessAppender.MatchString(class) {
				return true
			}
		}
	}
	return false
}

// xmlHasOtherAppenders is hasOtherAppenders for the XML of logback and log4j 1. A reference with a
// variable can mean any appender.
func xmlHasOtherAppenders(text string) bool {
	references := xmlReference.FindAllStringSubmatch(text, -1)
	for _, tag := range xmlAppender.FindAllString(text, -1) {
		name := xmlName.FindStringSubmatch(tag)
		if name == nil || harmlessAppender.MatchString(tag) {
			continue
		}
		if slices.ContainsFunc(references, func(ref []string) bool {
			return ref[1] == name[1] || strings.Contains(ref[1], "${")
		}) {
			return true
		}
	}
	return strings.Contains(text, "<include ")
}
