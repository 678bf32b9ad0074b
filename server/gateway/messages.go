package gateway

import (
	"errors"
	"io"
)

// errTooLong ends a stream of JSON values.
var errTooLong = errors.New("the message is too long")

// messages reads a stream of JSON values and limits the size of each, because a decoder needs the
// whole value in memory.
type messages struct {
	io.ReadCloser
	limit  int64
	size   int64 // bytes of the current value, and of what precedes it
	depth  int   // the number of open brackets
	quoted bool
	escape bool
}

// Read implements io.Reader.
func (m *messages) Read(b []byte) (int, error) {
	n, err := m.ReadCloser.Read(b)
	for _, c := range b[:n] {
		m.size++
		if m.size > m.limit {
			return 0, errTooLong
		}
		m.step(c)
	}
	return n, err
}

func (m *messages) step(c byte) {
	switch {
	case m.escape:
		m.escape = false
	case m.quoted:
		m.escape, m.quoted = c == '\\', c != '"'
	case c == '"':
		m.quoted = true
	case c == '{' || c == '[':
		m.depth++
	case c == '}' || c == ']':
		m.depth--
		if m.depth <= 0 {
			m.depth, m.size = 0, 0
		}
	}
}
