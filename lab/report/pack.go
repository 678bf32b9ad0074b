package report

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"fmt"

	"zebu/lab"
)

// packedRun is a run in the form that the page contains. The events are stored as columns of small
// numbers, which compress to a few bytes per event. Each event is stored as the difference to a
// similar one. For the arrival of a message this is the event Send, otherwise the last event of the
// same kind. assets/unpack.js reverses this.
type packedRun struct {
	Protocol string        `json:"protocol"`
	Focus    string        `json:"focus"`
	Seed     uint64        `json:"seed"`
	Servers  int           `json:"servers"`
	Duration lab.Micros    `json:"duration"`
	Marks    []lab.Mark    `json:"marks"`
	Outages  []Outage      `json:"outages"`
	Gaps     []Window      `json:"gaps"`   // parts of the run without routine events
	Hidden   bool          `json:"hidden"` // the run is not shown at first
	Commands []lab.Command `json:"commands"`
	Strings  []string      `json:"strings"` // Kind, Name and Note are indexes into it
	// Columns has a column for each field. colAt is the time since the previous event. colSend is
	// 0, except for arrivals: there it is 1 plus the number of newer messages that are still in
	// transit. The other columns have differences.
	Columns [][]int64 `json:"columns"`
}

// Indexes of the columns of a packed run.
const (
	colKind = iota
	colAt
	colSend
	colDur
	colServer
	colPeer
	colEpoch
	colIndex
	colName
	colMsg
	colBytes
	colClient
	colCommand
	colNote
	columns
)

// columnWriter converts events to columns.
type columnWriter struct {
	strings  []string
	indexes  map[string]int64
	columns  [][]int64
	at       lab.Micros
	last     map[lab.Kind]lab.Event
	inFlight []lab.Event // messages in transit
}

func pack(r lab.Run) packedRun {
	outages := Outages(r)
	r, gaps := reduce(r, outages, maxEvents)
	w := columnWriter{
		indexes: map[string]int64{},
		columns: make([][]int64, columns),
		last:    map[lab.Kind]lab.Event{},
	}
	w.stringIndex("")
	for i := range w.columns {
		w.columns[i] = make([]int64, 0, len(r.Events))
	}
	for _, e := range r.Events {
		w.add(e)
	}
	return packedRun{
		Protocol: r.Protocol,
		Seed:     r.Seed,
		Servers:  r.Servers,
		Duration: r.Duration,
		Marks:    Steps(r.Marks),
		Focus:    r.Focus,
		Outages:  outages,
		Gaps:     gaps,
		Commands: r.Commands,
		Strings:  w.strings,
		Columns:  w.columns,
	}
}

// stringIndex returns the index of s in the table of strings. It adds s if it is new.
func (w *columnWriter) stringIndex(s string) int64 {
	n, ok := w.indexes[s]
	if !ok {
		n = int64(len(w.strings))
		w.strings = append(w.strings, s)
		w.indexes[s] = n
	}
	return n
}

func (w *columnWriter) add(e lab.Event) {
	base, of := w.last[e.Kind], int64(0)
	if e.Kind == lab.Send {
		base.Msg++ // messages are numbered in the order in which they are sent
	}
	if e.Kind == lab.Recv || e.Kind == lab.Lost {
		for back := 1; back <= len(w.inFlight); back++ {
			i := len(w.inFlight) - back
			if s := w.inFlight[i]; s.Msg == e.Msg {
				base, of = s, int64(back)
				base.Server, base.Peer = s.Peer, s.Server
				w.inFlight = append(w.inFlight[:i], w.inFlight[i+1:]...)
				break
			}
		}
	}
	row := [columns]int64{
		colKind:    w.stringIndex(string(e.Kind)),
		colAt:      int64(e.At - w.at),
		colSend:    of,
		colDur:     int64(e.Dur - base.Dur),
		colServer:  int64(e.Server - base.Server),
		colPeer:    int64(e.Peer - base.Peer),
		colEpoch:   e.Epoch - base.Epoch,
		colIndex:   e.Index - base.Index,
		colName:    w.stringIndex(e.Name) - w.stringIndex(base.Name),
		colMsg:     e.Msg - base.Msg,
		colBytes:   int64(e.Bytes - base.Bytes),
		colClient:  int64(e.Client - base.Client),
		colCommand: int64(e.Command - base.Command),
		colNote:    w.stringIndex(e.Note) - w.stringIndex(base.Note),
	}
	for i, v := range row {
		w.columns[i] = append(w.columns[i], v)
	}
	w.at = e.At
	w.last[e.Kind] = e
	if e.Kind == lab.Send {
		w.inFlight = append(w.inFlight, e)
	}
}

// compress returns v as compressed JSON in base64.
func compress(v any) (string, error) {
	raw, err := json.Marshal(v)
	if err != nil {
		return "", fmt.Errorf("encode the events: %w", err)
	}
	var b bytes.Buffer
	z, err := gzip.NewWriterLevel(&b, gzip.DefaultCompression)
	if err == nil {
		_, err = z.Write(raw)
	}
	if err == nil {
		err = z.Close()
	}
	if err != nil {
		return "", fmt.Errorf("compress the events: %w", err)
	}
	return base64.StdEncoding.EncodeToString(b.Bytes()), nil
}
