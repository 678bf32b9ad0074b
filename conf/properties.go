package conf

import (
	"fmt"
	"strings"
	"unicode/utf16"
)

// property is a key and its value in a Java properties file.
type property struct {
	key, value string
	line       int // line number of the key, starting at 1
	from, to   int // position of the logical line in the text, without its newline
}

// parseProperties parses the format of java.util.Properties: Latin-1 text with "#" and "!"
// comments, "=", ":" or white space between key and value, backslash escapes and continued lines.
// It returns duplicate keys too, in their order.
//
// The only possible error is a malformed \u escape. parseProperties reports it with its line number
// and continues with the next line.
func parseProperties(text []byte) (props []property, errs []lineError) {
	r := lineReader{text: text, line: 1}
	for {
		logical, line, from, ok := r.next()
		if !ok {
			return props, errs
		}
		rawKey, rawValue := splitProperty(logical)
		key, err := unescape(rawKey)
		if err != nil {
			errs = append(errs, lineError{line, err})
			continue
		}
		value, err := unescape(rawValue)
		if err != nil {
			errs = append(errs, lineError{line, fmt.Errorf("%s: %w", key, err)})
			continue
		}
		props = append(props, property{key: key, value: value, line: line, from: from, to: r.end})
	}
}

// lineError is an error in a line.
type lineError struct {
	line int
	err  error
}

// lineReader joins continued lines to logical lines.
type lineReader struct {
	text []byte
	pos  int
	line int // line number of text[pos]
	end  int // end of the last physical line, without its newline
}

func isBlank(c byte) bool { return c == ' ' || c == '\t' || c == '\f' }

// next returns the next logical line without leading white space. It also returns the line number
// and the position of its start. It skips comments and empty lines. As in Java, a comment can
// follow a line that contains only a backslash.
func (r *lineReader) next() (logical []byte, line, from int, ok bool) {
	var buf []byte
	continued := false
	for r.pos < len(r.text) {
		r.skipBlanks(!continued)
		if r.pos == len(r.text) {
			break
		}
		if c := r.text[r.pos]; len(buf) == 0 && (c == '#' || c == '!') {
			r.skipComment()
			continued = false
			continue
		}
		if len(buf) == 0 {
			line, from = r.line, r.pos
		}
		natural, more := r.physicalLine()
		buf = append(buf, natural...)
		complete := !more && len(buf) > 0
		backslashAtEnd := more && r.pos == len(r.text) // alone, it is an empty key
		if complete || backslashAtEnd {
			return buf, line, from, true
		}
		continued = more
	}
	return buf, line, from, len(buf) > 0
}

// skipBlanks skips white space. If lineEnds is set, it also skips newlines.
func (r *lineReader) skipBlanks(lineEnds bool) {
	for r.pos < len(r.text) {
		switch c := r.text[r.pos]; {
		case isBlank(c):
			r.pos++
		case lineEnds && (c == '\n' || c == '\r'):
			r.lineEnd()
		default:
			return
		}
	}
}

// skipComment skips to the end of the line.
func (r *lineReader) skipComment() {
	for r.pos < len(r.text) && r.text[r.pos] != '\n' && r.text[r.pos] != '\r' {
		r.pos++
	}
}

// lineEnd skips one newline: \n, \r or \r\n.
func (r *lineReader) lineEnd() {
	if r.text[r.pos] == '\r' && r.pos+1 < len(r.text) && r.text[r.pos+1] == '\n' {
		r.pos++
	}
	r.pos++
	r.line++
}

// physicalLine returns the rest of the current line. If a backslash at its end continues the line,
// physicalLine removes the backslash and returns true.
func (r *lineReader) physicalLine() (rest []byte, more bool) {
	start, escaped := r.pos, false
	for r.pos < len(r.text) && r.text[r.pos] != '\n' && r.text[r.pos] != '\r' {
		escaped = r.text[r.pos] == '\\' && !escaped
		r.pos++
	}
	rest, r.end = r.text[start:r.pos], r.pos
	if escaped {
		rest = rest[:len(rest)-1]
	}
	if r.pos < len(r.text) {
		r.lineEnd()
	}
	return rest, escaped
}

// splitProperty splits a logical line at the first separator that is not escaped.
func splitProperty(line []byte) (key, value []byte) {
	end, escaped, separated := 0, false, false
	for ; end < len(line); end++ {
		c := line[end]
		if !escaped && (c == '=' || c == ':') {
			separated = true
			break
		}
		if !escaped && isBlank(c) {
			break
		}
		escaped = c == '\\' && !escaped
	}
	start := min(end+1, len(line))
	for ; start < len(line); start++ {
		c := line[start]
		if !isBlank(c) {
			if separated || (c != '=' && c != ':') {
				break
			}
			separated = true
		}
	}
	return line[:end], line[start:]
}

// unescape decodes Latin-1 and backslash escapes.
func unescape(raw []byte) (string, error) {
	var b strings.Builder
	var units []uint16 // pending \u escapes; a surrogate pair has two
	flush := func() {
		b.WriteString(string(utf16.Decode(units)))
		units = units[:0]
	}
	for i := 0; i < len(raw); i++ {
		c := raw[i]
		if c == '\\' && i+1 < len(raw) {
			i++
			c = raw[i]
			if c == 'u' {
				unit, err := unicodeEscape(raw[i+1:])
				if err != nil {
					return "", err
				}
				units = append(units, unit)
				i += 4
				continue
			}
			if at := strings.IndexByte("trnf", c); at >= 0 {
				c = "\t\r\n\f"[at]
			}
		}
		flush()
		b.WriteRune(rune(c))
	}
	flush()
	return b.String(), nil
}

// unicodeEscape decodes the four digits of a \u escape.
func unicodeEscape(digits []byte) (uint16, error) {
	var unit uint16
	if len(digits) < 4 {
		return 0, fmt.Errorf(`\u%s: expected four hexadecimal digits after \u`, digits)
	}
	for _, d := range digits[:4] {
		v := strings.IndexByte("0123456789abcdef", d|0x20)
		if v < 0 || d < '0' {
			return 0, fmt.Errorf(`\u%s: expected four hexadecimal digits after \u`, digits[:4])
		}
		unit = unit<<4 | uint16(v)
	}
	return unit, nil
}
