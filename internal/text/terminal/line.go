package terminal

import "strings"

// Line returns text for use within one line. It does what [Printable] does and also escapes tabs
// and line breaks, so that the text cannot look like another field or line.
func Line(text string) string {
	if isPrintableASCII(text) {
		return text
	}
	return breaks.Replace(string(Printable([]byte(text))))
}

var breaks = strings.NewReplacer("\t", `\t`, "\n", `\n`, "\r", `\r`)

// isPrintableASCII reports whether text is ASCII that can be printed.
func isPrintableASCII(text string) bool {
	for i := range len(text) {
		if text[i] < ' ' || text[i] > '~' {
			return false
		}
	}
	return true
}
