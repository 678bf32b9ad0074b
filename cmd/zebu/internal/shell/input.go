package shell

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"

	"zebu/internal/text/textfile"
)

// maxData is the size of the largest data of a node and of the longest line of a script, in bytes,
// unless the client's jute.maxbuffer is larger.
const maxData = 64 << 20

func (s *shell) dataLimit() int { return max(maxData, s.o.MaxFrame) }

// readFile passes a file to read, or the input if name is "-".
func (c *call) readFile(name string, read func(io.Reader) ([]byte, error)) ([]byte, error) {
	if name == "-" && c.isScript() {
		return nil, &usageError{"standard input has the script: name a file instead of -"}
	}
	in := c.o.In
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return nil, &usageError{err.Error()}
		}
		defer f.Close()
		in = f
	}
	data, err := read(in)
	if err != nil {
		return nil, &usageError{err.Error()}
	}
	return data, nil
}

func inputName(name string) string {
	if name == "-" {
		return "standard input"
	}
	return name
}

// readData reads the data of a node from a file.
func (c *call) readData(name string) ([]byte, error) {
	return c.readFile(name, func(r io.Reader) ([]byte, error) {
		data, err := textfile.ReadAtMost(r, inputName(name), c.dataLimit())
		if errors.As(err, new(*textfile.TooLargeError)) {
			err = fmt.Errorf("%w; raise the client's jute.maxbuffer", err)
		}
		return data, err
	})
}

// exportStart matches the beginning of an export in JSON or YAML, up to its first key.
var exportStart = regexp.MustCompile(`^(?:\s|[#%].*\n|---|\{)*["']?(?:root|nodes)["']?\s*:`)

// maxExportHead is the number of bytes within which a large export must have its first key.
const maxExportHead = 64 << 10

// readExportText decodes an export, which can have any size. It reads beyond [textfile.MaxSize]
// only if the text begins as an export does, and only while it is text.
func readExportText(r io.Reader, name string) ([]byte, error) {
	var text []byte
	r = textfile.NewReader(r)
	for {
		part, err := io.ReadAll(io.LimitReader(r, textfile.MaxSize))
		if err != nil {
			return nil, fmt.Errorf("%s is not an export: %w", name, err)
		}
		isFirst := text == nil
		text = append(text, part...)
		switch {
		case len(part) < textfile.MaxSize:
			return text, nil
		case isFirst && !exportStart.Match(part[:maxExportHead]):
			return nil, fmt.Errorf("%s is not an export: it is too large to be examined (%d MiB "+
				`or more), and does not begin with "root" or "nodes"`, name, textfile.MaxSize>>20)
		}
	}
}

// readLine is ReadString for a line of at most limit bytes.
func readLine(r *bufio.Reader, limit int) (string, error) {
	var line []byte
	for {
		part, err := r.ReadSlice('\n')
		line = append(line, part...)
		if len(line) > limit {
			return "", fmt.Errorf("a line is larger than %d MiB", limit>>20)
		}
		if !errors.Is(err, bufio.ErrBufferFull) {
			return string(line), err
		}
	}
}
