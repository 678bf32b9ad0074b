package timetravel_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/storage/backup"
	"zebu/storage/timetravel"
	"zebu/storage/timetravel/timetraveltest"
	"zebu/test/harness/must"
)

// laterCounters describes the counters after a state, and the warning.
func laterCounters(t *testing.T, source timetravel.Source, z proto.Zxid) string {
	s := must.Get(source.State(t.Context(), backup.Target{Zxid: &z}, false, noProgress))(t)
	defer s.Close()
	return fmt.Sprint(s.LaterCounters(t.Context(), source))
}

func TestLaterCountersInLogs(t *testing.T) {
	d := timetraveltest.New(t)
	for _, path := range []string{"/q", "/c", "/t", "/failed", "/new"} {
		d.Create(1, path, false)
	}
	create := func(path string, counter int32) proto.SubTxn {
		txn := proto.CreateTxn{Path: path, ACL: historyACL, ParentCVersion: counter}
		return proto.SubTxn{Type: proto.OpCreate2, Data: txn.Append(nil)}
	}
	d.Multi(1, timetraveltest.Delete("/t")) // zxid 6
	d.Multi(1, create("/t", 0), create("/new/a", 1))
	d.Multi(1, create("/q/a", 7), timetraveltest.Delete("/q/a"), timetraveltest.Delete("/q"))
	d.Multi(1, create("/q", 0), create("/q/a", 1))
	d.Txn(1, 1, proto.OpCreateContainer, &proto.CreateContainerTxn{Path: "/c/a", ParentCVersion: 2})
	d.Txn(1, 1, proto.OpCreateTTL, &proto.CreateTTLTxn{Path: "/t/a", ParentCVersion: 3, TTL: 9})
	d.Multi(1, create("/failed/a", 1), proto.SubTxn{Type: proto.OpError, Data: proto.AppendInt32(nil, -101)})
	source := open(t, d.Path, "")
	assert.Equal(t, "map[/c:2 /q:7 /t:3] <nil>", laterCounters(t, source, 4))
	assert.Equal(t, "map[/c:2 /t:3] <nil>", laterCounters(t, source, 9))

	undone := must.Get(timetravel.Undo{Before: 5, Through: 6}.Load(t.Context(), source, noProgress))(t)
	assert.EqualValues(t, 3, must.Get(undone.LaterCounters(t.Context(), source))(t)["/t"])
}

func TestLaterCountersAfterAGap(t *testing.T) {
	d := timetraveltest.New(t)
	d.Create(1, "/q", false)
	for i := range int32(3) { // each has its own log, and then a snapshot
		d.Snapshot()
		d.Txn(1, 1, proto.OpCreate, &proto.CreateTxn{Path: fmt.Sprint("/q/item-", i), ParentCVersion: i + 1})
	}
	d.Snapshot()
	d.Create(1, "/other", false)
	file := func(name string) string { return filepath.Join(d.Path, "version-2", name) }
	after := func(z proto.Zxid) string { return laterCounters(t, open(t, d.Path, ""), z) }
	corrupt(t, file("log.4"), "item-2")
	assert.Regexp(t, `^map\[/q:3\] ?sequence numbers .* between 0x3 and 0x5: `, after(1))
	assert.Equal(t, "map[] <nil>", after(5), "the gap is before the state")
	corrupt(t, file("snapshot.4"), "item-2")
	assert.Regexp(t, `^map\[/q:2\] ?sequence numbers `, after(1))
}

func TestLaterCountersInBackups(t *testing.T) {
	all := newSeries(t, "0-3", "3-3", "6-6")
	assert.Regexp(t, `^map\[/:4\] ?sequence .* between 0x3 and 0x7$`, laterCounters(t, all.open(t, "0-3 3-3 6-6"), 3))
	assert.Equal(t, "map[] <nil>", laterCounters(t, all.open(t, "0-3 6-6"), 6))
}

func TestLaterCountersAfterDamage(t *testing.T) {
	all := newSeries(t, "0-3", "3-6", "6-6", "6-7")
	assert.Equal(t, "map[/:5] <nil>", laterCounters(t, all.open(t, "0-3 3-6 6-6 6-7"), 3))
	assert.Equal(t, "map[/:5] <nil>", laterCounters(t, all.open(t, "3-6:node-4 6-7"), 6))

	snapshot := filepath.Join(all["6-6"].Path, backup.ZnodesFile)
	require.NoError(t, os.WriteFile(snapshot, make([]byte, all["6-6"].Znodes.Size), 0o600))
	all["6-7"].Manifest = *all["6-7"].WithoutLog() // only its snapshot has the counter
	require.NoError(t, all["6-7"].SaveManifest())
	got := laterCounters(t, all.open(t, "0-3 3-6:node-4 6-6 6-7"), 3)
	assert.Regexp(t, `^map\[/:4\] ?sequence .* corrupt`, got)
}

func TestLaterCountersOfDivergedBackups(t *testing.T) {
	all := newSeries(t, "0-3", "3-6", "4-5")
	rolledBack := all["4-5"]
	rolledBack.First.Time = rolledBack.First.Time.Add(time.Hour)
	require.NoError(t, rolledBack.SaveManifest())
	assert.Regexp(t, `^map\[/:4\] ?sequence .* two histories.* 000002-.* 000003-`,
		laterCounters(t, all.open(t, "0-3 3-6 4-5"), 3))
}

func TestLaterCountersFetchOnlyTheNeededSnapshots(t *testing.T) {
	names := []string{"0-2", "2-3", "3-6", "4-5", "6-7", "5-6"}
	all, d := newSeries(t, names...), new(backup.Dir)
	all["5-6"].First.Time = all["5-6"].First.Time.Add(time.Hour) // after a rollback
	for _, name := range names {
		d.Backups = append(d.Backups, all[name])
	}
	needsZnodes := map[string]bool{}
	fetch := func(_ context.Context, b *backup.Backup, znodes bool) (*backup.Backup, error) {
		needsZnodes[names[b.Number-1]] = znodes
		return b, nil
	}
	s := must.Get(all.open(t, "2-3").State(t.Context(), backup.Target{}, false, noProgress))(t)
	defer s.Close()
	_, err := s.LaterCounters(t.Context(), timetravel.Remote(d, fetch, nil))
	assert.ErrorIs(t, err, backup.ErrTwoHistories)
	want := map[string]bool{"3-6": false, "4-5": false, "6-7": true, "5-6": true}
	assert.Equal(t, want, needsZnodes)
}

func TestLaterCountersAfterARollbackToBeforeTheState(t *testing.T) {
	all := newSeries(t, "0-6", "2-5")
	all["2-5"].First.Time = all["2-5"].First.Time.Add(time.Hour)
	s := must.Get(all.open(t, "0-6").State(t.Context(), backup.Target{}, false, noProgress))(t)
	defer s.Close()
	corrupt(t, filepath.Join(all["0-6"].Path, backup.LogFile), "node-4") // it has a higher counter
	d := &backup.Dir{Backups: []*backup.Backup{all["0-6"], all["2-5"]}}
	counters, err := s.LaterCounters(t.Context(), timetravel.Remote(d, nil, nil))
	assert.ErrorIs(t, err, backup.ErrTwoHistories)
	assert.EqualValues(t, 3, counters["/"])
}

func TestLaterCountersBesideTheNamedBackup(t *testing.T) {
	all := newSeries(t, "0-2", "2-3", "3-5", "5-6", "6-7")
	all["6-7"].Series = "other"
	require.NoError(t, all["6-7"].SaveManifest())
	dir := all.copy(t, "0-2 2-3 3-5 5-6 6-7")
	path := func(name string) string { return filepath.Join(dir, all[name].Name()) }
	after := func(path string) string { return laterCounters(t, open(t, path, ""), 3) }

	copied, link := filepath.Join(dir, "copy"), filepath.Join(t.TempDir(), "link")
	require.NoError(t, os.CopyFS(copied, os.DirFS(path("2-3"))))
	require.NoError(t, os.Symlink(path("2-3"), link))
	t.Chdir(path("2-3"))
	for _, name := range []string{path("2-3"), path("2-3") + "/", ".", copied, link} {
		assert.Equal(t, "map[/:4] <nil>", after(name), name)
	}
	t.Chdir(dir)
	archived := filepath.Join(t.TempDir(), all["2-3"].Name())
	require.NoError(t, os.Rename(path("2-3"), archived))
	require.NoError(t, os.Symlink(archived, path("2-3")))
	assert.Equal(t, "map[] <nil>", after(archived))
	assert.Equal(t, "map[/:4] <nil>", after(path("2-3")+"/"))

	corrupt(t, filepath.Join(path("0-2"), "backup.json"), "test")
	assert.Regexp(t, `^map\[/:4\] ?sequence .*000001-.* corrupt`, after(path("2-3")))
	require.NoError(t, os.RemoveAll(path("0-2")))
	corrupt(t, filepath.Join(path("5-6"), "backup.json"), "test")
	assert.Regexp(t, `^map\[/:3\] ?sequence .*000004-.* corrupt`, after(path("2-3")))
}

func TestLaterCountersInAnEarlierBackup(t *testing.T) {
	all := newSeries(t, "0-5", "2-3")
	named := filepath.Join(all.copy(t, "0-5 2-3"), all["2-3"].Name())
	assert.Equal(t, "map[/:3] <nil>", laterCounters(t, open(t, named, ""), 3))
}

func TestLaterCountersAfterAFork(t *testing.T) {
	all := newSeries(t, "0-5", "3-6", "4-4")
	all["3-6"].Number = 1
	require.NoError(t, all["3-6"].SaveManifest())
	named := filepath.Join(all.copy(t, "0-5 3-6"), all["3-6"].Name())
	got := laterCounters(t, open(t, named, ""), 6)
	assert.Regexp(t, `^map\[/:4\] ?sequence .* two histories`, got)

	var snapshots []*backup.Backup
	fetch := func(_ context.Context, b *backup.Backup, znodes bool) (*backup.Backup, error) {
		if znodes {
			snapshots = append(snapshots, b)
		}
		return b, nil
	}
	list := []*backup.Backup{all["0-5"], all["3-6"], all["4-4"]}
	s := must.Get(all.open(t, "0-5").State(t.Context(), backup.Target{}, false, noProgress))(t)
	defer s.Close()
	_, err := s.LaterCounters(t.Context(), timetravel.Remote(&backup.Dir{Backups: list}, fetch, nil))
	assert.ErrorIs(t, err, backup.ErrTwoHistories)
	assert.Equal(t, list, snapshots, "the last backup may belong to either history")
}

func TestLaterCountersOfTheSideBeforeAFork(t *testing.T) {
	all := newSeries(t, "0-6", "3-7", "7-7")
	all["3-7"].First.Time = all["3-7"].First.Time.Add(time.Hour)
	require.NoError(t, all["3-7"].SaveManifest())
	dir := all.copy(t, "0-6 3-7:node-4 7-7") // only the first log has the counter 4
	named := filepath.Join(dir, all["7-7"].Name())
	s := must.Get(open(t, named, "").State(t.Context(), backup.Target{}, false, noProgress))(t)
	defer s.Close()
	require.NoError(t, os.Remove(filepath.Join(named, backup.ZnodesFile)))
	counters, err := s.LaterCounters(t.Context(), open(t, named, ""))
	assert.ErrorIs(t, err, backup.ErrTwoHistories)
	assert.EqualValues(t, 4, counters["/"])
}
