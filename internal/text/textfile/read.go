package textfile

import (
	"io/fs"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

// ReadFile returns the content of a file as [Decode] does. It must have at most [MaxSize] bytes.
// Errors wrap an *[fs.PathError].
func ReadFile(name string) ([]byte, error) {
	data, err := ReadBytes(name)
	if err != nil {
		return nil, err
	}
	text, err := Decode(data)
	if err != nil {
		return nil, &fs.PathError{Op: "read", Path: name, Err: err}
	}
	return text, nil
}

// Lines splits text at the line ends of all systems.
func Lines(text []byte) []string {
	return strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text)), "\n")
}

// AsWritten returns the text that a UTF-8 editor shows for a value that was read as ISO-8859-1, or
// s if its bytes are not UTF-8.
func AsWritten(s string) string {
	raw, err := charmap.ISO8859_1.NewEncoder().String(s)
	if err != nil || !utf8.ValidString(raw) {
		return s
	}
	return raw
}

// Passwords returns the password in a file: its text without line ends at the end. ZooKeeper keeps
// a carriage return and the mark of UTF-8. If the file has one, that password follows.
func Passwords(data []byte) ([]string, error) {
	text, err := Decode(data)
	if err != nil {
		return nil, err
	}
	shown, exact := strings.TrimRight(string(text), "\r\n"), strings.TrimSuffix(string(data), "\n")
	if shown == exact || !utf8.ValidString(exact) {
		return []string{shown}, nil
	}
	return []string{shown, exact}, nil
}
