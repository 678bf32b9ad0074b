package timeline

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/internal/monitor/journal"
	"zebu/proto"
)

// member returns a source with a clock that is ahead by skew.
func member(name string, id proto.ServerID, skew time.Duration, all ...journal.Event) Source {
	j := journal.NewJournal(zap.NewNop())
	for _, in := range all {
		j.Record(in)
	}
	return Source{name, func(_ context.Context, q journal.Query) (journal.Answer, error) {
		a := j.Answer(id, q, nil, errors.New("no root"))
		a.Now = a.Now.Add(skew)
		return a, nil
	}}
}

func TestTimelineSaysWhatItLacks(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	sources := []Source{
		member("one", 1, 0,
			journal.Event{Time: at(2), Kind: journal.SessionExpired, Session: "0x2", Text: "gone"},
			journal.Event{Time: at(3), Kind: journal.SlowRequest, Text: "first"},
			journal.Event{Time: at(5), Kind: journal.SlowRequest, Text: "a\nb"}),
		member("one again", 1, 0, journal.Event{Kind: journal.Link}),
		member("two", 2, -time.Hour,
			journal.Event{Time: at(1), Kind: journal.Session, Session: "0x2", Client: "c:1"},
			journal.Event{Time: at(4), Kind: journal.Limit, Etcd: true}),
		{"three", func(context.Context, journal.Query) (a journal.Answer, err error) {
			return a, errors.New("down\x1b")
		}},
	}
	line := Collect(t.Context(), sources, journal.Query{})
	line.KeepLatest(1)
	var out strings.Builder
	require.NoError(t, errors.Join(line.WriteText(&out), line.Err()))
	const want = `TIME                      SERVER  KIND             EVENT
1970-01-01T00:00:02.000Z  1       session-expired  gone; its client was c:1
1970-01-01T00:00:05.000Z  1       slow-request     a\nb
# could not query three: down\u001b
# two withholds events about etcd clients: no root
# the clock of two is 1h0m0s behind this host's, and so are its timestamps
# not shown: 1 earlier event of kind slow-request; --limit 0 shows all
`
	assert.Equal(t, want, out.String())
	assert.Error(t, Collect(t.Context(), sources[3:], journal.Query{}).Err(),
		"no error without an answer")
}

func TestLeaseWithTheSameIDHasItsOwnClient(t *testing.T) {
	record := func(at int64, kind journal.Kind, client string) journal.Event {
		return journal.Event{Time: time.Unix(at, 0), Kind: kind, Session: "0x7", Client: client}
	}
	source := member("one", 1, 0, record(1, journal.Lease, "first:1"),
		record(9, journal.LeaseExpired, ""), record(10, journal.Lease, "second:1"))
	all := Collect(t.Context(), []Source{source}, journal.Query{}).Entries
	require.Len(t, all, 1)
	assert.Equal(t, "first:1", all[0].Client)
}

func TestSummaryHasTheIncidentsThatMentionAText(t *testing.T) {
	slow := func(at int64, text string) journal.Event {
		return journal.Event{Time: time.Unix(at, 0), Kind: journal.SlowRequest, Text: text}
	}
	source := member("one", 1, 0, slow(0, "/a"), slow(60, "/a"), slow(62, "/b"), slow(200, "/b"))
	var out strings.Builder
	err := Collect(t.Context(), []Source{source}, journal.Query{}).Summarize("/A", 1).WriteText(&out)
	const want = `TIME                      LASTED  EVENTS  INCIDENT
1970-01-01T00:01:00.000Z  2.0 s   2       2 requests were slow
# not shown: 1 earlier incident; --limit 0 shows all
`
	if err != nil || out.String() != want {
		t.Errorf("got the error %v and\n%s\nwant\n%s", err, &out, want)
	}
	all := Collect(t.Context(), []Source{source}, journal.Query{})
	for kind, want := range map[journal.Kind]int{journal.SlowRequest: 3, journal.Start: 0} {
		if got := len(all.Summarize("", 0, kind).incidents); got != want {
			t.Errorf("got %d incidents with the kind %s, want %d", got, kind, want)
		}
	}
}
