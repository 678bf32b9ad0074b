package conf

import (
	"slices"
	"strings"

	"zebu/conf/javaopt"
	"zebu/internal/text/textfile"
)

// define is a Java system property.
type define struct{ name, value string }

// parseDefine splits "name=value". Without "=" the value is empty, as with java -Dname.
func parseDefine(s string) define {
	name, value, _ := strings.Cut(s, "=")
	return define{name, value}
}

// definesIn returns the properties in the value of a variable, and in the files that it names.
func definesIn(variable, text string) (found []define, err error) {
	options, err := javaopt.FromVariable(variable, text)
	for _, o := range options {
		if name, value, ok := o.Property(); ok {
			found = append(found, define{name, value})
		}
	}
	return found, err
}

// readProperties reads the system properties in the order in which Java processes them. The last
// value of a name counts.
func (l *loader) readProperties(o Options) {
	var options []javaopt.Option
	if o.Env != nil {
		if o.File != "" {
			l.readOptionsFile(o.File + optionsSuffix)
		}
		options = l.readJavaOptions(o.Env)
	}
	isAfterFlags := func(o javaopt.Option) bool {
		return o.Variable == javaopt.CommandVariable || o.Variable == javaopt.OverrideVariable
	}
	flagsAt := slices.IndexFunc(options, isAfterFlags)
	if flagsAt < 0 {
		flagsAt = len(options)
	}
	l.setProperties(options[:flagsAt])
	for _, s := range o.Define {
		d := parseDefine(s)
		if d.name == "" {
			l.fail(Source{Kind: FromFlag}, "-D", s, "expected -Dname=value")
			continue
		}
		l.c.props[d.name] = Setting{d.value, Source{Kind: FromFlag}}
	}
	l.setProperties(options[flagsAt:])
}

// readJavaOptions returns the options in the environment. Where Java would not start, a server in
// its place does not either, because the options that it cannot read may restrict access.
func (l *loader) readJavaOptions(env func(string) string) []javaopt.Option {
	options, err := javaopt.FromEnv(env, flagVariables...)
	standsIn := javaopt.StandsIn(env)
	l.standsIn = standsIn
	switch {
	case err != nil && standsIn:
		l.refuseStart(Source{}, "", "cannot read Java's options, which may have security "+
			"settings: "+err.Error())
	case err != nil:
		l.warnOfUnreadOptions(Source{Kind: FromEnv, Name: "environment"}, err)
	}
	for _, o := range options {
		if path, ok := strings.CutPrefix(o.Text, javaopt.ClassPathOption); ok {
			l.classPath = path
		}
		if standsIn {
			l.warnOfJavaFeature(o)
		}
	}
	return options
}

func (l *loader) warnOfUnreadOptions(src Source, err error) {
	l.warnAs(Serious, src, "Java's options", "some have no effect: "+err.Error())
}

func (l *loader) setProperties(options []javaopt.Option) {
	for _, o := range options {
		if name, value, ok := o.Property(); ok {
			l.c.props[name] = Setting{value, sourceOfOption(o)}
		}
	}
}

func sourceOfOption(o javaopt.Option) Source {
	switch {
	case o.File != "":
		text, _ := textfile.ReadFile(o.File) // it has just been read
		name, _, _ := o.Property()
		src, _ := sourceIn([]envFile{{o.File, string(text)}}, name)
		return src
	case o.Variable == javaopt.CommandVariable:
		return Source{Kind: FromFlag}
	}
	return Source{Kind: FromEnv, Name: o.Variable}
}

const (
	noJMX      = "has no effect: zebu has no JMX and no Java agents; see docs/reference/metrics.md"
	noSecurity = "has no effect: zebu has none of Java's own security settings"
)

// javaFeatures are the options for Java itself that others may rely on, by their beginnings.
var javaFeatures = []struct {
	prefix   string
	severity Severity
	note     string
}{
	{"-javaagent:", NoEffect, noJMX},
	{"-Dcom.sun.management.jmxremote.port=", NoEffect, noJMX},
	{"-Djava.security.properties=", Serious, noSecurity},
	{"-Djava.security.policy=", Serious, noSecurity},
	{"-Djava.net.preferIPv4Stack=true", Serious,
		"has no effect: a port without an address is open for IPv6 too"},
}

func (l *loader) warnOfJavaFeature(o javaopt.Option) {
	for _, f := range javaFeatures {
		if strings.HasPrefix(o.Text, f.prefix) {
			name, _, _ := strings.Cut(strings.TrimPrefix(o.Text, "-D"), "=")
			l.warnAs(f.severity, sourceOfOption(o), name, f.note)
		}
	}
}

// warnOfOtherVariables names the settings in variables that the server does not read. They may be
// meant for other programs, so none of them stops the start.
func (l *loader) warnOfOtherVariables(env func(string) string) {
	for _, variable := range javaopt.Foreign {
		isOfJava := slices.Contains(slices.Concat(javaopt.Before, javaopt.After), variable)
		if isOfJava && javaopt.StandsIn(env) {
			continue
		}
		src := Source{Kind: FromEnv, Name: variable}
		defines, err := definesIn(variable, env(variable))
		if err != nil {
			l.warnOfUnreadOptions(src, err)
		}
		for _, d := range defines {
			used, given := l.c.props[d.name]
			matters := isRestriction(d.name) || l.wouldUse(d.name) ||
				(given && used.Source.Kind != FromFile && find(shortName(d.name)) != nil)
			if matters && (!given || used.Value != d.value) {
				l.warnAs(Serious, src, d.name, "has no effect: the server does not read this "+
					"variable; if it is meant for zebu, pass it with -D or in SERVER_JVMFLAGS")
			}
		}
	}
}

func shortName(property string) string { return strings.TrimPrefix(property, "zookeeper.") }
