package backup

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/storage/newensemble"
)

// dirWithIDs returns a directory with a backup of the fake ensemble for each id.
func dirWithIDs(t *testing.T, ids ...string) string {
	d := &Dir{Path: t.TempDir()}
	for _, id := range ids {
		b := addBackup(t, d, 5)
		b.First.Ensemble, b.Last.Ensemble = id, id
		b.Last.Config, b.Last.Serving, b.Last.Epoch = threeMembers, true, 3
		require.NoError(t, b.SaveManifest())
	}
	return d.Path
}

func TestBackupOfAnotherIDIsRefused(t *testing.T) {
	with := func(id string, m fakeMember) fakeMember {
		m.ensemble = id
		return m
	}
	own, other := with("a", purged), with("b", purged)
	restored, reelected, lost := other, other, with("b", survivor)
	restored.epoch, reelected.epoch = 3+newensemble.EpochMargin, 2+newensemble.EpochMargin
	lost.logErr = ErrNoLog
	current, upgraded, old := dirWithIDs(t, "a"), dirWithIDs(t, "", "a"), dirWithIDs(t, "")
	for name, tt := range map[string]struct {
		dir     string
		a, b    fakeMember
		refused bool
	}{
		"wiped":                      {dir: current, a: other, refused: true},
		"wiped, with a lower zxid":   {dir: current, a: with("b", fakeMember{zxid: 4, logErr: ErrNoLog}), refused: true},
		"wiped, but one member left": {dir: current, a: other, b: with("a", electing), refused: true},
		"wiped after an upgrade":     {dir: upgraded, a: reelected, refused: true},
		"one member does not tell":   {dir: current, a: purged, b: other, refused: true},
		"another survivor":           {dir: current, a: lost, refused: true},
		"restored from elsewhere":    {dir: current, a: restored, refused: true},

		"the same id":               {dir: current, a: own},
		"a downgraded server":       {dir: current, a: purged},
		"an old backup":             {dir: old, a: other},
		"an old backup is restored": {dir: upgraded, a: restored},
		"a new id in the same log":  {dir: current, a: with("b", at9), b: other},
		"one member has wrong data": {dir: current, a: own, b: lost},
	} {
		for _, follow := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				j := fakeJob(t, tt.dir, phase{a: tt.a, b: tt.b})
				j.Follow = follow
				_, _, planErr := j.Plan(ctx)
				_, err := j.Run(ctx)
				if !tt.refused {
					assert.NoError(t, planErr, name)
					assert.NoError(t, err, name)
					return
				}
				assert.Equal(t, ranges(t, tt.dir), ranges(t, j.Path), name)
				if follow && tt.a == lost { // it may be the only wrong member of a healthy ensemble
					assert.ErrorIs(t, err, errNoLeader, name)
					return
				}
				assert.ErrorIs(t, planErr, ErrOtherEnsemble, name)
				assert.ErrorIs(t, err, ErrOtherEnsemble, name)
				assert.ErrorContains(t, err, "new directory", name)
			})
		}
	}
}

func TestIDIsNotCheckedIfNoServerCanBeSaved(t *testing.T) {
	j := Job{dir: &Dir{}}
	require.NoError(t, j.checkID([]serverPosition{{url: "looking"}}, &Backup{}))
}
