package container

import (
	"slices"
	"strings"

	"zebu/conf"
)

// setting is a line of zoo.cfg.
type setting struct {
	key, value string
	variable   string // the variable that asks for it; empty for a default
	line       string
}

// settings are the lines of zoo.cfg that the variables ask for.
type settings struct {
	*variables
	list []setting
}

func (s *settings) index(key string) int {
	return slices.IndexFunc(s.list, func(other setting) bool { return other.key == key })
}

func (s *settings) has(key string) bool { return s.index(key) >= 0 }

// value returns the value of a key, or "".
func (s *settings) value(key string) string {
	if i := s.index(key); i >= 0 {
		return s.list[i].value
	}
	return ""
}

// override sets a key, whatever value it has. line is in the format of zoo.cfg.
func (s *settings) override(variable, line string) {
	if strings.ContainsAny(line, "\r\n") {
		s.failf("%s: the value has a line break", variable)
		return
	}
	key, value, _ := strings.Cut(line, "=")
	if strings.HasSuffix(key, "Store.password") {
		line = conf.EscapeNonASCII(line) // variables are UTF-8, and zoo.cfg is ISO-8859-1
	}
	next := setting{key, value, variable, line}
	if i := s.index(key); i >= 0 {
		s.list[i] = next
		return
	}
	s.list = append(s.list, next)
}

// set sets a key for a variable, unless the value is empty. Two variables must not contradict each
// other, because each image would obey another one.
func (s *settings) set(variable, key, value string) {
	if value == "" {
		return
	}
	if i := s.index(key); i >= 0 && s.list[i].variable != "" && s.list[i].value != value {
		s.failf("%s and %s set different values for %s: remove one of them",
			s.list[i].variable, variable, key)
	}
	s.override(variable, key+"="+value)
}

// setDefault sets a key unless it has a value.
func (s *settings) setDefault(key, value string) {
	if !s.has(key) {
		s.set("", key, value)
	}
}

// translate sets keys from variables. table has pairs of the form SUFFIX=key, and the name of a
// variable is prefix+SUFFIX.
func (s *settings) translate(prefix, keyPrefix, table string) {
	for pair := range strings.FieldsSeq(table) {
		suffix, key, _ := strings.Cut(pair, "=")
		s.set(prefix+suffix, keyPrefix+key, s.get(prefix+suffix))
	}
}

// servers returns the number of server lines.
func (s *settings) servers() (n int) {
	for _, set := range s.list {
		if strings.HasPrefix(set.key, "server.") {
			n++
		}
	}
	return n
}

// text returns the zoo.cfg.
func (s *settings) text() string {
	var b strings.Builder
	for _, set := range s.list {
		b.WriteString(set.line + "\n")
	}
	return b.String()
}
