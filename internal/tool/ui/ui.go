// Package ui has what the commands share to print their results: output formats, tables, progress
// lines, sizes and paths.
package ui

import (
	"encoding/json"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"zebu/internal/sys/exit"
)

// CheckFormat returns an error with the exit code [exit.Invalid] unless value, which is that of
// flag, is one of the formats.
func CheckFormat(flag, value string, formats ...string) error {
	if slices.Contains(formats, value) {
		return nil
	}
	expected := strings.Join(formats, " or ")
	return exit.With(exit.Invalid, fmt.Errorf("%s %s: expected %s", flag, value, expected))
}

// JSONLines returns an encoder that writes one value on each line. It does not escape HTML.
func JSONLines(w io.Writer) *json.Encoder {
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	return e
}

// IndentedJSON is like [JSONLines], but spreads a value over indented lines.
func IndentedJSON(w io.Writer) *json.Encoder {
	e := JSONLines(w)
	e.SetIndent("", "  ")
	return e
}

// Bytes formats a size in B, KiB or MiB.
func Bytes(n int64) string {
	switch {
	case n < 10<<10:
		return fmt.Sprintf("%d B", n)
	case n < 10<<20:
		return fmt.Sprintf("%.0f KiB", float64(n)/(1<<10))
	}
	return fmt.Sprintf("%.0f MiB", float64(n)/(1<<20))
}

// AbsPath returns the absolute form of a path, or the path itself if that is unknown.
func AbsPath(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}
