package top

import (
	"unicode/utf8"

	"github.com/gdamore/tcell/v2"
)

const fieldHelp = "Enter apply   Esc cancel"

// field is a line of text that the user edits.
type field struct {
	text    string // as confirmed with Enter
	draft   string
	editing bool
}

func (f *field) begin() { f.draft, f.editing = "", true }

// edit applies a key to the draft, and reports whether the user has confirmed the text.
func (f *field) edit(e *tcell.EventKey) bool {
	switch e.Key() {
	case tcell.KeyEnter:
		f.text, f.editing = f.draft, false
		return true
	case tcell.KeyEscape:
		f.editing = false
	case tcell.KeyRune:
		f.draft += string(e.Rune())
	case tcell.KeyBackspace, tcell.KeyBackspace2:
		_, size := utf8.DecodeLastRuneInString(f.draft)
		f.draft = f.draft[:len(f.draft)-size]
	default:
	}
	return false
}

func (f *field) render(c *canvas, label string) {
	x := c.put(0, dim, label+": ")
	if f.editing {
		c.put(c.put(x, bold, f.draft), plain.Reverse(true), " ")
	} else {
		c.put(x, bold, f.text)
	}
	c.y++
}
