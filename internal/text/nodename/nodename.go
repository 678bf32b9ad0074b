// Package nodename sorts, decodes and searches the names in a tree for people to read.
package nodename

import (
	"cmp"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// Compare orders names or paths. Numbers sort by value. Sequential names come last, in the order of
// their sequence numbers, whatever their prefixes. Only identical texts are equal.
func Compare(a, b string) int {
	for {
		x, restA, moreA := strings.Cut(a, "/")
		y, restB, moreB := strings.Cut(b, "/")
		if x != y {
			return cmp.Or(cmp.Compare(sequence(x), sequence(y)), natural(x, y), cmp.Compare(x, y))
		}
		if !moreA || !moreB {
			return cmp.Compare(len(a), len(b))
		}
		a, b = restA, restB
	}
}

// sequence returns the sequence number of a name, or "". Other digits may precede it, as after a
// UUID. A number without a prefix, or at the end of a URL, is an ordinary number.
func sequence(name string) string {
	const length = 10
	start := numberStart(name)
	if start == 0 || len(name)-start < length || strings.Contains(name, "%3A%2F%2F") {
		return ""
	}
	number := name[len(name)-length:]
	if len(name)-start > length && number[0] != '0' {
		return "" // more likely a timestamp
	}
	return number
}

// numberStart returns the index of the digits at the end of a text.
func numberStart(text string) int {
	i := len(text)
	for i > 0 && isDigit(text[i-1]) {
		i--
	}
	return i
}

// cutNumber splits the digits at the start of a text from the rest, and drops leading zeros.
func cutNumber(text string) (number, rest string) {
	i := 0
	for i < len(text) && isDigit(text[i]) {
		i++
	}
	return strings.TrimLeft(text[:i], "0"), text[i:]
}

func natural(a, b string) int {
	same := 0
	for same < len(a) && same < len(b) && a[same] == b[same] {
		same++
	}
	same = numberStart(a[:same])
	a, b = a[same:], b[same:]
	for a != "" && b != "" {
		order, restA, restB := cmp.Compare(a[0], b[0]), a[1:], b[1:]
		if isDigit(a[0]) && isDigit(b[0]) {
			var x, y string
			x, restA = cutNumber(a)
			y, restB = cutNumber(b)
			order = cmp.Or(cmp.Compare(len(x), len(y)), cmp.Compare(x, y))
		}
		if order != 0 {
			return order
		}
		a, b = restA, restB
	}
	return cmp.Compare(len(a), len(b))
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

// Decode decodes a name or path with an encoded URL, as Dubbo registers. It returns others
// unchanged. An incomplete escape, as in a truncated name, stays. The result may have any bytes.
func Decode(name string) string {
	if !strings.Contains(name, "%") || !strings.Contains(strings.ToUpper(name), "%3A%2F%2F") {
		return name
	}
	return escapes.ReplaceAllStringFunc(name, func(run string) string {
		text, _ := url.PathUnescape(run) // the pattern matches only valid escapes
		return text
	})
}

var escapes = regexp.MustCompile(`(%[[:xdigit:]]{2})+`)

// Matcher returns a function that reports whether a name or path contains a text, before or after
// [Decode].
func Matcher(text string) func(name string) bool {
	// Encoding the text is faster than decoding all names. It may begin with the URL's parents.
	head, _, _ := strings.Cut(text, ":")
	start := strings.LastIndex(head, "/") + 1
	forms := slices.Compact([]string{text, text[:start] + encode(text[start:]), encode(text)})
	return func(name string) bool {
		return slices.ContainsFunc(forms, func(form string) bool { return strings.Contains(name, form) })
	}
}

// encode is Java's URLEncoder.
func encode(text string) string { return asInJava.Replace(url.QueryEscape(text)) }

var asInJava = strings.NewReplacer("%2A", "*", "~", "%7E")
