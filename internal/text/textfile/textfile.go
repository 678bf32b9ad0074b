// Package textfile reads text files with a byte order mark or in UTF-16, as some editors save them.
package textfile

import (
	"bytes"
	"errors"
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

var (
	errInvalidUTF16 = errors.New("the file is invalid UTF-16 text: save it as UTF-8")
	errZeroByte     = errors.New("the file contains zero bytes: it is partly UTF-16, UTF-16 " +
		"without a byte order mark, or corrupt; save it as UTF-8")
)

// Decode returns what [NewReader] reads from data. It also refuses UTF-16 from Windows that ends
// with a line in another encoding, which would be decoded to other characters.
func Decode(data []byte) ([]byte, error) {
	if bytes.HasPrefix(data, []byte("\xff\xfe")) && bytes.HasSuffix(data, []byte("\n")) {
		return nil, errInvalidUTF16
	}
	return io.ReadAll(NewReader(bytes.NewReader(data)))
}

// NewReader removes a byte order mark, and converts the text to UTF-8 if it is marked as UTF-16.
// It does not change any other text, even if it is not UTF-8. It fails at a zero byte in the
// result, and at half a character of UTF-16.
func NewReader(r io.Reader) io.Reader {
	return transform.NewReader(r, strict{unicode.BOMOverride(transform.Nop)})
}

// strict makes a decoder fail where its result is not text.
type strict struct{ transform.Transformer }

func (s strict) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	nDst, nSrc, err = s.Transformer.Transform(dst, src, atEOF)
	if i := bytes.IndexByte(dst[:nDst], 0); i >= 0 {
		nDst, err = i, errZeroByte
	}
	// The decoder replaces half a character by U+FFFD, which the input can also contain.
	const replacement = "\ufffd"
	added := bytes.Count(dst[:nDst], []byte(replacement))
	for _, encoded := range []string{replacement, "\xfd\xff", "\xff\xfd"} {
		added -= bytes.Count(src[:nSrc], []byte(encoded))
	}
	if added > 0 {
		nDst, err = bytes.Index(dst, []byte(replacement)), errInvalidUTF16
	}
	return nDst, nSrc, err
}
