package ui

import (
	"strconv"
	"unicode"
)

// Word returns a text of a user as one word of a line. It quotes the text if that contains spaces,
// quotes or characters that cannot be printed.
func Word(s string) string {
	for _, r := range s {
		if r == ' ' || r == '"' || r == unicode.ReplacementChar || !unicode.IsPrint(r) {
			return strconv.Quote(s)
		}
	}
	return s
}
