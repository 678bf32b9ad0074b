package conf

import (
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"

	"zebu/internal/text/textfile"
)

// Options are the sources of a configuration.
type Options struct {
	// File is the path of a zoo.cfg. If it is empty and there are no Args, the embedded default is
	// used.
	File string
	// Args are the arguments of ZooKeeperServerMain: port and dataDir, and optionally tickTime and
	// maxClientCnxns.
	Args []string
	// Define contains Java system properties in the form "name=value". If a name occurs more than
	// once, the last value counts.
	Define []string
	// Env returns the value of an environment variable. SERVER_JVMFLAGS and JVMFLAGS are used, and
	// under zebu's scripts also the variables that Java reads. If Env is nil, java.env,
	// zookeeper-env.sh and zoo.cfg.options next to File are not read either.
	Env func(name string) string
}

//go:embed default.cfg
var defaultText []byte

// DefaultName is the file name in the sources of values from the embedded default.
const DefaultName = "built-in"

// DefaultText returns the embedded zoo.cfg, which can serve as a template.
func DefaultText() string { return string(defaultText) }

// IsBuiltIn reports whether the configuration is the embedded one.
func (c *Config) IsBuiltIn() bool { return c.SourceOf("dataDir").File == DefaultName }

// Default returns the embedded default configuration: a server on the loopback address that needs
// no file.
func Default() *Config {
	c, err := Load(Options{})
	if err != nil {
		panic("conf: embedded default: " + err.Error()) // a test checks the embedded text
	}
	return c
}

// Load reads and checks a configuration. If it is not valid, the error is an [Errors] that contains
// all problems. Load reads only the configuration files and dataDir/myid.
//
// As in ZooKeeper, a key in zoo.cfg overrides the same property from -D or the environment.
func Load(o Options) (*Config, error) {
	c, errs := Inspect(o)
	if len(errs) > 0 {
		return nil, errs
	}
	return c, nil
}

// Inspect is like [Load], but it returns a configuration even if there are errors. That
// configuration contains all settings that could be read. A server must not run with it.
func Inspect(o Options) (*Config, Errors) {
	l := &loader{c: javaDefaults(), bad: map[string]bool{}}
	l.c.File = o.File
	l.readProperties(o)
	switch {
	case len(o.Args) > 0:
		l.readArgs(o.Args)
	case o.File == "":
		l.c.Admin.Anonymous = AnonymousAuto // not in the text, which people copy into their files
		l.readText(DefaultName, defaultText)
	default:
		text, err := textfile.ReadBytes(o.File)
		if err != nil {
			return l.c, append(l.errs, &Error{Problem: "read configuration: " + err.Error()})
		}
		l.readText(o.File, text)
	}
	l.readEnvFiles(o)
	if o.Env != nil {
		l.warnOfOtherVariables(o.Env)
	}
	l.apply()
	l.applyNumberedKeys()
	l.readDiscovery()
	l.warnIgnored()
	l.warnOfLogs(o)
	l.setDerivedValues()
	l.readEnsemble()
	l.check()
	l.checkJavaTLS()
	sortWarnings(l.c.warnings)
	return l.c, l.errs
}

// loader collects the settings in c and the errors in errs.
type loader struct {
	c    *Config
	errs Errors
	file []fileEntry // lines of zoo.cfg; for repeated keys only the last one
	// bad contains the keys with errors. Checks that need these keys are skipped.
	bad map[string]bool

	standsIn   bool      // see [javaopt.StandsIn]
	classPath  string    // that in Java's options
	shellFiles []envFile // all that have been read
}

// fileEntry is a line of zoo.cfg.
type fileEntry struct {
	key string
	set Setting
	raw string // the unchanged line of the file
}

func (l *loader) fail(src Source, key, val, problem string) {
	if isSecret(key) && val != "" {
		val = hidden
	}
	l.errs = append(l.errs, &Error{Source: src, Key: key, Value: val, Problem: problem})
	l.bad[key] = true
}

func (l *loader) warn(src Source, key, message string) { l.warnAs(Minor, src, key, message) }

func (l *loader) warnAs(s Severity, src Source, key, message string) {
	w := Warning{Source: src, Key: key, Message: message, Severity: s}
	l.c.warnings = append(l.c.warnings, w)
}

// readArgs reads the arguments of ZooKeeperServerMain.
func (l *loader) readArgs(args []string) {
	if len(args) < 2 || len(args) > 4 {
		l.fail(Source{Kind: FromArgs}, "", strings.Join(args, " "),
			"expected a port and a data directory, and optionally tickTime and maxClientCnxns")
	}
	keys := []string{"clientPort", "dataDir", "tickTime", "maxClientCnxns"}
	for i, arg := range args[:min(len(args), len(keys))] {
		l.c.settings[keys[i]] = Setting{arg, Source{Kind: FromArgs, Line: i + 1}}
	}
}

// readText reads the text of zoo.cfg.
func (l *loader) readText(name string, data []byte) {
	if text, _, err := propertiesText(data); err == nil {
		props, _ := parseProperties(text)
		l.c.Text = redact(string(text), props)
	}
	at := map[string]int{}
	for _, e := range l.entries(name, data) {
		if i, seen := at[e.key]; seen {
			l.warn(e.set.Source, e.key,
				"overrides the same key at "+l.file[i].set.Source.String()+": the last one is used")
			l.file[i] = e
			continue
		}
		at[e.key] = len(l.file)
		l.file = append(l.file, e)
	}
	for _, e := range l.file {
		l.storeEntry(e)
	}
}

// entries returns the keys and values of a file in the format of zoo.cfg.
func (l *loader) entries(path string, data []byte) []fileEntry {
	text, marked, err := propertiesText(data)
	if err != nil {
		l.fail(Source{Kind: FromFile, File: path, Line: 1}, "", "", err.Error())
		return nil
	}
	props, errs := parseProperties(text)
	for _, f := range errs {
		l.fail(Source{Kind: FromFile, File: path, Line: f.line}, "", "", f.err.Error())
	}
	entries := make([]fileEntry, 0, len(props))
	for _, p := range props {
		key := javaTrim(p.key)
		if key == "" {
			continue // an editor or a crash can leave such a line at the end
		}
		src := Source{Kind: FromFile, File: path, Line: p.line}
		e := fileEntry{key, Setting{javaTrim(p.value), src}, string(text[p.from:p.to])}
		seen, name := visibleText(key)
		if marked && p.from == 0 {
			name = invisibleRuneName(byteOrderMark)
		}
		if name != "" && (isMembershipKey(seen) || find(seen) != nil) {
			e.key = seen
			l.warn(e.set.Source, seen, name+" is next to the key; ZooKeeper treats it as part of "+
				"the key and does not read the value")
		}
		entries = append(entries, e)
	}
	return entries
}

// storeEntry stores an entry of zoo.cfg as a setting or as a property.
func (l *loader) storeEntry(e fileEntry) {
	if isMembershipKey(e.key) {
		return // see readEnsemble
	}
	l.warnLiteral(e)
	if full, ok := strings.CutPrefix(e.key, "zookeeper."); ok {
		if d := find(full); d != nil && d.inZooCfg() {
			l.warn(e.set.Source, e.key, "has no effect in zoo.cfg: write "+full)
			return
		}
	}
	d := find(e.key)
	if d != nil && (d.scope == inFile || d.scope == inBoth) {
		l.c.settings[e.key] = e.set
		return
	}
	name := "zookeeper." + e.key
	if (d != nil && d.scope == zebuKey) || hasZebuPrefix(e.key) {
		name = e.key
	}
	if old, ok := l.c.props[name]; ok && old.Value != e.set.Value {
		l.warn(e.set.Source, e.key,
			"overrides -D"+name+" from "+old.Source.String()+", as it does in ZooKeeper")
	}
	l.c.props[name] = e.set
}

// apply sets the fields of all configured keys.
func (l *loader) apply() {
	for i := range supported {
		d := &supported[i]
		set, ok := l.setting(d)
		if !ok {
			continue
		}
		l.c.settings[d.name] = set
		v := d.value(l.c)
		err := v.set(l.cleanValue(d.name, v, set))
		switch {
		case err == nil:
		case errors.As(err, new(surprise)):
			l.warn(set.Source, d.name, withCause(err.Error(), set.Value))
		case d.isLenient:
			delete(l.c.settings, d.name)
			l.warn(set.Source, d.name, fmt.Sprintf("%q is ignored, so the default of %s applies: %s",
				clip(set.Value), v, withCause(err.Error(), set.Value)))
		default:
			l.fail(set.Source, d.name, set.Value, withCause(err.Error(), set.Value))
		}
	}
}

// cleanValue returns the text of a setting. If the value is not free text, it removes
// characters that are invisible in an editor, with a warning.
func (l *loader) cleanValue(key string, v value, set Setting) string {
	_, acceptsAll := v.(yesNoValue) // cleaning could turn its safe meaning into the other one
	if set.Source.Kind != FromFile || isFreeText(v) || acceptsAll {
		return set.Value
	}
	text, name := visibleText(set.Value)
	if name != "" {
		l.warn(set.Source, key, name+" is in the value; ZooKeeper treats it as part of the value")
	}
	return text
}

// isFreeText reports whether v accepts any text. Mistakes in such a value do not cause errors.
func isFreeText(v value) bool {
	switch v.(type) {
	case textValue, pathValue:
		return true
	}
	return false
}

// warnLiteral warns about free text that probably contains a mistake.
func (l *loader) warnLiteral(e fileEntry) {
	isPath, free := false, isNumberedKey(e.key)
	if d := find(e.key); d != nil && d.value != nil {
		v := d.value(l.c)
		_, isPath = v.(pathValue)
		free = isFreeText(v)
	}
	if !free {
		return
	}
	if note := literalWarning(e.set.Value, e.raw, isPath); note != "" {
		l.warnAs(Serious, e.set.Source, e.key, note)
	}
}

// setting returns the configured value of a key.
func (l *loader) setting(d *keyDef) (Setting, bool) {
	if set, ok := l.c.settings[d.name]; ok {
		return set, true
	}
	if set, ok := l.c.props[d.property()]; ok && d.scope != inFile {
		return set, true
	}
	set, ok := l.c.props[d.alias]
	return set, ok && d.alias != ""
}

// knownProviders maps the class names of ZooKeeper's authentication providers to their schemes, for
// authProvider.*.
var knownProviders = map[string]string{
	"org.apache.zookeeper.server.auth.SASLAuthenticationProvider":     "sasl",
	"org.apache.zookeeper.server.auth.X509AuthenticationProvider":     "x509",
	"org.apache.zookeeper.server.auth.DigestAuthenticationProvider":   "digest",
	"org.apache.zookeeper.server.auth.IPAuthenticationProvider":       "ip",
	"org.apache.zookeeper.server.auth.EnsembleAuthenticationProvider": "ensemble",
	"org.apache.zookeeper.server.auth.KeyAuthenticationProvider":      "key",
}

// applyNumberedKeys reads the properties with variable names: authProvider.<n> and superUser[.<n>].
func (l *loader) applyNumberedKeys() {
	a := &l.c.Auth
	for _, name := range sortedKeys(l.c.props) {
		set := l.c.props[name]
		key := strings.TrimPrefix(name, "zookeeper.")
		switch {
		case name == key:
		case strings.HasPrefix(key, "authProvider."):
			l.c.settings[key] = set
			scheme, ok := knownProviders[set.Value]
			switch {
			case !ok:
				l.warnAs(Serious, set.Source, key, "not supported: "+set.Value+" is not a "+
					"provider of ZooKeeper, and zebu cannot load Java classes")
			case scheme == "key":
				l.warn(set.Source, key, "not supported: it is an example provider of ZooKeeper")
			default:
				if !slices.Contains(a.Schemes, scheme) {
					a.Schemes = append(a.Schemes, scheme)
				}
			}
		case key == "superUser" || strings.HasPrefix(key, "superUser."):
			l.c.settings[key] = set
			a.SuperUsers = append(a.SuperUsers, set.Value)
		}
	}
}
