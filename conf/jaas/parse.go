package jaas

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"zebu/internal/text/textfile"
)

// Error is a syntax error in a file.
type Error struct {
	File string
	Line int // the first line is 1
	Text string
}

// Error returns the file, the line and the problem, in the form that editors recognise.
func (e *Error) Error() string { return fmt.Sprintf("%s:%d: %s", e.File, e.Line, e.Text) }

// Parse parses the text of a file. Errors are of type *[Error] and contain name.
func Parse(name string, text []byte) (f File, err error) {
	if text, err = textfile.Decode(text); err != nil {
		return nil, &Error{name, 1, err.Error()}
	}
	text = []byte(strings.Join(textfile.Lines(text), "\n"))
	p := &parser{name: name, text: text, line: 1}
	f = make(File)
	for p.next(); p.err == nil && p.kind != endOfFile; {
		section, line := p.token, p.line
		modules := p.section()
		if _, ok := f[section]; ok && p.err == nil {
			p.fail(line, "section %s is defined twice", section)
		}
		f[section] = modules
	}
	if p.err != nil {
		return nil, p.err
	}
	return f, nil
}

type tokenKind int

const (
	endOfFile tokenKind = iota
	word                // with or without quotes
	punctuation
)

// parser holds the current token. After the first error, every token is endOfFile.
type parser struct {
	name  string
	text  []byte
	off   int
	line  int
	kind  tokenKind
	token string
	err   error
}

func (p *parser) fail(line int, format string, args ...any) {
	if p.err == nil {
		p.err = &Error{p.name, line, fmt.Sprintf(format, args...)}
	}
	p.kind, p.token = endOfFile, ""
}

// section parses NAME { module... };
func (p *parser) section() Section {
	p.word("the name of a section")
	p.punctuation("{")
	var s Section
	for p.err == nil && (p.kind != punctuation || p.token != "}") {
		s = append(s, p.module())
	}
	p.punctuation("}")
	p.punctuation(";")
	return s
}

// module parses CLASS FLAG option=value... ;
func (p *parser) module() Module {
	m := Module{Line: p.line, Options: make(map[string]string)}
	m.Class = p.word("the class of a login module, or }")
	line := p.line
	m.Flag = strings.ToLower(p.word("a flag: required, requisite, sufficient or optional"))
	switch m.Flag {
	case "required", "requisite", "sufficient", "optional":
	default:
		p.fail(line, "%q is not a valid flag: expected required, requisite, sufficient or optional",
			m.Flag)
	}
	for p.err == nil && p.kind == word {
		option := p.word("an option")
		p.punctuation("=")
		m.Options[option] = p.word("the value of " + option)
	}
	p.punctuation(";")
	return m
}

// word returns the current token, which must be a word, and reads the next one.
func (p *parser) word(what string) string {
	if p.kind != word {
		p.unexpected(what)
		return ""
	}
	s := p.token
	p.next()
	return s
}

// punctuation checks that the current token is s, and reads the next one.
func (p *parser) punctuation(s string) {
	if p.kind != punctuation || p.token != s {
		p.unexpected(s)
		return
	}
	p.next()
}

func (p *parser) unexpected(want string) {
	found := fmt.Sprintf("%q", p.token)
	switch p.kind {
	case endOfFile:
		found = "the end of the file"
	case word: // it may be a password
		found = "a word"
	}
	p.fail(p.line, "found %s, want %s", found, want)
}

// next reads the next token.
func (p *parser) next() {
	if p.err != nil {
		return
	}
	p.skipSpace()
	if p.off >= len(p.text) {
		p.kind, p.token = endOfFile, ""
		return
	}
	switch c := p.text[p.off]; {
	case c == '"':
		p.quoted()
	case isWord(c):
		start := p.off
		for p.off < len(p.text) && isWord(p.text[p.off]) && p.unicodeSpaceLen() == 0 {
			p.off++
		}
		p.kind, p.token = word, string(p.text[start:p.off])
	default:
		p.off++
		p.kind, p.token = punctuation, string(c)
	}
}

// isWord reports whether c may occur in a word without quotes.
func isWord(c byte) bool {
	isLetter := (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z')
	isDigit := c >= '0' && c <= '9'
	return isLetter || isDigit || strings.IndexByte("._-$*", c) >= 0 || c >= 0x80
}

// unicodeSpaceLen returns the length of the next character if it is a no-break space or an
// invisible character. Otherwise it returns 0. Such characters come from text that was copied from
// a web page.
func (p *parser) unicodeSpaceLen() int {
	if p.text[p.off] < utf8.RuneSelf {
		return 0
	}
	switch r, n := utf8.DecodeRune(p.text[p.off:]); r {
	case '\u00a0', '\u202f', '\u200b', '\ufeff':
		return n
	}
	return 0
}

// skipSpace skips white space and comments.
func (p *parser) skipSpace() {
	for p.off < len(p.text) {
		rest := p.text[p.off:]
		switch {
		case rest[0] == '\n':
			p.line++
			p.off++
		case rest[0] <= ' ':
			p.off++
		case p.unicodeSpaceLen() > 0:
			p.off += p.unicodeSpaceLen()
		case p.atLineComment():
			end := strings.IndexByte(string(rest), '\n')
			if end < 0 {
				end = len(rest)
			}
			p.off += end
		case len(rest) > 1 && rest[0] == '/' && rest[1] == '*':
			end := strings.Index(string(rest[2:]), "*/")
			if end < 0 {
				p.fail(p.line, "the comment is not closed")
				p.off = len(p.text)
				return
			}
			p.line += strings.Count(string(rest[:end+2]), "\n")
			p.off += end + 4
		default:
			return
		}
	}
}

// atLineComment reports whether a comment begins that ends with the line. For Java, one slash is
// enough. In a value without quotes it stays an error, because the value would be cut.
func (p *parser) atLineComment() bool {
	rest := p.text[p.off:]
	if rest[0] != '/' || (len(rest) > 1 && rest[1] == '*') {
		return false
	}
	inValue := p.token == "=" || (p.off > 0 && isWord(p.text[p.off-1]))
	return !inValue || (len(rest) > 1 && rest[1] == '/')
}

// quoted parses a string in double quotes, with Java's escapes. The string must end on the same
// line, unless there is a backslash before the end of the line.
func (p *parser) quoted() {
	var b strings.Builder
	for p.off++; p.off < len(p.text); p.off++ {
		switch c := p.text[p.off]; c {
		case '"':
			p.off++
			p.kind, p.token = word, b.String()
			return
		case '\n':
			p.fail(p.line, "the string is not closed")
			return
		case '\\':
			p.off++
			if p.off < len(p.text) {
				b.WriteByte(p.escape())
			}
		default:
			b.WriteByte(c)
		}
	}
	p.fail(p.line, "the string is not closed")
}

// escape returns the character that an escape stands for. p.off is the offset of the first
// character after the backslash. escape moves it to the last character of the escape.
func (p *parser) escape() byte {
	c := p.text[p.off]
	if c == '\n' {
		p.line++
	}
	if i := strings.IndexByte("abfnrtv", c); i >= 0 {
		return "\a\b\f\n\r\t\v"[i]
	}
	if c < '0' || c > '7' {
		return c
	}
	digits := 2 // a third digit fits into a byte only if the first is at most 3
	if c <= '3' {
		digits = 3
	}
	v := c - '0'
	isOctal := func(c byte) bool { return c >= '0' && c <= '7' }
	for ; digits > 1 && p.off+1 < len(p.text) && isOctal(p.text[p.off+1]); digits-- {
		p.off++
		v = v<<3 | (p.text[p.off] - '0')
	}
	return v
}
