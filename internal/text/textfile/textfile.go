// Package textfile reads text files with a byte order mark or in UTF-16, as some editors save them.
package textfile

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"unicode/utf16"
	"unicode/utf8"
)

var utf8Mark = []byte("\ufeff")

// errInvalidUTF16 is returned for UTF-16 text with half a character.
var errInvalidUTF16 = errors.New("the file is invalid UTF-16 text: save it as UTF-8")

// Decode returns text without its byte order mark, and converts UTF-16 to UTF-8. It recognises
// UTF-16 by the mark or, without one, by a zero byte next to the first character. It does not
// change any other text, even if it is not UTF-8.
func Decode(text []byte) ([]byte, error) {
	order := utf16Order(text)
	if order == nil {
		return bytes.TrimPrefix(text, utf8Mark), nil
	}
	if len(text)%2 != 0 {
		return nil, errInvalidUTF16
	}
	units := make([]uint16, len(text)/2)
	for i := range units {
		units[i] = order.Uint16(text[2*i:])
	}
	runes := utf16.Decode(units)
	// utf16.Decode replaces half a surrogate pair by U+FFFD.
	if slices.Contains(runes, utf8.RuneError) && !slices.Contains(units, utf8.RuneError) {
		return nil, errInvalidUTF16
	}
	return bytes.TrimPrefix([]byte(string(runes)), utf8Mark), nil
}

// utf16Order returns the byte order of UTF-16 text, or nil if text is not UTF-16.
func utf16Order(text []byte) binary.ByteOrder {
	switch {
	case len(text) < 2:
	case text[0] == 0xff && text[1] == 0xfe, text[0] != 0 && text[1] == 0:
		return binary.LittleEndian
	case text[0] == 0xfe && text[1] == 0xff, text[0] == 0 && text[1] != 0:
		return binary.BigEndian
	}
	return nil
}

// maxUTF16 is the size of the largest UTF-16 text that [NewReader] accepts, in bytes.
const maxUTF16 = 64 << 20

// NewReader returns a reader for the text that [Decode] would return for all of r. It returns each
// line as soon as it arrives, except for UTF-16, which it reads to the end first.
func NewReader(r io.Reader) (*bufio.Reader, error) {
	b := bufio.NewReader(r)
	head, err := b.Peek(2)
	if err != nil { // shorter than a mark; the next read returns the error
		return b, nil
	}
	if utf16Order(head) != nil {
		text, err := ReadAtMost(b, "UTF-16 text", maxUTF16)
		if err != nil {
			return nil, err
		}
		text, err = Decode(text)
		return bufio.NewReader(bytes.NewReader(text)), err
	}
	if bytes.HasPrefix(utf8Mark, head) {
		head, err = b.Peek(3)
		if err == nil && bytes.Equal(head, utf8Mark) {
			_, err = b.Discard(3)
		}
		if err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
	}
	return b, nil
}
