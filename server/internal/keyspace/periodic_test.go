package keyspace

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/replica"
	"zebu/server/internal/env"
	"zebu/server/internal/state"
	"zebu/storage/replicastore"
)

// startWithoutKeys starts the goroutines of a member that waits for its leader's keys. Without
// Badger, they can run on the clock of synctest.
func startWithoutKeys(t *testing.T) *Service {
	t.Helper()
	e := env.New(conf.Default(), nil)
	keys := replicastore.BadgerKeys(t.TempDir(), mvcc.Options{}, zap.NewNop())
	first, err := keys.Create(0, nil)
	require.NoError(t, err)
	require.NoError(t, errors.Join(keys.Use(first), first.Close()))
	s := New(e, state.New(replica.New(replica.Options{})), keys, &replicastore.Recovered{})
	s.Start()
	t.Cleanup(func() {
		e.Stop()
		e.Wait()
		assert.NoError(t, s.Close())
	})
	synctest.Wait()
	return s
}

func TestKeptKeysAreReportedUntilTheyAreRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startWithoutKeys(t)
		check := func(want int) {
			t.Helper()
			time.Sleep(5 * time.Second)
			require.Len(t, s.env.Problems.List(), want, "the problems")
		}
		for _, name := range []string{"1", "2"} {
			kept := &replicastore.OpenKeys{Dir: filepath.Join(s.Root(), name)}
			err := errors.Join(os.Mkdir(kept.Dir, 0o750), s.keys.SetDiffers(kept, true))
			require.NoError(t, err)
			env.Signal(s.findKept)
			check(1)
			require.NoError(t, os.RemoveAll(kept.Dir))
			check(0)
		}
	})
}

// No batch comes while all servers refuse requests, so nothing else would look at the disk.
func TestFreedSpaceIsNoticedWithoutABatch(t *testing.T) {
	if vfs.FreeBytes(t.TempDir()) < 0 {
		t.Skip("the free space is unknown on this system")
	}
	synctest.Test(t, func(t *testing.T) {
		s := startWithoutKeys(t)
		check := func(wanted int64, wantLow bool) {
			t.Helper()
			s.committer.spaceWanted.Store(wanted)
			time.Sleep(5 * spaceInterval)
			synctest.Wait()
			require.Equal(t, wantLow, s.LowOnSpace(), "low on space with %d bytes wanted", wanted)
		}
		for range 2 {
			s.committer.spaceWanted.Store(math.MaxInt64)
			env.Signal(s.committer.low)
			check(math.MaxInt64, true)
			check(1, false)
		}
	})
}
