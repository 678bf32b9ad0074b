package report

import (
	"bytes"
	"cmp"
	"fmt"
	"image"
	"image/color"
	"image/draw"
	"image/png"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/browser"
)

// renderImage returns a scenario's diagram as a PNG file in base64. It shows the protocols that are
// in the article's name.
const renderImage = `(() => {
	const d = lab.diagrams.get(%q);
	for (const p of d.panels) p.hidden = !%q.includes(p.trace.protocol);
	if (d.subject.focus !== "leader") d.chart = new lab.OutageChart([]);
	d.paint(1.5, 900);
	return d.canvas.toDataURL().split(",")[1];
})()`

// checkImages checks that the pictures of an article exist and are small. With -update it draws
// them first. A picture is named after its article and its scenario.
func checkImages(t *testing.T, a article) {
	var b *browser.Browser
	if *update {
		b = browser.ForTest(t)
	}
	pictures := regexp.MustCompile(`lab/` + a.name + `-([\w-]+)\.png`)
	for _, m := range pictures.FindAllStringSubmatch(a.text(t), -1) {
		if *update {
			require.NoError(t, os.WriteFile(docs+m[0], drawImage(t, b, a, m[1]), 0o644))
		}
		info, err := os.Stat(docs + m[0])
		require.NoError(t, err)
		if info.Size() > 100_000 {
			t.Errorf("%s has %d bytes, want at most 100,000", m[0], info.Size())
		}
	}
}

// drawImage runs a scenario, and returns its diagram as a PNG file.
func drawImage(t *testing.T, b *browser.Browser, a article, scenario string) []byte {
	path := filepath.Join(t.TempDir(), "report.html")
	require.NoError(t, os.WriteFile(path, []byte(a.report(t, scenario, 1)), 0o644))
	page, err := b.Open("file://"+path, 1280, 900)
	require.NoError(t, err)
	require.NoError(t, page.Await(`document.documentElement.dataset.drawn === "all"`, 120))
	var raw []byte
	require.NoError(t, page.Eval(fmt.Sprintf(renderImage, scenario, a.name), &raw))
	return reduceColours(t, raw)
}

// reduceColours makes a PNG file smaller. It groups similar colours and keeps the largest groups.
func reduceColours(t *testing.T, raw []byte) []byte {
	full, err := png.Decode(bytes.NewReader(raw))
	require.NoError(t, err)
	type group struct{ r, g, b, n uint32 }
	groups := make([]group, 1<<12)
	for y := range full.Bounds().Dy() {
		for x := range full.Bounds().Dx() {
			r, g, b, _ := full.At(x, y).RGBA()
			sum := &groups[r>>12<<8|g>>12<<4|b>>12]
			*sum = group{sum.r + r>>8, sum.g + g>>8, sum.b + b>>8, sum.n + 1}
		}
	}
	slices.SortStableFunc(groups, func(a, b group) int { return cmp.Compare(b.n, a.n) })
	var palette color.Palette
	for _, g := range groups[:96] {
		n := max(g.n, 1)
		palette = append(palette, color.RGBA{uint8(g.r / n), uint8(g.g / n), uint8(g.b / n), 255})
	}
	small := image.NewPaletted(full.Bounds(), palette)
	draw.Draw(small, small.Rect, full, image.Point{}, draw.Src)
	var out bytes.Buffer
	require.NoError(t, (&png.Encoder{CompressionLevel: png.BestCompression}).Encode(&out, small))
	return out.Bytes()
}
