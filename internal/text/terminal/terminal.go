// Package terminal prevents text from a server or a file from controlling the terminal.
package terminal

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"unicode"
	"unicode/utf8"

	"golang.org/x/term"
)

// Is reports whether stream is a terminal.
func Is(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// Writer returns a writer to w that makes text [Printable] if w is a terminal. Otherwise it returns
// w, because files and programs need the text as it is.
func Writer(w io.Writer) io.Writer {
	if Is(w) {
		return printer{w}
	}
	return w
}

type printer struct{ w io.Writer }

func (p printer) Write(text []byte) (int, error) {
	if _, err := p.w.Write(Printable(text)); err != nil {
		return 0, err
	}
	return len(text), nil
}

// Printable escapes characters that control a terminal or change the direction of the text after
// them, for example as \u001b. JSON stays valid JSON. Tabs and line breaks stay unchanged.
func Printable(text []byte) []byte {
	if utf8.Valid(text) && !bytes.ContainsFunc(text, isControl) {
		return text
	}
	out := make([]byte, 0, len(text)+16)
	for i := 0; i < len(text); {
		r, n := utf8.DecodeRune(text[i:])
		if isControl(r) && !bytes.HasPrefix(text[i:], []byte("\r\n")) {
			out = fmt.Appendf(out, `\u%04x`, r)
		} else {
			out = utf8.AppendRune(out, r) // U+FFFD for a byte that is not UTF-8
		}
		i += n
	}
	return out
}

// isControl reports whether a terminal may react to r in another way than by showing it.
func isControl(r rune) bool {
	switch {
	case r == '\n', r == '\t':
		return false
	// Line breaks and changes of direction.
	case r >= 0x2028 && r <= 0x202e, r >= 0x2066 && r <= 0x2069:
		return true
	}
	return unicode.IsControl(r)
}
