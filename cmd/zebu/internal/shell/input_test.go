package shell

import (
	"bufio"
	"io"
	"strings"
	"testing"

	"zebu/internal/text/textfile"
)

// endless repeats a byte.
type endless byte

func (e endless) Read(b []byte) (int, error) {
	for i := range b {
		b[i] = byte(e)
	}
	return len(b), nil
}

func TestHugeFileIsNoExport(t *testing.T) {
	for name, r := range map[string]io.Reader{
		"zeros":           endless(0),
		"text":            endless('a'),
		"spaces":          endless(' '),
		"other JSON":      io.MultiReader(strings.NewReader(`{"items": "`), endless('a')),
		"export of zeros": io.MultiReader(strings.NewReader(`{"root": `), endless(0)),
	} {
		if _, err := readExportText(r, "f"); err == nil {
			t.Errorf("%s: got no error, want one", name)
		}
	}
}

func TestLargeExportIsRead(t *testing.T) {
	for start, size := range map[string]int{
		"{\n  \"root\": ":                2 * textfile.MaxSize,
		"\ufeff# a comment\n---\nnodes:": textfile.MaxSize,
	} {
		r := io.MultiReader(strings.NewReader(start), io.LimitReader(endless('a'), int64(size)))
		text, err := readExportText(r, "f")
		if want := len(strings.TrimPrefix(start, "\ufeff")) + size; err != nil ||
			len(text) != want {
			t.Errorf("%q: got %d bytes and %v, want %d bytes", start, len(text), err, want)
		}
	}
}

func TestEndlessDataAndLine(t *testing.T) {
	c := &call{shell: &shell{o: Options{In: endless(0), Command: []string{"set"}}}}
	if _, err := c.readData("-"); err == nil || !strings.Contains(err.Error(), "64 MiB") {
		t.Errorf("data: got %v, want the limit", err)
	}
	if _, err := readLine(bufio.NewReader(endless(0)), 1<<20); err == nil {
		t.Error("line: got no error, want the limit")
	}
}
