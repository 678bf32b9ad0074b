package conf

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"zebu/internal/text/textfile"
)

// byteOrderMark is the character that Windows editors write at the start of a UTF-8 file.
const byteOrderMark = '\uFEFF'

// decodePadded is [textfile.Decode] for a file at whose end a crash can have left zero bytes.
func decodePadded(data []byte) ([]byte, error) {
	n := len(bytes.TrimRight(data, "\x00"))
	if n < len(data) && data[0] >= 0xfe {
		n += n % 2 // after the mark of UTF-16, a zero can be half of the last character
	}
	return textfile.Decode(data[:n])
}

// hasASCIIKey reports whether the bytes of a file contain a known key. In UTF-16, that is text in
// another encoding. Short keys could occur by chance.
func hasASCIIKey(data []byte) bool {
	keys := append(sortedKeys(index), "server.", "weight.", "group.", "authProvider.",
		"superUser", fromPrefix, "requireClientAuthScheme", "zookeeper.")
	return slices.ContainsFunc(keys, func(key string) bool {
		return len(key) >= len("group.") && bytes.Contains(data, []byte(key))
	})
}

// propertiesText returns the text of a properties file in ISO-8859-1, as ZooKeeper reads it. It
// also reports whether the file starts with a byte order mark. ZooKeeper does not support UTF-16.
// In such a file, propertiesText replaces characters that are not ASCII with \u escapes.
func propertiesText(data []byte) (_ []byte, marked bool, err error) {
	text, err := decodePadded(data)
	if err != nil {
		return nil, false, err
	}
	marked = bytes.HasPrefix(data, []byte(string(byteOrderMark)))
	if marked || bytes.HasPrefix(data, text) {
		return text, marked, nil
	}
	if hasASCIIKey(data) {
		return nil, false, errors.New("the file is UTF-16, but a setting is in another " +
			"encoding: correct it")
	}
	text = []byte(EscapeNonASCII(string(text)))
	// Any other whole line in another encoding is decoded to such a key. It may contain a password.
	props, _ := parseProperties(text)
	for _, p := range props {
		if key, _ := visibleText(p.key); hasHighByte(key) {
			return nil, false, fmt.Errorf("the file is UTF-16, but line %d is in another encoding, "+
				"or its key is not ASCII: correct that line", p.line)
		}
	}
	return text, false, nil
}

// EscapeNonASCII replaces the characters in lines of a properties file that are not ASCII with \u
// escapes.
func EscapeNonASCII(text string) string {
	var b strings.Builder
	escaped := false // an odd number of backslashes precedes r
	for _, r := range text {
		if r < utf8.RuneSelf {
			b.WriteRune(r)
			escaped = r == '\\' && !escaped
			continue
		}
		escape := escapeRune(r)
		if escaped {
			escape = escape[1:] // the backslash before r had no effect
		}
		b.WriteString(escape)
		escaped = false
	}
	return b.String()
}

// escapeRune returns the \u escapes for a character.
func escapeRune(r rune) string {
	s := ""
	for _, unit := range utf16.Encode([]rune{r}) {
		s += fmt.Sprintf(`\u%04x`, unit)
	}
	return s
}

// javaTrim removes spaces and control characters at both ends, like Java's String.trim.
func javaTrim(s string) string {
	return strings.TrimFunc(s, func(r rune) bool { return r <= ' ' })
}

// visibleText returns s without characters that are invisible in an editor, and with normal spaces
// instead of other white space. name describes the first such character, or is empty if there is
// none.
func visibleText(s string) (text, name string) {
	written := textfile.AsWritten(s)
	text = strings.Map(func(r rune) rune {
		isVisible := unicode.IsGraphic(r) && !unicode.IsSpace(r)
		if r < utf8.RuneSelf || isVisible {
			return r
		}
		if name == "" {
			name = invisibleRuneName(r)
		}
		if unicode.IsSpace(r) {
			return ' '
		}
		return -1
	}, written)
	if name == "" {
		return s, ""
	}
	return javaTrim(text), name
}

func invisibleRuneName(r rune) string {
	name := "an invisible character"
	switch r {
	case '\u00a0', '\u202f':
		name = "a no-break space"
	case '\u200b':
		name = "a zero width space"
	case byteOrderMark:
		name = "a byte order mark"
	}
	return fmt.Sprintf("%s (U+%04X)", name, r)
}

var (
	// endComment matches a comment after a value, which the format does not allow.
	endComment = regexp.MustCompile(`\s(#|//|;)`)
	// placeholder matches a variable of a shell or a template.
	placeholder = regexp.MustCompile(`\$\{[^}]*\}|\$\w+|%\w+%|\{\{.*\}\}`)
	// droppedBackslash matches a backslash that java.util.Properties removes or that becomes part
	// of a control character.
	droppedBackslash = regexp.MustCompile(`(?:^|[^\\])(?:\\\\)*\\[A-Za-tv-z0-9_.]`)
	// joinedKey matches a key at the start of a line that a backslash joins to the previous line.
	joinedKey = regexp.MustCompile(`\\(?:\r\n|\r|\n)[ \t\f]*([\w.]+[ \t]*=[^\r\n]*)`)
)

// cause returns the probable reason why a value is not valid, or "" if it is not known.
func cause(value string) string {
	switch {
	case endComment.MatchString(value):
		return "a comment must be on its own line"
	case inQuotes(value):
		return "quotes are part of the value: remove them"
	case placeholder.MatchString(value):
		return placeholder.FindString(value) + " is not expanded: write its value"
	}
	return ""
}

// withCause adds the probable cause to the description of an error.
func withCause(problem, value string) string {
	if c := cause(value); c != "" {
		return problem + "; " + c
	}
	return problem
}

func inQuotes(s string) bool {
	return len(s) > 1 && (s[0] == '"' || s[0] == '\'') && s[len(s)-1] == s[0]
}

// literalWarning returns a warning for a value that ZooKeeper accepts but that probably contains a
// mistake. raw is the line of the file.
func literalWarning(value, raw string, isPath bool) string {
	const taken = "; ZooKeeper uses the whole line as the value"
	if _, name := visibleText(value); name != "" {
		return name + " is part of the value"
	}
	c := cause(value)
	if c != "" && (isPath || !placeholder.MatchString(value)) && !strings.Contains(raw, `\#`) {
		return c + taken
	}
	if !isPath {
		if hasHighByte(raw) {
			return `contains characters that are not ASCII: write them as \u escapes, because ` +
				`ZooKeeper reads the file as ISO-8859-1`
		}
		return ""
	}
	switch joined := joinedKey.FindStringSubmatch(raw); {
	case joined != nil:
		return "a backslash at the end of a line joins the next line to it: " + joined[1] + " is " +
			"part of the value"
	case droppedBackslash.MatchString(raw):
		return fmt.Sprintf(`is %q, because a single backslash is removed: write \\ or /`, value)
	case strings.HasPrefix(value, "~"):
		return "~ is not expanded: write the path of the home directory"
	case hasHighByte(raw):
		return encodingWarning(value)
	}
	return ""
}

// encodingWarning describes how ZooKeeper reads a path with characters that are not ASCII.
func encodingWarning(value string) string {
	note := fmt.Sprintf("is %q, because ZooKeeper reads the file as ISO-8859-1", value)
	written := textfile.AsWritten(value)
	if written == value {
		return note
	}
	return fmt.Sprintf("%s; write %s for %q", note, EscapeNonASCII(written), written)
}

func hasHighByte(s string) bool {
	for i := range len(s) {
		if s[i] >= utf8.RuneSelf {
			return true
		}
	}
	return false
}
