package timetravel_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/storage"
	"zebu/storage/backup"
	"zebu/storage/timetravel"
	"zebu/storage/timetravel/timetraveltest"
	"zebu/test/harness/must"
)

// The transactions of [newHistory] are at 1 to 8 seconds.
var historyZxids = []proto.Zxid{1, 2, 3, 4, 5, 6, 0x100000001, 0x100000002}

var historyACL = []proto.ACL{{Perms: proto.PermRead, ID: proto.ID{Scheme: "digest", ID: "a:b"}}}

// history has the contents of the files in a data directory.
type history map[string][]byte

// newHistory returns the logs 1, 3, 5 and 100000001, and the snapshots 0, 2, 4 and 6. The
// transaction at n seconds creates the znode /node-n.
func newHistory(t *testing.T) history {
	d := timetraveltest.New(t)
	for i, z := range historyZxids {
		d.Zxid, d.ClockError = z-1, 1000*(proto.Millis(i+1)-proto.Millis(z.Counter()))
		txn := proto.CreateTxn{Path: fmt.Sprint("/node-", i+1), Data: []byte("data"), ACL: historyACL}
		d.Txn(1, 1, proto.OpCreate, &txn)
		if z < 7 && z%2 == 0 {
			d.Snapshot()
		}
	}
	h, dir := history{}, filepath.Join(d.Path, "version-2")
	for _, e := range must.Get(os.ReadDir(dir))(t) {
		if strings.HasPrefix(e.Name(), "log.") || strings.HasPrefix(e.Name(), "snapshot.") {
			h[e.Name()] = must.Get(os.ReadFile(filepath.Join(dir, e.Name())))(t)
		}
	}
	return h
}

// write writes the files to a new directory, and applies changes that are separated by spaces:
//
//	-NAME      removes a file
//	NAME:TEXT  corrupts it at a text
//	NAME>NEW   renames it
//	NAME=TEXT  writes it
func (h history) write(t *testing.T, changes string) string {
	dir := t.TempDir()
	path := func(name string) string { return filepath.Join(dir, name) }
	for name, data := range h {
		timetraveltest.Write(t, path(name), string(data))
	}
	for change := range strings.FieldsSeq(changes) {
		if name, ok := strings.CutPrefix(change, "-"); ok {
			require.NoError(t, os.Remove(path(name)))
		} else if name, text, ok := strings.Cut(change, ":"); ok {
			corrupt(t, path(name), text)
		} else if name, to, ok := strings.Cut(change, ">"); ok {
			require.NoError(t, os.Rename(path(name), path(to)))
		} else if name, text, ok := strings.Cut(change, "="); ok {
			timetraveltest.Write(t, path(name), text)
		}
	}
	return dir
}

func corrupt(t *testing.T, path, text string) {
	data := must.Get(os.ReadFile(path))(t)
	require.Contains(t, string(data), text)
	data[bytes.Index(data, []byte(text))] ^= 1
	timetraveltest.Write(t, path, string(data))
}

// tracer is a reader that describes each run by the state before it, and each gap in full. Its call
// number failAt fails, if that is not 0.
type tracer struct {
	calls  []string
	failAt int
}

func (r *tracer) add(format string, args ...any) error {
	r.calls = append(r.calls, fmt.Sprintf(format, args...))
	if len(r.calls) == r.failAt {
		return assert.AnError
	}
	return nil
}

func (r *tracer) Begin(run *timetravel.Run) error { return r.add("from(%x)", int64(run.Before)) }

func (r *tracer) Txn(rec *storage.Record) error { return r.add("%x", int64(rec.Header.Zxid)) }

func (r *tracer) Gap(g timetravel.Gap) error {
	kind := "gap"
	if g.Damage != nil {
		kind = "corrupt"
	}
	return r.add("%s(%x,%x)", kind, int64(g.After), int64(g.Before))
}

// expectTrace checks the calls of a reader, and that the failure of any call ends the reading.
func expectTrace(t *testing.T, s timetravel.Source, want, name string) {
	t.Helper()
	var whole tracer
	assert.NoError(t, s.Read(t.Context(), &whole), name)
	assert.Equal(t, want, strings.Join(whole.calls, " "), name)
	for i, call := range whole.calls {
		r := tracer{failAt: i + 1}
		assert.ErrorIs(t, s.Read(t.Context(), &r), assert.AnError, "%s: at %s", name, call)
		assert.Len(t, r.calls, i+1, "%s: at %s", name, call)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	assert.ErrorIs(t, s.Read(ctx, &tracer{}), context.Canceled, name)
}

func TestEveryGapIsReported(t *testing.T) {
	const epoch1 = " 100000001 100000002"
	h := newHistory(t)
	for changes, want := range map[string]string{
		"log.3.gz=x log.3.tmp=x": "from(0) 1 2 3 4 5 6" + epoch1,
		"log.3:node-3":           "from(0) 1 2 corrupt(2,5) from(4) 5 6" + epoch1,
		"log.3:ZKLG":             "from(0) 1 2 corrupt(2,5) from(4) 5 6" + epoch1,
		"log.1:ZKLG":             "corrupt(0,3) from(2) 3 4 5 6" + epoch1,
		"log.100000001:node-7":   "from(0) 1 2 3 4 5 6 corrupt(6,0)",
		"-log.5 -log.100000001":  "from(0) 1 2 3 4 gap(4,0)",

		"-log.3 -snapshot.4": "from(0) 1 2 gap(2,5) from(0) 5 6" + epoch1,
		// The name of a leader's snapshot does not show where the previous epoch has ended.
		"snapshot.6>snapshot.100000000": "from(0) 1 2 3 4 5 6" + epoch1,
		"snapshot.6>snapshot.100000000 -log.5": "from(0) 1 2 3 4 gap(4,100000001) " +
			"from(100000000)" + epoch1,
		"snapshot.6:node-6 snapshot.6>snapshot.100000000 -log.5": "from(0) 1 2 3 4 " +
			"corrupt(4,100000001) from(100000000)" + epoch1,
		// A log ends where the next one begins, and a transaction counts only once.
		"log.5>log.4":                    "from(0) 1 2 3 gap(3,5) from(4) 5 6" + epoch1,
		"log.1>log.0 log.5>log.1 -log.3": "from(4) 5 6" + epoch1,
	} {
		expectTrace(t, open(t, h.write(t, changes), ""), want, changes)
	}
}

func TestCancelledReadOfASnapshotIsNoGap(t *testing.T) {
	for _, later := range []string{"", "-log.100000001"} {
		for allowed := range 2 { // calls of Pace after the last transaction of the epoch
			dir := newHistory(t).write(t, "snapshot.6>snapshot.100000000 "+later)
			ctx, cancel := context.WithCancel(t.Context())
			var r tracer
			pace := func() error {
				if slices.Contains(r.calls, "6") {
					allowed--
					if allowed == -1 {
						cancel()
						return ctx.Err() // only once, as in a server
					}
				}
				return nil
			}
			source := must.Get(timetravel.OpenLive(dir, "", timetravel.Live{Pace: pace}))(t)
			assert.ErrorIs(t, source.Read(ctx, &r), context.Canceled)
			assert.Equal(t, "from(0) 1 2 3 4 5 6", strings.Join(r.calls, " "))
			cancel()
		}
	}
}

func TestSnapshotThatIsPurgedMeanwhileIsNoGap(t *testing.T) {
	dir := newHistory(t).write(t, "snapshot.6>snapshot.100000000")
	source := must.Get(timetravel.OpenLive(dir, "", timetravel.Live{}))(t)
	require.NoError(t, os.Remove(filepath.Join(dir, "snapshot.100000000")))
	var r tracer
	require.NoError(t, source.Read(t.Context(), &r))
	assert.Equal(t, "from(0) 1 2 3 4 5 6 100000001 100000002", strings.Join(r.calls, " "))
}

func TestLogThatCannotBeReadIsAnError(t *testing.T) {
	dir := newHistory(t).write(t, "-log.100000001")
	require.NoError(t, os.Mkdir(filepath.Join(dir, "log.100000001"), 0o700))
	_, err := open(t, dir, "").State(t.Context(), backup.Target{}, false, nil)
	assert.Error(t, err)
}

// requireExact checks that a state has the znodes of exactly the transactions up to its zxid.
func requireExact(t *testing.T, s *timetravel.State, name string) {
	t.Helper()
	require.Contains(t, historyZxids, s.Zxid, name)
	for i, z := range historyZxids {
		n := timetravel.ZnodeAt(s.Tree, fmt.Sprint("/node-", i+1))
		require.Equal(t, z <= s.Zxid, n != nil, "%s: the znode of %v at %v", name, z, s.Zxid)
		if n != nil {
			require.Equal(t, "data", string(n.Data), name)
			require.Equal(t, historyACL, n.ACL, name)
		}
	}
}

func TestStateOfIncompleteDirectory(t *testing.T) {
	zxid := func(z proto.Zxid) backup.Target { return backup.Target{Zxid: &z} }
	at := func(ms int64) backup.Target { return backup.Target{Time: new(time.UnixMilli(ms))} }
	h, last := newHistory(t), backup.Target{}
	const tail = 54 // the digest and the last zxid, which older versions of ZooKeeper do not write
	h["snapshot.4"] = h["snapshot.4"][:len(h["snapshot.4"])-tail]
	for _, tt := range []struct {
		changes string
		target  backup.Target
		want    string // the zxid, the time, and whether it may be uncommitted; or part of the error
	}{
		{"", last, "0x100000002 8000 false"},
		{"", at(3500), "0x3 3500 false"},
		{"", at(9000), "0x100000002 8000 false"},
		{"", zxid(7), "do not contain zxid 0x7"},
		{"", zxid(0), "do not contain zxid 0x0"},
		{"currentEpoch=1", last, "0x100000002 8000 true"},
		{"currentEpoch=1", zxid(3), "0x3 3000 false"},
		{"currentEpoch=2", last, "0x100000002 8000 false"},
		{"-log.3", last, "0x100000002 8000 false"},
		{"-log.3", at(4500), "0x2 2000 false"}, // it may not be the state at that time
		{"-log.3", at(1500), "0x1 1500 false"},
		{"-log.3", at(5500), "0x5 5500 false"},
		{"-log.3", zxid(2), "0x2 2000 false"},
		{"-log.3", zxid(3), "do not contain zxid 0x3"},
		{"-log.3", zxid(4), "0x4 5000 false"},
		{"-log.3 -snapshot.4", zxid(5), "no snapshot that leads to zxid 0x5"},
		{"-log.5 -log.100000001", last, "missing after 0x4; the last state before that"},
		{"-log.5 -log.100000001", zxid(4), "0x4 4000 false"},
		{"log.3:node-3", at(3500), "missing between 0x2 and 0x5: "},
		{"log.100000001:node-7", last, "missing after 0x6: "},
		{"snapshot.6:node-6 snapshot.4:node-4", last, "0x100000002 8000 false"},
		{"-log.1 -log.3 snapshot.4:node-4", zxid(5), "snapshot.4: "},
		{"-log.1 -log.3 -log.5 snapshot.6:node-6", last, "no snapshot that leads"},
		{"-log.5 snapshot.6:node-6 snapshot.6>snapshot.100000000", last, "no snapshot that leads"},
		// ZooKeeper's snapshots can have the effects of transactions after their names.
		{"snapshot.4>snapshot.3", zxid(3), "0x3 3000 false"},
		{"snapshot.4>snapshot.3 -snapshot.0 -snapshot.2", zxid(3), "no snapshot that leads"},
		{"snapshot.4>snapshot.3 -snapshot.0 -snapshot.2", zxid(4), "0x4 4000 false"},
		{"-log.1 -log.3 -log.5 log.100000001=", last, "contain no transaction"},
	} {
		s, err := open(t, h.write(t, tt.changes), "").State(t.Context(), tt.target, false, nil)
		got := fmt.Sprint(err)
		if err == nil {
			requireExact(t, s, tt.changes)
			got = fmt.Sprint(s.Zxid, s.Time.UnixMilli(), s.MayBeUncommitted)
		}
		assert.Contains(t, got, tt.want, tt.changes)
	}
}

// Each state takes several passes over the logs, and a running server can change them at any time.
func TestLogChangesWhileAStateIsLoaded(t *testing.T) {
	h := newHistory(t)
	dir := h.write(t, "-snapshot.0 -log.1 -snapshot.4 snapshot.6:node-6")
	for _, name := range []string{"snapshot.2", "log.3", "log.5", "log.100000001"} {
		path, refusals := filepath.Join(dir, name), 0
		for n, calls := 1, 1; n <= calls; n += 2 {
			calls = 0
			purge := func() error {
				calls++
				if calls == n {
					return os.Remove(path)
				}
				return nil
			}
			source := must.Get(timetravel.OpenLive(dir, "", timetravel.Live{Pace: purge}))(t)
			s, err := source.State(t.Context(), backup.Target{Zxid: &historyZxids[7]}, false, nil)
			if err == nil {
				requireExact(t, s, fmt.Sprint(name, " purged at call ", n))
			} else {
				refusals++
			}
			timetraveltest.Write(t, path, string(h[name]))
		}
		assert.Positive(t, refusals, name)
	}
}

func TestCancelledLoadReturnsNoState(t *testing.T) {
	dir := newHistory(t).write(t, "")
	for n := 1; ; n++ {
		calls := 0
		pace := func() error {
			calls++
			if calls == n {
				return context.Canceled
			}
			return nil
		}
		source := must.Get(timetravel.OpenLive(dir, "", timetravel.Live{Pace: pace}))(t)
		s, err := source.State(t.Context(), backup.Target{Time: new(time.Unix(3, 0))}, false, nil)
		if err != nil {
			require.ErrorIs(t, err, context.Canceled)
			continue
		}
		requireExact(t, s, fmt.Sprint("at call ", n))
		require.EqualValues(t, 3, s.Zxid, "at call %d", n)
		if calls < n {
			return
		}
	}
}

func TestLiveLeavesOutUncommittedTransactions(t *testing.T) {
	dir := newHistory(t).write(t, "")
	for _, z := range historyZxids {
		source := must.Get(timetravel.OpenLive(dir, "", timetravel.Live{Committed: z}))(t)
		s := must.Get(source.State(t.Context(), backup.Target{}, false, nil))(t)
		assert.Equal(t, z, s.Zxid)
		requireExact(t, s, "")
	}
}

// A restore from the directory of another server would bring back the wrong data.
func TestOpenDoesNotGuessTheDirectory(t *testing.T) {
	h, root := newHistory(t), t.TempDir()
	for i, name := range []string{"a", "b"} {
		_, err := timetravel.Open(root, "", "/")
		require.Equal(t, i == 1, err == nil, "with %d directories: %v", i, err)
		require.NoError(t, os.CopyFS(filepath.Join(root, name, "version-2"), os.DirFS(h.write(t, ""))))
	}
	_, err := timetravel.Open(root, "", "/")
	assert.ErrorContains(t, err, "several data directories")
	_, err = timetravel.Open(filepath.Join(root, "a"), filepath.Join(root, "missing"), "/")
	assert.ErrorIs(t, err, os.ErrNotExist, "a wrong dataLogDir")
	_, err = timetravel.OpenLive(t.TempDir(), "", timetravel.Live{})
	assert.ErrorContains(t, err, "neither a data directory")
}
