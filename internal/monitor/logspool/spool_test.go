package logspool

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// TestPipeThatIsNotRead writes more than fits into memory, and only then reads.
func TestPipeThatIsNotRead(t *testing.T) {
	in, out := io.Pipe()
	w := New(out)
	w.Dropped = func(lines int) { fmt.Fprintln(w, "dropped", lines) }
	const total = 2 * maxBytes / 1024
	padding := strings.Repeat("x", 1024)
	for i := range total {
		fmt.Fprintln(w, i, padding)
	}
	go fmt.Fprintln(w.Lossless(), "audit")
	kept, audit, reported := 0, false, false
	for lines := bufio.NewScanner(in); !audit || !reported; {
		lines.Scan()
		switch lines.Text() {
		case "audit":
			audit = true
		case fmt.Sprint(kept, " ", padding):
			kept++
		case fmt.Sprint("dropped ", total-kept):
			reported = true
		default:
			t.Fatalf("after %d lines: %.20q", kept, lines.Text())
		}
	}
}

func TestLosslessReturnsAfterTheWrite(t *testing.T) {
	var out bytes.Buffer
	w := New(&out)
	fmt.Fprintln(w, "first")
	fmt.Fprintln(w.Lossless(), "second")
	assert.Equal(t, "first\nsecond\n", out.String())
}
