package top

import (
	"math"

	"github.com/gdamore/tcell/v2"
	"github.com/rivo/uniseg"

	"zebu/internal/text/nodename"
	"zebu/internal/text/terminal"
)

// Styles. If NO_COLOR is set, tcell reports a screen without colours.
var (
	plain = tcell.StyleDefault
	bold  = plain.Bold(true)
	dim   = plain.Dim(true)
	good  = plain.Foreground(tcell.ColorGreen)
	bad   = plain.Foreground(tcell.ColorRed)
)

// canvas draws lines from top to bottom. It cuts off what does not fit.
type canvas struct {
	screen        tcell.Screen
	width, height int
	y             int
}

// put draws text in the current line and returns the column after it.
func (c *canvas) put(x int, style tcell.Style, text string) int {
	text = terminal.Line(text)
	if c.screen.Colors() == 0 {
		style = style.Foreground(tcell.ColorDefault)
	}
	if c.y < c.height {
		c.screen.PutStrStyled(x, c.y, text, style)
	}
	return x + uniseg.StringWidth(text)
}

func (c *canvas) line(style tcell.Style, text string) {
	c.put(0, style, text)
	c.y++
}

func (c *canvas) freeLines() int { return max(0, c.height-c.y) }

type row struct {
	style tcell.Style
	cells []string
}

// table draws rows below headings, and marks the row with the index selected. It leaves out the
// columns that do not fit, except the last one.
func (c *canvas) table(headings []string, rows []row, selected int) {
	rows = append([]row{{dim, headings}}, rows...)
	widths := make([]int, len(headings))
	for _, r := range rows {
		for i, cell := range r.cells {
			widths[i] = max(widths[i], uniseg.StringWidth(terminal.Line(cell)))
		}
	}
	for n, r := range rows {
		if n > 0 && n-1 == selected {
			r.style = r.style.Bold(true)
			c.put(0, r.style, ">")
		}
		x := 2
		for i, cell := range r.cells {
			if x+widths[i] > c.width && i > 0 && i < len(widths)-1 {
				break
			}
			c.put(x, r.style, cell)
			x += widths[i] + 2
		}
		c.y++
	}
}

// list draws the names around the selected one in the free lines.
func (c *canvas) list(heading string, names []string, selected cursor) {
	from, to := selected.window(len(names), c.freeLines()-1)
	var rows []row
	for _, name := range names[from:to] {
		rows = append(rows, row{plain, []string{nodename.Decode(name)}})
	}
	c.table([]string{heading}, rows, int(selected)-from)
}

// errorLines draws an error in as many lines as it needs.
func (c *canvas) errorLines(err error) {
	for _, line := range wrap(err.Error(), c.width) {
		c.line(bad, line)
	}
}

var bars = []rune(" ▁▂▃▄▅▆▇█")

// graph draws a bar for each value from column x on. A bar of the value top has the full height.
// NaN leaves a gap.
func (c *canvas) graph(x, height int, values []float64, top float64) {
	for level := height - 1; level >= 0; level-- {
		line := make([]rune, len(values))
		for i, v := range values {
			eighths := 0
			if v > 0 {
				eighths = int(math.Ceil(v / top * float64(8*height)))
			} else if v == 0 {
				eighths = 1
			}
			line[i] = bars[min(8, max(0, eighths-8*level))]
		}
		c.put(x, good, string(line))
		c.y++
	}
}

func isOpenKey(e *tcell.EventKey) bool {
	return e.Key() == tcell.KeyRight || e.Key() == tcell.KeyEnter
}

func isCloseKey(e *tcell.EventKey) bool {
	return e.Key() == tcell.KeyLeft || e.Key() == tcell.KeyEscape
}

// cursor is the index of the selected row of a list.
type cursor int

// move moves the cursor in a list of n rows, and reports whether e is a key for that.
func (c *cursor) move(e *tcell.EventKey, n int) bool {
	step, ok := map[tcell.Key]int{
		tcell.KeyUp:   -1,
		tcell.KeyDown: 1,
		tcell.KeyPgUp: -10,
		tcell.KeyPgDn: 10,
		tcell.KeyHome: -n,
		tcell.KeyEnd:  n,
	}[e.Key()]
	*c = cursor(max(0, min(n-1, int(*c)+step)))
	return ok
}

// window returns the range of n rows that is shown in height lines.
func (c cursor) window(n, height int) (from, to int) {
	height = max(1, height)
	from = max(0, min(int(c)-height/2, n-height))
	return from, min(n, from+height)
}
