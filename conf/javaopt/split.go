package javaopt

import (
	"errors"
	"strings"
)

// Split splits the text of a variable at white space. Single and double quotes group words, and are
// removed. It also returns the words if a quote is not closed.
func Split(text string) (words []string, err error) {
	var word []byte
	var quote byte
	inWord := false
	for _, c := range []byte(text) {
		switch {
		case quote != 0 && c == quote:
			quote = 0
		case quote == 0 && (c == '\'' || c == '"'):
			quote, inWord = c, true
		case quote == 0 && strings.IndexByte(" \t\n\v\f\r", c) >= 0:
			if inWord {
				words = append(words, string(word))
			}
			word, inWord = word[:0], false
		default:
			word, inWord = append(word, c), true
		}
	}
	if inWord {
		words = append(words, string(word))
	}
	if quote != 0 {
		err = errors.New("a quote is not closed")
	}
	return words, err
}

const (
	lineEnds = "\r\n"
	spaces   = " \t\f" + lineEnds
)

// splitArgumentFile splits the text of an @FILE. Unlike a variable, it has comments, and a quote
// ends with its line.
func splitArgumentFile(text string) (words []string) {
	// A comment drops the unquoted text directly before it. A quoted part of that word stays.
	var quoted, plain []byte
	inWord := false
	for text != "" {
		c := text[0]
		text = text[1:]
		switch {
		case c == '#':
			text = strings.TrimLeft(text[lineLength(text):], spaces)
			plain, inWord = nil, false
		case c == '\'' || c == '"':
			var part string
			part, text = cutQuoted(text, c)
			quoted, plain, inWord = append(append(quoted, plain...), part...), nil, true
		case strings.IndexByte(spaces, c) < 0:
			plain, inWord = append(plain, c), true
		case inWord:
			words = append(words, string(quoted)+string(plain))
			quoted, plain, inWord = nil, nil, false
		}
	}
	if last := string(quoted) + string(plain); inWord && last != "" {
		words = append(words, last)
	}
	return words
}

func lineLength(text string) int {
	if n := strings.IndexAny(text, lineEnds); n >= 0 {
		return n
	}
	return len(text)
}

// escapes are the letters with a meaning after a backslash. Other characters stand for themselves.
var escapes = map[byte]byte{'n': '\n', 'r': '\r', 't': '\t', 'f': '\f'}

// cutQuoted reads the text after an opening quote of an @FILE. A backslash at the end of a line
// joins the next line, without its indentation.
func cutQuoted(text string, quote byte) (part, rest string) {
	var b strings.Builder
	for text != "" && strings.IndexByte(lineEnds, text[0]) < 0 {
		c := text[0]
		text = text[1:]
		switch {
		case c == quote:
			return b.String(), text
		case c != '\\' || text == "":
			b.WriteByte(c)
		case strings.IndexByte(lineEnds, text[0]) >= 0:
			text = strings.TrimLeft(text, spaces)
		default:
			c, text = text[0], text[1:]
			if meaning, ok := escapes[c]; ok {
				c = meaning
			}
			b.WriteByte(c)
		}
	}
	return b.String(), text
}
