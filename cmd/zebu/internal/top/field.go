package top

import (
	"unicode/utf8"

	"github.com/gdamore/tcell/v2"
)

const fieldHelp = "Enter apply   Esc cancel"

// field is a line of text that the user edits.
type field struct {
	text        string // as confirmed with Enter
	input       string
	inputActive bool
}

func (f *field) begin() { f.input, f.inputActive = "", true }

// edit applies a key to the input, and reports whether the user has confirmed the text.
func (f *field) edit(e *tcell.EventKey) bool {
	switch e.Key() {
	case tcell.KeyEnter:
		f.text, f.inputActive = f.input, false
		return true
	case tcell.KeyEscape:
		f.inputActive = false
	case tcell.KeyRune:
		f.input += string(e.Rune())
	case tcell.KeyBackspace, tcell.KeyBackspace2:
		_, size := utf8.DecodeLastRuneInString(f.input)
		f.input = f.input[:len(f.input)-size]
	default:
	}
	return false
}

func (f *field) render(c *canvas, label string) {
	x := c.put(0, dim, label+": ")
	if f.inputActive {
		c.put(c.put(x, bold, f.input), plain.Reverse(true), " ")
	} else {
		c.put(x, bold, f.text)
	}
	c.y++
}
