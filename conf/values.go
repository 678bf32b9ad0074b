package conf

import (
	"slices"
	"strconv"
	"strings"
)

// Value is an entry of the effective configuration.
type Value struct {
	Key    string
	Value  string // in the unit of the key, without secrets
	Source Source
}

// Values returns the effective configuration: first all keys that have an effect, then the
// ensemble, then all other configured keys and properties.
func (c *Config) Values() []Value {
	var out []Value
	add := func(key, value string, src Source) {
		out = append(out, Value{key, redactValue(key, value), src})
	}
	done := map[string]bool{}
	for i := range supported {
		d := &supported[i]
		done[d.name], done[d.property()], done[d.alias] = true, true, true
		add(d.name, d.value(c).String(), c.settings[d.name].Source)
	}
	for _, key := range sortedKeys(c.settings) {
		if !done[key] {
			done["zookeeper."+key] = true
			add(key, c.settings[key].Value, c.settings[key].Source)
		}
	}
	for _, name := range sortedKeys(c.props) {
		if !done[name] && (hasZebuPrefix(name) || strings.HasPrefix(name, "zookeeper.")) {
			add(name, c.props[name].Value, c.props[name].Source)
		}
	}
	return out
}

// decimalProperties are the properties that ZooKeeper reads with Integer.parseInt, as it does all
// numbers that only zoo.cfg can set.
var decimalProperties = []string{"cnxTimeout", "admin.rateLimiterIntervalInMS"}

// ExtendedValues returns the effective values of the settings whose text ZooKeeper 3.9 cannot
// parse: hexadecimal numbers, numbers with a unit, and values with invisible characters.
func (c *Config) ExtendedValues() (out []Value) {
	isDecimal := func(text string) bool {
		_, err := strconv.ParseInt(text, 10, 64)
		return err == nil
	}
	for i := range supported {
		d := &supported[i]
		set, isSet := c.settings[d.name]
		isStrict := d.scope == inFile || slices.Contains(decimalProperties, d.name)
		v := d.value(c)
		if !isSet || !isStrict || isFreeText(v) {
			continue
		}
		_, isInterval := v.(intervalValue)
		isNumber := isInterval || isDecimal(v.String())
		_, invisible := visibleText(set.Value)
		if invisible != "" || (isNumber && !isDecimal(set.Value)) {
			out = append(out, Value{d.name, v.String(), set.Source})
		}
	}
	return out
}

func redactValue(key, text string) string {
	if text != "" && isSecret(key) {
		return hidden
	}
	return text
}

// Properties returns the active Java system properties by their full names, without secrets.
func (c *Config) Properties() map[string]string {
	m := make(map[string]string, len(c.props))
	for name, set := range c.props {
		m[name] = redactValue(name, set.Value)
	}
	return m
}

// redact returns the settings of a properties file, with secrets replaced. It leaves out comments,
// which often contain earlier passwords.
func redact(text string, props []property) string {
	var b strings.Builder
	for _, p := range props {
		if isSecret(p.key) {
			b.WriteString(p.key + "=" + hidden + "\n")
		} else {
			b.WriteString(text[p.from:p.to] + "\n")
		}
	}
	return b.String()
}
