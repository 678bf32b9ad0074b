package badgerfiles

import (
	"errors"
	"maps"
	"os"
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4/pb"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/must"
	"zebu/test/harness/powercut"
)

// Badger deletes files as soon as the sync of MANIFEST returns: a log or the old tables after
// success, and the new tables after an error. So no power cut may change the list of tables then.
func TestPowerCutAfterManifestChange(t *testing.T) {
	record := func(changes ...*pb.ManifestChange) []byte {
		return must.Get(ManifestRecord(changes).Encode())(t)
	}
	first := append([]byte(manifestMagic), record(&pb.ManifestChange{Id: 1})...)
	flush := record(&pb.ManifestChange{Id: 2})
	deletion := &pb.ManifestChange{Id: 1, Op: pb.ManifestChange_DELETE}
	merge := record(&pb.ManifestChange{Id: 2}, deletion)
	for name, tt := range map[string]struct {
		onDisk, appended []byte // the system may write a record before its sync
		built            int64
		isDetached       bool
		want             []uint64
	}{
		"flush":             {appended: flush, want: []uint64{1, 2}},
		"flush after Close": {appended: flush, isDetached: true, want: []uint64{1, 2}},
		"merge":             {appended: merge, built: 1, want: []uint64{2}},
		"rejected merge":    {onDisk: merge, built: 2, want: []uint64{1}},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			manifest := slices.Concat(first, tt.onDisk)
			require.NoError(t, os.WriteFile(manifestPath(dir), manifest, 0o600))
			run := func(func(string)) (failure error) {
				g := NewMergeGuard(func(err error) { failure = err }, nil)
				g.built.Store(tt.built)
				if !tt.isDetached {
					g.Attach(dir)
					defer g.Detach(dir)
				}
				f, err := os.OpenFile(manifestPath(dir), os.O_RDWR|os.O_APPEND, 0)
				if err != nil {
					return err
				}
				defer f.Close()
				if _, err := f.Write(tt.appended); err != nil {
					return err
				}
				err = syncManifest(f)
				if tt.onDisk != nil && err != nil { // the rejection
					return failure
				}
				return errors.Join(err, failure)
			}
			check := func(s powercut.State) {
				tables, _, err := ReadManifest(dir)
				require.NoError(t, err)
				if s.Done {
					require.Equal(t, tt.want, slices.Sorted(maps.Keys(tables)))
				}
			}
			powercut.Sweep(t, powercut.Command{Dir: dir, Run: run, Check: check})
		})
	}
}

// Badger must get the error too, or it deletes a log whose table may be lost.
func TestEachFailedFsyncOfTheManifestIsReported(t *testing.T) {
	dir := t.TempDir()
	flush := must.Get(ManifestRecord{{Id: 1}}.Encode())(t)
	require.NoError(t, os.WriteFile(manifestPath(dir), append([]byte(manifestMagic), flush...), 0o600))
	powercut.FailSyncs(t, dir, func() error {
		g := NewMergeGuard(func(error) {}, nil)
		g.Attach(dir)
		defer g.Detach(dir)
		f, err := os.OpenFile(manifestPath(dir), os.O_RDWR, 0)
		if err != nil {
			return err
		}
		defer f.Close()
		return syncManifest(f)
	})
}

// Records that came back would be mistaken for new ones with the same versions.
func TestPowerCutAfterRemoveRecords(t *testing.T) {
	dir := t.TempDir()
	for _, path := range []string{TablePath(dir, 1), LogPath(dir, 2), manifestPath(dir)} {
		require.NoError(t, os.WriteFile(path, nil, 0o600))
	}
	powercut.Sweep(t, powercut.Command{
		Dir: dir,
		Run: func(func(string)) error { return RemoveRecords(dir) },
		Check: func(s powercut.State) {
			if !s.Done {
				require.NoError(t, RemoveRecords(dir))
			}
			require.Empty(t, must.Get(os.ReadDir(dir))(t))
		},
	})
}
