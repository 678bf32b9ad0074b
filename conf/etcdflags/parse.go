// Package etcdflags reads the flags, environment variables and configuration file of etcd 3.6.
// One table (table.go) has the meaning of each flag, or the reason why it has no effect.
package etcdflags

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"zebu/conf"
)

// entry is a flag of either part of the table.
type entry struct {
	flagSpec
	reason string // why the flag has no effect; empty if it has one
}

// entries has all flags by all their names.
var entries = func() map[string]entry {
	all := map[string]entry{}
	for _, d := range supported {
		all[d.name] = entry{flagSpec: d}
	}
	for _, group := range ignored {
		for word := range strings.FieldsSeq(group.flags) {
			e := entry{reason: group.reason}
			e.name, e.defaultValue, _ = strings.Cut(word, "=")
			if e.defaultValue == "true" || e.defaultValue == "false" {
				e.kind = boolean
			} else if group.flags == obsoleteFlags {
				e.kind = obsolete
			}
			all[e.name] = e
		}
	}
	for _, name := range experimentalAliases {
		all["experimental-"+name] = all[name]
	}
	return all
}()

// values has the flags that are set. Each value is valid for the kind of its flag.
type values struct {
	given    map[string]conf.Setting
	warnings []conf.Warning
	errs     []error
}

// read collects the values. As in etcd, a configuration file replaces flags and variables.
func read(args, environ []string) (*values, error) {
	v := &values{given: map[string]conf.Setting{}}
	if err := v.readArgs(args); err != nil {
		return nil, err
	}
	v.readEnviron(environ)
	if file := v.text("config-file"); file != "" && !v.isTrue("version") {
		replaced := v.given
		delete(replaced, "config-file")
		v = &values{given: map[string]conf.Setting{}}
		for _, name := range sortedNames(replaced) {
			v.warn(replaced[name].Source, name, "has no effect with --config-file, as in etcd")
		}
		if err := v.readFile(file); err != nil {
			return nil, fmt.Errorf("--config-file %s: %w", file, err)
		}
	}
	return v, errors.Join(v.errs...)
}

// namedSource returns a source that messages print as name.
func namedSource(name string) conf.Source { return conf.Source{Kind: conf.FromEnv, Name: name} }

func (v *values) readArgs(args []string) error {
	flags := flag.NewFlagSet("etcd", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	for name, e := range entries {
		define := flags.Func
		if e.kind == boolean || e.kind == obsolete {
			define = flags.BoolFunc
		}
		define(name, "", func(value string) error {
			v.set(e, value, namedSource("--"+name))
			return nil
		})
	}
	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() > 0 {
		return fmt.Errorf("%q is not a valid flag", flags.Arg(0))
	}
	return nil
}

func (v *values) readEnviron(environ []string) {
	for _, line := range environ {
		variable, value, _ := strings.Cut(line, "=")
		suffix, ok := strings.CutPrefix(variable, "ETCD_")
		// Images and scripts use ETCD_VERSION for a version number.
		if !ok || value == "" || suffix == "VERSION" {
			continue
		}
		e, known := entries[strings.ReplaceAll(strings.ToLower(suffix), "_", "-")]
		if other, given := v.given[e.name]; given {
			v.warn(namedSource(variable), e.name,
				"has no effect, because "+other.Source.String()+" is set")
		} else if known {
			v.set(e, value, namedSource(variable))
		} else {
			v.warn(namedSource(variable), variable, "is not a variable of etcd 3.6")
		}
	}
}

// set checks and stores a value. An empty text selects the default.
func (v *values) set(e entry, value string, source conf.Source) {
	v.given[e.name] = conf.Setting{Value: value, Source: source}
	switch e.kind {
	case text, retention:
		allowsNoHost := e.name == "host-whitelist" && source.Kind != conf.FromFile // as in etcd
		if value == "" && !allowsNoHost {
			delete(v.given, e.name)
			return
		}
	case boolean:
		b, err := strconv.ParseBool(value)
		if err != nil {
			v.reject(e.name, "expected true or false")
		}
		value = strconv.FormatBool(b)
		v.given[e.name] = conf.Setting{Value: value, Source: source}
	case number, signed:
		v.setNumber(e, value)
	case duration:
		if _, err := time.ParseDuration(value); err != nil {
			v.reject(e.name, "expected a duration such as 5s or 10m")
		}
	}
	if e.reason != "" && value != e.defaultValue {
		v.warn(source, e.name, "has no effect: "+e.reason)
	}
}

// setNumber stores a number in decimal. Like etcd, it accepts Go's prefixes and underscores.
func (v *values) setNumber(e entry, value string) {
	n, ok := new(big.Int).SetString(value, 0)
	if !ok {
		n, ok = new(big.Int).SetString(value, 10) // such as 08
	}
	switch {
	case value == "" && e.kind == signed:
		v.setValue(e.name, "")
	case e.kind == signed && (!ok || !n.IsInt64()):
		v.reject(e.name, "expected a number without a unit")
	case e.kind == number && (!ok || !n.IsUint64()):
		v.reject(e.name, "expected a number without a unit, 0 or more")
	default:
		v.setValue(e.name, n.String())
	}
}

// warnAs adds a warning about the value of a flag.
func (v *values) warnAs(severity conf.Severity, name, message string) {
	w := conf.Warning{Source: v.given[name].Source, Key: name, Message: message, Severity: severity}
	v.warnings = append(v.warnings, w)
}

func (v *values) warn(source conf.Source, name, message string) {
	w := conf.Warning{Source: source, Key: name, Message: message, Severity: conf.NoEffect}
	v.warnings = append(v.warnings, w)
}

func (v *values) reject(name, problem string) {
	where := "--" + name
	if set, ok := v.given[name]; ok {
		where = set.Source.String()
		if set.Source.Kind == conf.FromFile {
			where += ": " + name
		}
	}
	v.errs = append(v.errs, fmt.Errorf("%s=%s: %s", where, v.text(name), problem))
}

func (v *values) has(name string) bool {
	_, ok := v.given[name]
	return ok
}

func (v *values) text(name string) string {
	if set, ok := v.given[name]; ok {
		return set.Value
	}
	return entries[name].defaultValue
}

func (v *values) isTrue(name string) bool { return v.text(name) == "true" }

func (v *values) number(name string) uint64 {
	n, _ := strconv.ParseUint(v.text(name), 10, 64)
	return n
}

// duration returns 0 for a negative time. Both select a default in etcd.
func (v *values) duration(name string) time.Duration {
	d, _ := time.ParseDuration(v.text(name))
	return max(0, d)
}

func (v *values) list(name string) (list []string) {
	for item := range strings.SplitSeq(v.text(name), ",") {
		item = strings.TrimSpace(item)
		if item != "" {
			list = append(list, item)
		}
	}
	return list
}

func sortedNames(settings map[string]conf.Setting) []string {
	return slices.Sorted(maps.Keys(settings))
}

// Help lists the flags that have an effect.
func Help() string {
	var b strings.Builder
	for _, d := range supported {
		flag := strings.TrimSuffix(d.name+"="+d.defaultValue, "=")
		fmt.Fprintf(&b, "  --%s\n        %s\n", flag, d.help)
	}
	return b.String()
}
