// Package ui has what the commands share to print their results: output formats, tables, progress
// lines, sizes and paths.
package ui

import (
	"encoding/json"
	"fmt"
	"io"
	"path/filepath"

	"zebu/internal/sys/exit"
)

// CheckOutput returns an error with the exit code [exit.Invalid] unless value, which is that of
// flag, is a format of the output. table is another word for text.
func CheckOutput(flag, value string) error {
	if value == "text" || value == "table" || value == "json" {
		return nil
	}
	return exit.With(exit.Invalid, fmt.Errorf("%s %s: expected text or json", flag, value))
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
