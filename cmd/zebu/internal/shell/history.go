package shell

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"zebu/internal/sys/vfs"
	"zebu/internal/text/textfile"
)

// maxHistoryLines is the number of commands that a new shell loads from the history file.
const maxHistoryLines = 1000

// lineHistory is the history for the line editor: the commands of this and of earlier runs. It
// implements readline's History interface.
type lineHistory struct {
	file  string // "" if the history ends with this run
	lines []string
}

// newHistory loads the history file. If the file has more than twice maxHistoryLines lines, it
// shortens the file. If the file cannot be read, the shell runs without it.
func newHistory(file string) *lineHistory {
	h := &lineHistory{file: file}
	if file == "" {
		return h
	}
	text, err := textfile.ReadBytes(file)
	if errors.Is(err, os.ErrNotExist) {
		return h
	}
	if err != nil {
		h.file = ""
		return h
	}
	for _, line := range bytes.Split(text, []byte("\n")) {
		if len(line) > 0 {
			h.lines = append(h.lines, string(line))
		}
	}
	if n := len(h.lines); n > maxHistoryLines {
		h.lines = h.lines[n-maxHistoryLines:]
		if n > 2*maxHistoryLines {
			_ = vfs.WriteFile(file, []byte(strings.Join(h.lines, "\n")+"\n"), 0o600)
		}
	}
	return h
}

// Write appends a line, unless it repeats the last one. It does not write addauth commands to the
// file, because they contain credentials.
func (h *lineHistory) Write(line string) (int, error) {
	line = strings.TrimSpace(line)
	repeated := len(h.lines) > 0 && h.lines[len(h.lines)-1] == line
	if line == "" || strings.ContainsAny(line, "\r\n") || repeated {
		return len(h.lines), nil
	}
	h.lines = append(h.lines, line)
	if h.file == "" || strings.HasPrefix(line, "addauth") {
		return len(h.lines), nil
	}
	if err := vfs.MkdirAll(filepath.Dir(h.file), 0o700); err != nil {
		h.file = ""
		return len(h.lines), nil
	}
	f, err := vfs.OpenFile(h.file, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err == nil {
		_, err = f.WriteString(line + "\n")
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		h.file = ""
	}
	return len(h.lines), nil
}

// GetLine returns line i, counted from 0.
func (h *lineHistory) GetLine(i int) (string, error) {
	if i < 0 || i >= len(h.lines) {
		return "", fmt.Errorf("no line %d in the history", i)
	}
	return h.lines[i], nil
}

// Len returns the number of lines.
func (h *lineHistory) Len() int { return len(h.lines) }

// Dump returns all lines.
func (h *lineHistory) Dump() any { return h.lines }
