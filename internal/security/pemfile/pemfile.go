// Package pemfile finds the blocks of PEM files: certificates, keys and revocation lists.
//
// Package encoding/pem passes over a block without a word if anything precedes it on its line, such
// as a byte order mark, an indentation or the end of another block. ZooKeeper reads such blocks,
// and so does this package. It also reports the blocks that are damaged.
package pemfile

import (
	"bytes"
	"encoding/base64"
	"errors"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"zebu/internal/text/textfile"
)

// Block is one block of a file.
type Block struct {
	Type      string // in capitals, such as CERTIFICATE
	Encrypted bool   // it has OpenSSL's header DEK-Info
	Bytes     []byte
	Err       error // why the block has no bytes
}

// boundary matches the beginning or the end of a block. Further dashes before and after it are
// trimmed from the content, because they may belong to the next boundary.
var boundary = regexp.MustCompile(`(?i)-(BEGIN|END)[ \t]+([A-Z0-9 #.]+)-`)

// IsDER reports whether data begins as a binary ASN.1 structure does, and not as text.
func IsDER(data []byte) bool {
	const sequence, longLength = 0x30, 0x80
	if len(data) < 2 || data[0] != sequence {
		return false
	}
	return data[1] >= longLength || int(data[1]) == len(data)-2
}

// Decode returns the blocks of a text file. Lines that begin with # are comments.
func Decode(data []byte) ([]Block, error) {
	decoded, err := textfile.Decode(data)
	if err != nil {
		return nil, err
	}
	// What follows UTF-16 in another encoding is decoded without an error, but to other characters.
	begin, withoutZeros := []byte("-BEGIN"), bytes.ReplaceAll(data, []byte{0}, nil)
	if bytes.Count(withoutZeros, begin) > bytes.Count(decoded, begin) {
		return nil, errors.New(
			"the file joins UTF-16 and another encoding: save each part as UTF-8")
	}
	// Joined files have further byte order marks, and pasted text has invisible characters.
	decoded = slices.DeleteFunc(decoded, func(c byte) bool { return c >= utf8.RuneSelf })
	var b strings.Builder
	for _, line := range textfile.Lines(decoded) {
		if !strings.HasPrefix(strings.TrimSpace(line), "#") {
			b.WriteString(line + "\n")
		}
	}
	text := b.String()
	var blocks []Block
	marks := boundary.FindAllStringSubmatchIndex(text, -1)
	isEnd := func(mark []int) bool { return strings.EqualFold(text[mark[2]:mark[3]], "END") }
	for i, mark := range marks {
		if isEnd(mark) {
			continue
		}
		block := Block{Type: strings.ToUpper(strings.TrimSpace(text[mark[4]:mark[5]]))}
		if i+1 < len(marks) && isEnd(marks[i+1]) {
			block.decode(strings.Trim(text[mark[1]:marks[i+1][0]], "-"))
		} else {
			block.Err = errors.New("its END line is missing")
		}
		blocks = append(blocks, block)
	}
	return blocks, nil
}

// decode reads what stands between the boundaries.
func (b *Block) decode(content string) {
	var digits strings.Builder
	for line := range strings.Lines(content) {
		if header, _, isHeader := strings.Cut(line, ":"); isHeader {
			b.Encrypted = b.Encrypted || strings.TrimSpace(header) == "DEK-Info"
		} else {
			digits.WriteString(strings.Join(strings.Fields(line), ""))
		}
	}
	der, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(digits.String(), "="))
	if err != nil {
		b.Err = errors.New("its text is not Base64")
		return
	}
	b.Bytes = der
}
