package shell

import (
	"bufio"
	"io"
	"os"
	"strings"
	"sync"
)

// readLine calls the library for a line. The library has fixed colours and writes to os.Stdout. So
// if NO_COLOR is set, os.Stdout is a pipe that removes colours while the line is edited.
func (e *editor) readLine() (string, error) {
	if os.Getenv("NO_COLOR") == "" {
		return e.rl.Readline()
	}
	r, w, err := os.Pipe()
	if err != nil {
		return "", err
	}
	stdout := os.Stdout
	var copying sync.WaitGroup
	copying.Go(func() { copyWithoutColors(stdout, r) })
	os.Stdout = w
	defer func() {
		os.Stdout = stdout
		w.Close()
		copying.Wait()
		r.Close()
	}()
	return e.rl.Readline()
}

// copyWithoutColors copies until src ends. It ignores errors of dst.
func copyWithoutColors(dst io.Writer, src io.Reader) {
	in, out := bufio.NewReader(src), bufio.NewWriter(dst)
	pending := "" // the beginning of an escape sequence
	for {
		if in.Buffered() == 0 {
			_ = out.Flush()
		}
		b, err := in.ReadByte()
		if err != nil {
			return
		}
		parameters, inSequence := strings.CutPrefix(pending, "\x1b[")
		pending += string([]byte{b})
		switch {
		case pending == "\x1b", pending == "\x1b[", inSequence && b >= '0' && b <= ';':
			continue
		case inSequence && b == 'm':
			pending = withoutColors(parameters)
		}
		_, _ = out.WriteString(pending)
		pending = ""
	}
}

// withoutColors returns the escape sequences for the parameters of "select graphic rendition",
// without colours. The background colour of a selection becomes reverse video.
func withoutColors(parameters string) (sequences string) {
	for p := range strings.SplitSeq(parameters, ";") {
		switch {
		case p == "38": // the remaining parameters are the colour
			return sequences
		case p == "48":
			return sequences + "\x1b[7m"
		case p == "49":
			sequences += "\x1b[27m"
		case len(p) < 2, len(p) == 2 && p < "30":
			sequences += "\x1b[" + p + "m"
		}
	}
	return sequences
}
