package ui

import "io"

// Results prints what a command reports: as text, or as one JSON object on each line.
type Results struct {
	W    io.Writer
	JSON bool
}

// Print prints v or text. If v is nil, JSON gets nothing.
func (r Results) Print(v any, text string) (err error) {
	switch {
	case !r.JSON:
		_, err = io.WriteString(r.W, text)
	case v != nil:
		err = JSONLines(r.W).Encode(v)
	}
	return err
}

// Object is a result as JSON.
type Object = map[string]any
