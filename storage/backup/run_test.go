package backup

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/must"
)

var (
	at4, at5, at6 = fakeMember{zxid: 4}, fakeMember{zxid: 5}, fakeMember{zxid: 6}
	at7, at8, at9 = fakeMember{zxid: 7}, fakeMember{zxid: 8}, fakeMember{zxid: 9}

	electing = fakeMember{zxid: 9, noLeader: true}
	cutOff   = fakeMember{zxid: 8, noLeader: true, wholeLog: true}
	survivor = fakeMember{zxid: 8, noLeader: true, wholeLog: true, majorityDown: true}

	denying    = fakeMember{zxid: 9, positionErr: ErrDenied, logErr: ErrDenied}
	foreign    = fakeMember{zxid: 9, match: Different}
	rolledBack = fakeMember{zxid: 9, match: Skipped}
	purged     = fakeMember{zxid: 8, logErr: ErrNoLog}
	idlePurged = fakeMember{zxid: 5, logErr: ErrNoLog}
	stranger   = fakeMember{zxid: 9, config: "server.1=x:1:2\nserver.2=y:1:2\n"}
	stalling   = fakeMember{zxid: 7, snapshotDelay: time.Hour}
	hanging    = fakeMember{zxid: 6, hangs: true}
)

func TestBackupHasTheLatestCommittedState(t *testing.T) {
	dir, busy := ensembleDir(t), fakeMember{zxid: 7, snapshotErr: ErrBusy}
	for name, tt := range map[string]struct {
		phases   []phase
		survivor bool
		want     string
	}{
		"a lags":           {phases: []phase{{a: at6, b: at7}}, want: "7-7"},
		"b lags":           {phases: []phase{{a: at7, b: at6}}, want: "7-7"},
		"a is down":        {phases: []phase{{b: at7}}, want: "7-7"},
		"uncommitted":      {phases: []phase{{a: cutOff, b: at7}}, survivor: true, want: "7-7"},
		"a is busy":        {phases: []phase{{a: busy, b: at6}}, want: "6-6"},
		"busy for a while": {phases: []phase{{a: busy}, {a: at7}}, want: "7-7"},
		"an election":      {phases: []phase{{a: survivor}, {a: at7}}, want: "7-7"},
		"a purged log":     {phases: []phase{{a: idlePurged}}, want: "5-5"},
		"one has the zxid": {phases: []phase{{a: rolledBack, b: at9}}, want: "9-9"},

		// The backup of a survivor may be worse than the one before.
		"quorum loss":     {phases: []phase{{a: electing, b: survivor}}, want: "3-5 8-8"},
		"forced survivor": {phases: []phase{{a: cutOff}}, survivor: true, want: "3-5 8-8"},
	} {
		synctest.Test(t, func(t *testing.T) {
			j, saved := fakeJob(t, dir, tt.phases...), ""
			j.Survivor, j.Saved = tt.survivor, func(b *Backup) { saved = b.Path }
			old := must.Get(List(j.Path))(t)[0].Path
			_, remove, err := j.Plan(t.Context())
			require.NoError(t, err, name)
			b, err := j.Run(t.Context())
			require.NoError(t, err, name)
			assert.Equal(t, tt.want, ranges(t, j.Path), name)
			assert.Equal(t, b.Path, saved, name)
			if _, err := os.Stat(old); err == nil {
				assert.Empty(t, remove, "%s: the dry run", name)
			} else if len(tt.phases) == 1 {
				assert.Equal(t, []string{old}, remove, "%s: the dry run", name)
			}
		})
	}
}

func TestFailedBackupIsReportedAndReplacesNothing(t *testing.T) {
	dir := ensembleDir(t)
	failing := func(m fakeMember, err error) fakeMember {
		m.snapshotErr = err
		return m
	}
	foreignSurvivor, alone := survivor, fakeMember{zxid: 7, standalone: true}
	foreignSurvivor.match = Different
	for name, tt := range map[string]struct {
		phases []phase
		want   error // nil for any
	}{
		"all are down":          {phases: []phase{{}}},
		"two ensembles":         {phases: []phase{{a: at7, b: stranger}}},
		"two standalone":        {phases: []phase{{a: alone, b: alone}}},
		"denied":                {[]phase{{a: denying, b: denying}}, ErrDenied},
		"another ensemble":      {[]phase{{a: foreign}}, ErrOtherEnsemble},
		"a rollback":            {[]phase{{a: rolledBack}}, ErrTwoHistories},
		"only an old state":     {[]phase{{a: electing, b: at4}}, errNoLeader},
		"no leader":             {[]phase{{a: electing}}, errNoLeader},
		"maybe a partition":     {[]phase{{a: cutOff}}, errNoLeader},
		"a foreign survivor":    {[]phase{{a: foreignSurvivor}}, ErrOtherEnsemble},
		"snapshot: fails":       {phases: []phase{{a: failing(at7, errInjected), b: at4}}},
		"snapshot: always busy": {[]phase{{a: failing(at7, ErrBusy)}}, ErrBusy},
		"snapshot: of survivor": {phases: []phase{{a: failing(survivor, errInjected)}}},
		"snapshot: stalls":      {[]phase{{a: stalling}}, errSilent},
	} {
		for _, timeout := range []time.Duration{time.Minute, 100 * time.Millisecond} {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				defer cancel()
				j := fakeJob(t, dir, tt.phases...)
				j.Saved = func(*Backup) { t.Errorf("%s: reported as saved", name) }
				_, _, err := j.Plan(ctx)
				passesDryRun := strings.HasPrefix(name, "snapshot:")
				assert.Equal(t, passesDryRun, err == nil, "%s: the dry run", name)
				_, err = j.Run(ctx)
				require.Error(t, err, name)
				if tt.want != nil && timeout == time.Minute {
					assert.ErrorIs(t, err, tt.want, name)
				}
				assert.Equal(t, "3-5", ranges(t, j.Path), name)
			})
		}
	}
}

// followCase is a job that follows the log, and is stopped when the last phase has just begun.
type followCase struct {
	phases []phase
	every  time.Duration
	keep   int
	want   string
	err    error
	warns  string
}

func (c followCase) run(t *testing.T, dir string) {
	synctest.Test(t, func(t *testing.T) {
		var total time.Duration
		for _, p := range c.phases[:len(c.phases)-1] {
			total += cmp.Or(p.lasts, time.Second)
		}
		ctx, stop := context.WithTimeout(t.Context(), total-5*time.Millisecond)
		defer stop()
		j, warnings := fakeJob(t, dir, c.phases...), ""
		j.Follow, j.SnapshotEvery, j.Keep = true, c.every, c.keep
		j.Warn = func(err error) { warnings += err.Error() + "\n" }
		number := 1
		j.Saved = func(b *Backup) {
			number++
			assert.Equal(t, number, b.Number, "reported as saved")
		}
		_, err := j.Run(ctx)
		assert.ErrorIs(t, err, c.err)
		assert.Equal(t, c.want, ranges(t, j.Path), warnings)
		assert.Contains(t, warnings, c.warns)
	})
}

func TestFollowLosesNoTransactions(t *testing.T) {
	dir, lacksLog := ensembleDir(t), fakeMember{zxid: 7, logErr: errInjected}
	for name, c := range map[string]followCase{
		"up to the stop": {phases: []phase{{a: at6}, {a: at7}}, want: "3-7"},
		"an outage": {
			phases: []phase{{a: at6}, {}, {b: at7}, {}},
			want:   "3-7",
			warns:  "missing",
		},
		"a denies":     {phases: []phase{{a: at6}, {}, {a: denying}, {b: at7}, {}}, want: "3-7"},
		"a has purged": {phases: []phase{{a: purged, b: at7}, {}}, want: "3-7"},
		"b has the log, but fails for a while": {
			phases: []phase{{a: at6}, {purged, lacksLog, gapTimeout * 3 / 2}, {a: purged, b: at9}},
			want:   "3-9",
		},
		"b has the log, and serves later": {
			phases: []phase{{a: at6}, {purged, electing, gapTimeout / 2}, {a: purged, b: at9}},
			want:   "3-9",
		},
		"b hangs during an election": {
			phases: []phase{{a: at6}, {electing, hanging, 2 * positionTimeout}, {b: at9}},
			want:   "3-9",
		},
		"b is needed twice": {
			phases: []phase{
				{a: at6}, {a: purged}, {b: at7, lasts: gapTimeout}, {a: purged}, {b: at9},
			},
			want: "3-9",
		},
		"all deny": {
			phases: []phase{{a: at6}, {a: denying, b: denying}, {}},
			err:    ErrDenied,
			want:   "3-6",
		},
		"another ensemble": {
			phases: []phase{{a: at6}, {a: foreign}, {}},
			err:    ErrOtherEnsemble,
			want:   "3-6",
		},
		"a rollback": {
			phases: []phase{{a: at6}, {a: rolledBack}, {}},
			err:    ErrTwoHistories,
			want:   "3-6",
		},
		"never started": {
			phases: []phase{{a: electing}, {a: at9}},
			err:    errNoLeader,
			want:   "3-5",
		},
	} {
		t.Run(name, func(t *testing.T) { c.run(t, dir) })
	}
}

func TestFollowTakesSnapshots(t *testing.T) {
	const every, gap = 4 * time.Second, "cannot be restored" // a snapshot is due at zxid 7
	dir, slow := ensembleDir(t), fakeMember{zxid: 7, snapshotDelay: 1400 * time.Millisecond}
	failing := fakeMember{zxid: 7, snapshotErr: errInjected}
	for name, c := range map[string]followCase{
		"periodic": {
			phases: []phase{{a: at6}, {a: at7}, {a: at8}},
			every:  every,
			want:   "3-7 +7-8",
		},
		"keep one": {phases: []phase{{a: at7}, {a: at8}}, every: every, keep: 1, want: "+7-8"},
		"the snapshot fails": {
			phases: []phase{{a: failing}, {a: at8}},
			every:  every,
			keep:   1,
			want:   "3-8",
		},
		"the log grows during the snapshot": {
			phases: []phase{{a: slow}, {a: at8, lasts: 300 * time.Millisecond}, {}},
			every:  every,
			want:   "3-8",
		},
		"the state is replaced during the snapshot": {
			phases: []phase{{a: slow}, {a: at8, lasts: time.Second / 3}, {a: purged}, {a: at8}},
			every:  every,
			want:   "3-8 7-8",
			warns:  "missing",
		},
		"b has joined another ensemble meanwhile": {
			phases: []phase{{a: at6, b: at5}, {a: failing, b: foreign}, {}},
			every:  every,
			want:   "3-7",
			err:    ErrOtherEnsemble,
		},
		"a gap removes no backup": {
			phases: []phase{{a: purged, b: purged}, {a: at9}},
			keep:   1,
			want:   "3-5 8-9",
			warns:  gap,
		},
		"a gap while b stays down": {
			phases: []phase{{a: at6}, {a: purged, lasts: gapTimeout * 3 / 2}, {}},
			want:   "3-6 8-8",
			warns:  gap,
		},
		"lasting gaps do not fill the disk": {
			phases: []phase{{purged, purged, gapTimeout}, {}},
			want:   "3-5 8-8",
		},
	} {
		t.Run(name, func(t *testing.T) { c.run(t, dir) })
	}
}

// Transactions after the corruption could not be restored.
func TestFollowDoesNotContinueACorruptBackup(t *testing.T) {
	dir := ensembleDir(t)
	for _, file := range []string{znodesName, logName} {
		synctest.Test(t, func(t *testing.T) {
			j := fakeJob(t, dir, phase{a: at6}, phase{a: at7})
			j.Follow = true
			require.NoError(t, os.Truncate(must.Get(List(j.Path))(t)[0].file(file), 1))
			ctx, stop := context.WithTimeout(t.Context(), 2*time.Second)
			defer stop()
			must.Get(j.Run(ctx))(t)
			assert.Equal(t, "6-7", ranges(t, j.Path), file)
		})
	}
}

func TestFollowFailsIfItCannotWriteTheLog(t *testing.T) {
	dir := ensembleDir(t)
	for _, isStopped := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			j := fakeJob(t, dir, phase{a: at6}, phase{a: at7})
			ctx, stop := context.WithTimeout(t.Context(), time.Minute)
			defer stop()
			j.Follow, j.LogSynced = true, func(b *Backup, _ string) {
				b.Path += ".unmounted"
				if isStopped {
					stop()
				}
			}
			_, err := j.Run(ctx)
			assert.ErrorIs(t, err, os.ErrNotExist)
			assert.Equal(t, isStopped, ctx.Err() != nil)
		})
	}
}

func TestSecondJobIsRefused(t *testing.T) {
	first := fakeJob(t, ensembleDir(t), phase{a: at7})
	second, writing := *first, filepath.Join(first.Path, tmpPrefix+"1")
	first.Locked = func() {
		require.NoError(t, os.Mkdir(writing, dirMode))
		_, err := second.Run(t.Context())
		assert.ErrorIs(t, err, ErrLocked)
	}
	second.Client = newFakeClient(t, phase{a: at8})
	must.Get(first.Run(t.Context()))(t)
	require.Equal(t, "7-7", ranges(t, first.Path))
	assert.DirExists(t, writing)
	must.Get(second.Run(t.Context()))(t)
	assert.Equal(t, "8-8", ranges(t, first.Path))
	assert.NoDirExists(t, writing, "it was left by an interrupted job")
}

// A restore or a job that skipped a backup would use an old state, or reuse a number.
func TestDoubtfulDirectoryIsRefused(t *testing.T) {
	good := ensembleDir(t)
	addBackup(t, must.Get(Open(good))(t), 6)
	for name, spoil := range map[string]func(*Backup) error{
		"no manifest":      func(b *Backup) error { return os.Remove(b.file(manifestName)) },
		"corrupt manifest": func(b *Backup) error { return os.Truncate(b.file(manifestName), 9) },
		"another series": func(b *Backup) error {
			b.Series += "X"
			return b.SaveManifest()
		},
		"other files": func(b *Backup) error {
			dir := filepath.Dir(b.Path)
			return cmp.Or(os.RemoveAll(dir), os.MkdirAll(filepath.Join(dir, "version-2"), dirMode))
		},
	} {
		j := fakeJob(t, good, phase{a: at7})
		require.NoError(t, spoil(must.Get(List(j.Path))(t)[1]), name)
		before := must.Get(filepath.Glob(filepath.Join(j.Path, "*")))(t)
		_, err := Open(j.Path)
		assert.Error(t, err, name)
		_, err = List(j.Path)
		assert.Error(t, err, name)
		_, _, err = j.Plan(t.Context())
		assert.Error(t, err, name)
		_, err = j.Run(t.Context())
		assert.Error(t, err, name)
		assert.Equal(t, before, must.Get(filepath.Glob(filepath.Join(j.Path, "*")))(t), name)
		require.NoError(t, createEmptyFile(filepath.Join(j.Path, lockName)))
		_, err = j.Run(t.Context())
		assert.Error(t, err, "%s, after an earlier job", name)
	}
}

func TestOnlyTheOldestBackupsAreRemoved(t *testing.T) {
	d := must.Get(Open(ensembleDir(t)))(t)
	first := d.newest()
	first.Number = 999_999 // the name of the next one sorts before it
	require.NoError(t, first.SaveManifest())
	require.NoError(t, os.Rename(first.Path, filepath.Join(d.Path, first.Name())))
	addBackup(t, d, 6)
	for keep, want := range []string{"3-5 6-6 7-7", "7-7", "6-6 7-7", "3-5 6-6 7-7"} {
		j := fakeJob(t, d.Path, phase{a: at7})
		j.Keep = keep
		_, remove, err := j.Plan(t.Context())
		require.NoError(t, err)
		must.Get(j.Run(t.Context()))(t)
		assert.Equal(t, want, ranges(t, j.Path), "keep %d", keep)
		assert.Len(t, remove, 3-len(strings.Fields(want)), "the dry run with keep %d", keep)
	}
}
