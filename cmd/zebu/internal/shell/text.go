package shell

import (
	"unicode"
	"unicode/utf8"
)

// isText reports whether s is valid UTF-8 without control characters, except for tabs and line
// breaks.
func isText(s string) bool {
	if !utf8.ValidString(s) {
		return false
	}
	for _, r := range s {
		if unicode.IsControl(r) && r != '\n' && r != '\t' && r != '\r' {
			return false
		}
	}
	return true
}
