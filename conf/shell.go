package conf

import (
	"regexp"
	"strings"
)

// shellText reads a shell script that only assigns variables, without running it.
type shellText struct {
	rest string
	vars map[string]string // the assignments so far
	// inherited returns a variable that the script has not assigned, and whether its value is
	// known.
	inherited func(name string) (string, bool)
}

var (
	// shellFiller matches what may stand between two assignments.
	shellFiller = regexp.MustCompile(
		`^(?:[ \t\n;]+|\\\n|#.*|export(?:[ \t]+\w+)*[ \t]*(?:\n|$)|export[ \t]+)*`)
	shellAssign = regexp.MustCompile(`^([A-Za-z_]\w*)(\+?)=`)
	// shellVariable matches $NAME, ${NAME} and ${NAME:-}.
	shellVariable = regexp.MustCompile(`^\$(?:([A-Za-z_]\w*)|\{([A-Za-z_]\w*)(?::?-)?\})`)
)

// assignAll reads the whole text. It returns false at anything but an assignment of a known value,
// such as a command or a condition.
func (s *shellText) assignAll() bool {
	for {
		s.rest = s.rest[len(shellFiller.FindString(s.rest)):]
		if s.rest == "" {
			return true
		}
		m := shellAssign.FindStringSubmatch(s.rest)
		if m == nil {
			return false
		}
		s.rest = s.rest[len(m[0]):]
		before, known := "", true
		if m[2] == "+" {
			before, known = s.variable(m[1])
		}
		value, ok := s.word()
		if !ok || !known {
			return false
		}
		s.vars[m[1]] = before + value
	}
}

func (s *shellText) variable(name string) (string, bool) {
	if value, ok := s.vars[name]; ok {
		return value, true
	}
	return s.inherited(name)
}

// word reads a word, removes its quotes, and replaces its variables.
func (s *shellText) word() (string, bool) {
	var word strings.Builder
	var quote byte
	for s.rest != "" {
		c, used := s.rest[0], 1
		switch {
		case c == quote:
			quote = 0
		case quote == '\'':
			word.WriteByte(c)
		case c == '\\' && len(s.rest) > 1:
			word.WriteString(unescapeShell(s.rest[1], quote != 0))
			used = 2
		case c == '$':
			m := shellVariable.FindStringSubmatch(s.rest)
			if m == nil {
				return "", false
			}
			value, known := s.variable(m[1] + m[2])
			if !known {
				return "", false
			}
			word.WriteString(value)
			used = len(m[0])
		case c == '`', quote == 0 && strings.IndexByte("&|<>()~", c) >= 0:
			return "", false
		case quote == 0 && strings.IndexByte(" \t\n;", c) >= 0:
			return word.String(), true
		case quote == 0 && (c == '"' || c == '\''):
			quote = c
		default:
			word.WriteByte(c)
		}
		s.rest = s.rest[used:]
	}
	return word.String(), quote == 0
}

// unescapeShell returns the meaning of a backslash and the character c.
func unescapeShell(c byte, quoted bool) string {
	switch {
	case c == '\n':
		return ""
	case quoted && strings.IndexByte("$`\"\\", c) < 0:
		return string([]byte{'\\', c})
	}
	return string([]byte{c})
}
