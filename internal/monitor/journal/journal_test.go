package journal

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"zebu/internal/sys/vfs"
	"zebu/proto"
)

func texts(list []Event) (all []string) {
	for _, in := range list {
		all = append(all, in.Text)
	}
	return all
}

func expectTexts(t *testing.T, list []Event, want ...string) {
	t.Helper()
	assert.Equal(t, want, texts(list))
}

// The tests with synctest sleep only on its clock.

func TestFloodHidesNothingElse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.InfoLevel)
		j := NewJournal(zap.New(core))
		j.Record(Event{Kind: Election, Text: "election"})
		for port := range 1000 {
			j.Record(Event{Kind: SlowRequest, Client: fmt.Sprint("10.0.0.1:", port/100)})
		}
		j.Record(Event{Kind: SlowRequest, Client: "10.0.0.2:1", Text: "quiet"})
		const summary = "too many slow-request events: 970 omitted in "
		expectTexts(t, j.Latest(Query{Limit: 2}), "quiet", summary+"0 ms")
		time.Sleep(summaryDelay + time.Second)
		if n := logs.FilterMessage(summary + "5.0 s").Len(); n != 1 || logs.Len() != 33 {
			t.Errorf("%d summaries in %d lines, want 1 in 33", n, logs.Len())
		}

		for range 2000 {
			time.Sleep(time.Second)
			j.Record(Event{Kind: SlowRequest})
		}
		assert.Len(t, j.Latest(Query{Kinds: []Kind{SlowRequest}}), kinds[SlowRequest].keep,
			"are kept")
		expectTexts(t, j.Latest(Query{Kinds: []Kind{Election}}), "election")
	})
}

func TestTextsOfClientsStayOneShortLine(t *testing.T) {
	j := NewJournal(zap.NewNop())
	name := "/a\nb\x1b[2J" + strings.Repeat("é", 1<<16)
	users := Users([]proto.ID{{Scheme: "ip", ID: "::1"}, {Scheme: "digest", ID: "ann:HASH"}})
	j.Record(Event{Kind: Limit, Text: Who("c", users) + Quote(name) + name, Paths: []string{name}})
	in := j.Latest(Query{})[0]
	assert.NotRegexp(t, "[\n\x1b]", in.Text)
	require.LessOrEqual(t, len(in.Text), maxText)
	assert.LessOrEqual(t, len(in.Paths[0]), maxName)
	assert.Regexp(t, `^c \(ann\)"/a\\nb\\x1b`, in.Text)
}

func open(fs vfs.FS, dir string) *Journal {
	j := NewJournal(zap.NewNop())
	j.Open(fs, dir)
	return j
}

func expectFile(t *testing.T, dir string, want ...string) {
	t.Helper()
	list, err := ReadFile(dir, Query{})
	require.NoError(t, err)
	expectTexts(t, list, want...)
}

func TestFileOutlastsDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		path := filepath.Join(dir, FileName)
		j := open(vfs.OS, dir)
		j.Record(Event{Kind: Start, Text: "one"})
		synctest.Wait()
		expectFile(t, dir, "one") // without Close, as after kill -9
		j.Close()

		text, _ := os.ReadFile(path)
		damage := strings.Repeat("\x00", 3*maxLine) + "\n[]\n" + `{"kind":"start","te`
		require.NoError(t, os.WriteFile(path, append(text, damage...), 0o600))
		j = open(vfs.OS, dir)
		defer j.Close()
		j.Record(Event{Kind: Start, Text: "two"})
		synctest.Wait()
		expectFile(t, dir, "one", "two")

		_ = os.Remove(path)
		j.Record(Event{Kind: Start, Text: "three"})
		time.Sleep(time.Second)
		expectFile(t, dir, "one", "two", "three")
	})
}

// After a shutdown, the events must show it even if the machine is switched off immediately.
func TestEventsOutlastAPowerCutAfterClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewCrashing(func(int) int { return 1 }) // loses all unsynced data
		var want []string
		for _, text := range []string{"creates the file", "is appended"} {
			j := open(disk, "/")
			j.Record(Event{Kind: Start, Text: text})
			j.Close()
			disk.Crash()
			want = append(want, text)
			j = open(disk, "/")
			expectTexts(t, j.Latest(Query{}), want...)
			j.Close()
		}
	})
}

func TestFileStaysSmall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		j := open(vfs.OS, dir)
		j.Record(Event{Kind: Election, Text: "election"})
		for range 60 {
			time.Sleep(time.Minute)
			for range 50 {
				j.Record(Event{Kind: Members})
			}
		}
		j.Close()
		all, _ := ReadFile(dir, Query{})
		if len(all) > 1300 || all[0].Text != "election" {
			t.Errorf("%d lines, the first is %q; want at most 1300 and \"election\"",
				len(all), all[0].Text)
		}
	})
}

func TestFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Bool
		dir := t.TempDir()
		j := open(vfs.NewFaulty(vfs.OS, func(op vfs.Op, _ string) *vfs.Fault {
			if op == vfs.OpWrite && full.Load() {
				return &vfs.Fault{Err: syscall.ENOSPC, Short: 10}
			}
			return nil
		}), dir)
		defer j.Close()
		j.Record(Event{Kind: Link, Text: "one"})
		synctest.Wait()
		full.Store(true)
		j.Record(Event{Kind: Link, Text: "two"})
		time.Sleep(time.Minute)
		expectFile(t, dir, "one")
		expectTexts(t, j.Latest(Query{}), "one", "two")
		full.Store(false)
		time.Sleep(time.Minute)
		expectFile(t, dir, "one", "two")
	})
}

func TestFailedFsyncIsReported(t *testing.T) {
	f := &file{journal: NewJournal(zap.NewNop()), path: filepath.Join(t.TempDir(), "events"), lines: 1}
	f.fs = vfs.NewFaulty(vfs.OS, func(op vfs.Op, _ string) *vfs.Fault {
		if op == vfs.OpSync {
			return &vfs.Fault{Err: syscall.EIO}
		}
		return nil
	})
	require.NoError(t, os.WriteFile(f.path, nil, 0o600))
	assert.ErrorIs(t, f.append(true), syscall.EIO)
}

func TestDiskThatHangsHoldsUpNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		resume := make(chan struct{})
		defer synctest.Wait() // the writer must have ended before its directory is removed
		defer close(resume)
		j := open(vfs.NewFaulty(vfs.OS, func(op vfs.Op, _ string) *vfs.Fault {
			if op == vfs.OpWrite {
				<-resume
				return &vfs.Fault{Err: syscall.EIO}
			}
			return nil
		}), t.TempDir())
		for range 1000 {
			j.Record(Event{Kind: Link})
			time.Sleep(time.Second)
		}
		assert.Len(t, j.Latest(Query{}), kinds[Link].keep, "are kept")
		j.Close()
	})
}

func TestQuery(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0).UTC() }
	j := NewJournal(zap.NewNop())
	j.Record(Event{Kind: Session, Time: at(1), Text: "writer", Session: "0xab"})
	j.Record(Event{Kind: Election, Time: at(9), Text: "election", Millis: 5000})
	j.Record(Event{Kind: SessionExpired, Time: at(20), Text: "expiry", Session: "0xab"})
	for text, want := range map[string][]string{
		"":                           {"election", "expiry"},
		"session=00AB":               {"writer", "expiry"},
		"kind=session&kind=unknown":  {"writer"},
		"limit=1":                    {"expiry"},
		"until=1970-01-01T00:00:05Z": {"election"},
		"since=1970-01-01T00:00:10Z": {"expiry"},
	} {
		values, _ := url.ParseQuery(text)
		q, err := ParseQuery(values)
		values, _ = url.ParseQuery(q.Encode())
		again, _ := ParseQuery(values)
		require.NoError(t, err, text)
		assert.Equal(t, again, q, text)
		expectTexts(t, j.Latest(q), want...)
	}
	for _, text := range []string{"since=1h", "limit=-1", "session=x"} {
		values, _ := url.ParseQuery(text)
		_, err := ParseQuery(values)
		assert.Error(t, err, "%s is accepted", text)
	}
}

func TestRestrict(t *testing.T) {
	j := NewJournal(zap.NewNop())
	j.Record(Event{Kind: Election, Text: "election"})
	j.Record(Event{Kind: SlowRequest, Text: "key", Etcd: true})
	j.Record(Event{Kind: SlowRequest, Text: "znode"})
	no := errors.New("no")
	expectTexts(t, j.Answer(1, Query{}, nil, no).Events, "election", "znode")
	a := j.Answer(1, Query{Limit: 2}, no, nil)
	expectTexts(t, a.Events, "election", "key")
	assert.Len(t, a.Withheld, 1, "withheld")
}

func TestMergeKeepsTheLastContact(t *testing.T) {
	expiry := func(client string, silence proto.Millis) []Event {
		in := Event{Kind: SessionExpired, Session: "0x1", Client: client, Millis: silence}
		in.Time = time.Unix(2, 0)
		return []Event{in, {Kind: Link, Time: time.Unix(1, 0)}}
	}
	all := Merge([]Answer{
		{Server: 1, Events: expiry("", 0)},
		{Server: 2, Events: expiry("last", 4100)},
		{Server: 3, Events: expiry("earlier", 90_000)},
	})
	require.Len(t, all, 4)
	assert.EqualValues(t, 2, all[3].Server)
	assert.Equal(t, "last", all[3].Client)
}

func TestQueryOfSessionKeepsWhatWasLeftOut(t *testing.T) {
	q := Query{Sessions: []string{"0x1"}}
	assert.True(t, q.Matches(&Event{Kind: SessionExpired, Omitted: 3}),
		"the count of omitted expiries is hidden")
	assert.False(t, q.Matches(&Event{Kind: Link, Omitted: 3}),
		"the count of omitted links is shown")
}
