package top

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gdamore/tcell/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/client/connlist"
	"zebu/internal/client/fourletter"
	"zebu/internal/monitor/traffic"
	"zebu/proto"
)

// restarted returns the view of a server that restarts in a new epoch before the third sample.
func restarted() *ensembleView {
	v := &ensembleView{traffic: new(trafficView)}
	for i, s := range []struct {
		zxid       proto.Zxid
		count, sum int64
	}{{1, 10, 10}, {9, 30, 70}, {1 << 32, 2, 2}, {1 << 32, 2, 2}} {
		v.add(Sample{
			Time: time.Unix(int64(2*i), 0),
			Servers: []Server{{
				Summary: &fourletter.Summary{Zxid: s.zxid, Received: s.count},
				Monitor: fourletter.Values{"cnt_fsynctime": fmt.Sprint(s.count), "sum_fsynctime": fmt.Sprint(s.sum)},
			}},
		})
	}
	return v
}

func TestSeries(t *testing.T) {
	v := restarted()
	for name, want := range map[string]string{
		"requests":   "[10 NaN 0]",
		"all writes": "[4 NaN 0]",
		"fsync":      "[3 NaN NaN]",
		"stage log":  "[]",
	} {
		assert.Equal(t, want, fmt.Sprint(v.history[seriesKey{name: name}]), name)
	}
}

// TestSmallScreens checks that all views leave the last line for the help.
func TestSmallScreens(t *testing.T) {
	screen := tcell.NewSimulationScreen("")
	require.NoError(t, screen.Init())
	defer screen.Fini()
	ensemble, names := restarted(), []string{"a", "b", "c"}
	a := &app{views: []view{
		ensemble,
		&sessionsView{
			ensemble:   ensemble,
			addr:       "a",
			conns:      connlist.ParseCons(" /[::1]:1[1](sid=0x1)\n").All(),
			ephemerals: connlist.ParseDump("0x1:\n\t/a\n"),
		},
		&znodesView{node: &node{data: make([]byte, 500), children: names}, matches: names, selected: 2},
		&changesView{rows: []row{{plain, names}}},
		&watchesView{addr: "a", names: names, groups: map[string][]string{"a": names}},
		&keysView{etcd: new(Etcd), opened: "a", value: &value{data: make([]byte, 500)}, scroll: 99},
		&trafficView{last: &Traffic{Summary: &traffic.Summary{Clients: make([]traffic.Row, 30)}}},
	}}
	for a.current = range a.views {
		for size := 1; size < 16; size++ {
			screen.SetSize(size*size, size)
			a.render(screen)
			if text, _, _ := screen.Get(0, size-1); text != "q" {
				t.Errorf("%s with %d lines: the last begins with %q", titles[a.current], size, text)
			}
		}
	}
}

func TestDataLines(t *testing.T) {
	for data, want := range map[string]string{
		"[1]":     "[|  1|]",
		"日本語です":   "日本語|です",
		"ab\x1bc": `ab\u00|1bc`,
		"a\n\nb":  "a||b",
	} {
		assert.Equal(t, want, strings.Join(dataLines([]byte(data), automatic, 6), "|"), "%q", data)
	}
}

func TestManyWatchesAreNotListedAtOnce(t *testing.T) {
	v := &watchesView{ensemble: restarted()}
	v.ensemble.last.Servers[0].Monitor["watch_count"] = fmt.Sprint(maxListedWatches + 1)
	v.start(nil)
	assert.False(t, v.loading, "the view asks the server")
}
