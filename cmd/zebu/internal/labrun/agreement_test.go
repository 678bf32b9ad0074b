package labrun

import (
	"bytes"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/lab"
	"zebu/lab/live"
	"zebu/lab/report"
	"zebu/test/harness/level"
)

// shown is what the live page gets for a run.
type shown struct {
	Over             bool
	Summary, Metrics []report.Figure
	Runs             []struct{ Outages []report.Outage }
}

func onPage(t *testing.T, name string, o *Options) (s shown) {
	handler, err := live.Handler()
	require.NoError(t, err)
	body, err := json.Marshal(map[string]any{
		"scenario":  name,
		"seed":      o.Seed,
		"protocols": o.Protocols,
		"actions":   []any{map[string]any{"do": "run", "for": 50_000}, map[string]any{"do": "end"}},
	})
	require.NoError(t, err)
	w := httptest.NewRecorder()
	handler.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/api/begin", bytes.NewReader(body)))
	require.Equal(t, http.StatusOK, w.Code, "%.200s", w.Body)
	require.NoError(t, json.Unmarshal(w.Body.Bytes(), &s))
	require.False(t, s.Over, "the scenario exceeds the page's limits")
	return s
}

// runWithReport returns the command's output and the report.
func runWithReport(t *testing.T, o *Options, args ...string) (out, page string) {
	o.Report = filepath.Join(t.TempDir(), "report.html")
	scenarios, err := o.Scenarios(args)
	require.NoError(t, err)
	var b strings.Builder
	require.NoError(t, o.Run(&b, io.Discard, scenarios))
	raw, err := os.ReadFile(o.Report)
	require.NoError(t, err)
	return b.String(), html.UnescapeString(string(raw))
}

func submatch(t *testing.T, text, format string, args ...any) string {
	t.Helper()
	m := regexp.MustCompile(fmt.Sprintf(format, args...)).FindStringSubmatch(text)
	require.NotNil(t, m, fmt.Sprintf(format, args...))
	return m[1]
}

func TestCommandPageAndReportAgree(t *testing.T) {
	names, seeds := []string{"split-votes", "far-follower", "leader-pause"}, []uint64{2}
	if !level.Short() {
		names, seeds = nil, []uint64{1, 2, 3}
		for _, sc := range lab.Scenarios() {
			names = append(names, sc.Name)
		}
	}
	for _, name := range names {
		for _, seed := range seeds {
			t.Run(fmt.Sprint(name, " ", seed), func(t *testing.T) {
				t.Parallel()
				o := &Options{Protocols: []string{lab.ZAB, lab.Raft}, Seed: seed, Seeds: 1}
				if level.Long() {
					o.Protocols = append(lab.Protocols(), lab.Systems()...)
				}
				checkAgreement(t, name, o)
			})
		}
	}
}

func checkAgreement(t *testing.T, name string, o *Options) {
	out, page := runWithReport(t, o, name)
	s := onPage(t, name, o)
	assert.Equal(t, strings.Contains(out, "\nWrite outage: "), s.Summary[0].Title == "Write outage")
	outages := 0
	for i, p := range o.Protocols {
		for _, f := range s.Summary {
			printed := submatch(t, out, `(?m)^%s:(?:.*,)? %s ([^,\n]+)`, f.Title, p)
			assert.Equal(t, printed, f.Values[i], f.Title)
		}
		for _, f := range s.Metrics {
			row := submatch(t, page, `<tr><th scope="row">%s</th>(.*)</tr>`, f.Title)
			cell := submatch(t, strings.Split(row, `<td class="n"`)[1+2*i], `>([^<\[]*)`)
			assert.Equal(t, f.Values[i], strings.TrimSpace(cell), f.Title)
		}
		longest, want := lab.Micros(-1), "-"
		for _, outage := range s.Runs[i].Outages {
			outages++
			if outage.To-outage.From > longest {
				longest, want = outage.To-outage.From, strings.TrimPrefix(outage.Length, "≥ ")
			}
			sentence := fmt.Sprintf("<li>%s has no leader that can commit for %s %s.",
				report.ProtocolName(p), outage.Length, outage.Cause)
			assert.True(t, strings.Contains(page, sentence), sentence)
			assert.Equal(t, outage.From, outage.Phases[0].From)
			assert.Equal(t, outage.To, outage.Phases[len(outage.Phases)-1].To)
		}
		if longest >= 0 || strings.Contains(out, "time to a leader") {
			row := submatch(t, out, `time to a leader +(.*)`)
			printed := regexp.MustCompile("  +").Split(row, -1)[i]
			assert.Equal(t, want, strings.TrimPrefix(printed, "≥ "), p)
		}
	}
	assert.Equal(t, outages, strings.Count(page, "has no leader that can commit for"))
}

func TestReportKeepsScenariosOfOneNameApart(t *testing.T) {
	file := filepath.Join(t.TempDir(), "steady.txt")
	require.NoError(t, os.WriteFile(file, []byte(lab.Lookup("steady").Text+"fsync 9ms\n"), 0o600))
	_, page := runWithReport(t, &Options{Protocols: []string{lab.ZAB}, Seeds: 1}, "steady", file)
	for _, want := range []string{
		"<section id=\"steady\" class=\"scenario\">\n<h2>Steady load</h2>",
		"<section id=\"steady-2\" class=\"scenario\">\n<h2>Steady load (2)</h2>",
		`rowspan="1"><a href="#steady-2">`,
	} {
		assert.True(t, strings.Contains(page, want), want)
	}
	assert.False(t, strings.Contains(page, "times what"))
}

func TestMissingDirectoryFailsBeforeTheRuns(t *testing.T) {
	path := filepath.Join(t.TempDir(), "none", "file")
	for _, o := range []Options{{Report: path}, {JSON: path}} {
		o.Protocols, o.Seeds = []string{lab.ZAB}, 1
		var out strings.Builder
		assert.ErrorContains(t, o.Run(&out, &out, []*lab.Scenario{lab.Lookup("steady")}), path)
		assert.Empty(t, out.String())
	}
}
