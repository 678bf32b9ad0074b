package timetravel_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/storage"
	"zebu/storage/backup"
	"zebu/storage/timetravel"
	"zebu/storage/timetravel/timetraveltest"
)

// recorder is a reader that describes its calls.
type recorder struct{ calls []string }

func (r *recorder) add(text string) error {
	r.calls = append(r.calls, text)
	return nil
}

func (r *recorder) Begin(run *timetravel.Run) error {
	return r.add(fmt.Sprintf("begin(keys %t)", run.Keys != nil))
}

func (r *recorder) Gap(timetravel.Gap) error { return r.add("gap") }

func (r *recorder) Txn(rec *storage.Record) error { return r.add(rec.Header.Zxid.String()) }

func open(t *testing.T, dir, logDir string) timetravel.Source {
	t.Helper()
	s, err := timetravel.Open(dir, logDir, "/")
	require.NoError(t, err)
	return s
}

func expectCalls(t *testing.T, s timetravel.Source, want string) {
	t.Helper()
	var r recorder
	err := s.Read(t.Context(), &r)
	if got := strings.Join(r.calls, " "); err != nil || got != want {
		t.Errorf("%v\n got %s\nwant %s", err, got, want)
	}
}

// threeLogs returns a directory with the logs 1, 3 and 100000001, and a snapshot before each.
func threeLogs(t *testing.T) *timetraveltest.Dir {
	d := timetraveltest.New(t)
	d.Create(1, "/a", false)
	d.Etcd(1, mvcc.NewRecord(&pb.PutRequest{Key: []byte("k")}))
	d.Snapshot()
	d.Create(1, "/a/b", false)
	d.Snapshot()
	d.Zxid, d.ClockError = proto.MakeZxid(1, 0), 3000 // the time follows the counter
	d.Multi(1, timetraveltest.Delete("/a/b"))
	return d
}

func TestRuns(t *testing.T) {
	for removed, want := range map[string]string{
		"nothing":       "begin(keys true) 0x1 0x2 0x3 0x100000001",
		"log.1":         "begin(keys false) 0x3 0x100000001",
		"log.[13]":      "begin(keys false) 0x100000001",
		"log.3":         "begin(keys true) 0x1 0x2 gap begin(keys false) 0x100000001",
		"log.100000001": "begin(keys true) 0x1 0x2 0x3",
		"snapshot.*":    "begin(keys false) 0x1 0x2 0x3 0x100000001",
	} {
		d := threeLogs(t)
		d.Remove(removed)
		expectCalls(t, open(t, d.Path, ""), want)
	}
}

// A member that joins at the beginning of the first epoch gets a snapshot with that zxid. It stands
// also for the etcd keys that the leader had as a standalone server.
func TestKeysOfJoinedMemberAreUnknown(t *testing.T) {
	d := timetraveltest.New(t)
	dir := filepath.Join(d.Path, "version-2")
	err := os.Rename(filepath.Join(dir, "snapshot.0"), filepath.Join(dir, "snapshot.100000000"))
	require.NoError(t, err)
	d.Zxid = proto.MakeZxid(1, 0)
	d.Etcd(1, mvcc.NewRecord(&pb.PutRequest{Key: []byte("k")}))
	expectCalls(t, open(t, d.Path, ""), "begin(keys false) 0x100000001")
}

func TestLogIsPurgedWhileItIsRead(t *testing.T) {
	d := threeLogs(t)
	s := open(t, d.Path, "")
	d.Remove("log.3")
	expectCalls(t, s, "begin(keys true) 0x1 0x2 gap begin(keys false) 0x100000001")
}

func TestSeparateLogDir(t *testing.T) {
	d, logs := threeLogs(t), t.TempDir()
	for _, name := range []string{"log.1", "log.3", "log.100000001"} {
		require.NoError(t, os.Rename(
			filepath.Join(d.Path, "version-2", name),
			filepath.Join(logs, name),
		))
	}
	_, err := timetravel.Open(d.Path, "", "/")
	assert.ErrorContains(t, err, "dataLogDir", "without the logs")
	expectCalls(t, open(t, d.Path, logs), "begin(keys true) 0x1 0x2 0x3 0x100000001")
}

func TestState(t *testing.T) {
	zxid := func(z proto.Zxid) backup.Target { return backup.Target{Zxid: &z} }
	at := func(ms int64) backup.Target { return backup.Target{Time: new(time.UnixMilli(ms))} }
	for _, c := range []struct {
		removed string
		target  backup.Target
		etcd    bool
		want    string // the zxid, and the nodes or the revision; or a part of the error
	}{
		{"nothing", backup.Target{}, false, "0x100000001 true false"},
		{"nothing", zxid(3), false, "0x3 true true"},
		{"snapshot.[23]", zxid(3), false, "0x3 true true"},
		{"nothing", at(2500), false, "0x2 true false"},
		{"nothing", at(999), false, "begin at 1970-01-01T00:00:01.000Z"},
		{"nothing", zxid(9), false, "do not contain zxid 0x9"},
		{"log.1", zxid(2), false, "0x2 true false"},
		{"snapshot.0", zxid(1), false, "no snapshot that leads to zxid 0x1"},
		{"nothing", zxid(1), true, "0x1 revision 1"},
		{"nothing", zxid(3), true, "0x3 revision 2"},
		{"log.1", zxid(3), true, "need a backup"},
	} {
		d := threeLogs(t)
		d.Remove(c.removed)
		s, err := open(t, d.Path, "").State(t.Context(), c.target, c.etcd, nil)
		got := fmt.Sprint(err)
		if err == nil && c.etcd {
			got = fmt.Sprint(s.Zxid, " revision ", s.Keys.Revision())
			_ = s.Close()
		} else if err == nil {
			got = fmt.Sprint(s.Zxid, s.Tree.Lookup("/a") != nil, s.Tree.Lookup("/a/b") != nil)
		}
		assert.Contains(t, got, c.want, "%+v", c)
	}
}

func TestSelection(t *testing.T) {
	for s, want := range map[timetravel.Selection]string{
		{Path: "/a"}:               "/a",
		{Path: "/a", Below: true}:  "/a /a/ /a/b",
		{Path: "/a/", Below: true}: "/a/ /a/b",
		{Path: "/a/"}:              "/a/",
		{Path: ".*"}:               "",
		{Path: "/a*"}:              "/a /a-b /a/ /a/b /a0",
		{Path: "\xff*"}:            "\xff\xff",

		{Path: "/a*", Literal: true}: "",
	} {
		var got []string
		for _, name := range []string{"/", "/a", "/a-b", "/a/", "/a/b", "/a0", "/b", "\xff\xff"} {
			if s.Names().Has(name) {
				got = append(got, name)
			}
		}
		assert.Equal(t, want, strings.Join(got, " "), "%+v selects %q", s, got)
	}
}

func TestSelectionOfRangesAndTimes(t *testing.T) {
	s := timetravel.Selection{Path: "/b", Below: true, Since: time.Unix(2, 0), Until: time.Unix(3, 0)}
	for r, want := range map[timetravel.Range]bool{
		{Key: "/a", End: "/b"}:   false,
		{Key: "/a", End: "/c"}:   true,
		{Key: "/b/x", End: "/c"}: true,
		{Key: "/b0"}:             false,
	} {
		assert.Equal(t, want, s.Names().Overlaps(r), "%q", r)
	}
	for second, want := range []bool{false, false, true, true, false} {
		assert.Equal(t, want, s.HasTime(time.Unix(int64(second), 0)), "at %d s", second)
	}
	assert.True(t, timetravel.Selection{}.HasTime(time.Unix(1, 0)))
	assert.Equal(t, "/app/b", timetravel.Selection{Path: "b/", Chroot: "/app"}.ForZnodes().Path)
}

func TestStateAfterClockStep(t *testing.T) {
	d := timetraveltest.New(t)
	for i, wrong := range []proto.Millis{0, 7200_000, 0, 0} {
		d.ClockError = wrong
		d.Create(1, fmt.Sprint("/n", i), false)
	}
	target := backup.Target{Time: new(time.UnixMilli(3500))}
	_, err := open(t, d.Path, "").State(t.Context(), target, false, nil)
	require.Error(t, err)
	assert.Regexp(t, `(?s)0x1 .*0x3 `, err.Error())

	target.Time = new(time.UnixMilli(1500))
	s, err := open(t, d.Path, "").State(t.Context(), target, false, nil)
	if err != nil || s.Zxid != 1 || s.ClockWarning == "" {
		t.Errorf("got %+v, %v; want zxid 0x1 and a warning", s, err)
	}
}
