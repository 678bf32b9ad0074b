package s3

import (
	"context"
	"encoding/json"
	"maps"
	"os"
	"path"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/storage/backup"
	"zebu/test/harness/powercut"
)

// reportingBucket reports each change of its objects.
type reportingBucket struct {
	*memBucket
	note func(string)
}

func (b reportingBucket) report() {
	text, _ := json.Marshal(b.objects)
	b.note(string(text))
}

func (b reportingBucket) put(ctx context.Context, key string, data []byte) (string, error) {
	defer b.report()
	return b.memBucket.put(ctx, key, data)
}

func (b reportingBucket) remove(ctx context.Context, keys []string) error {
	defer b.report()
	return b.memBucket.remove(ctx, keys)
}

// The next run must recognise its own objects. Otherwise it starts a second series, and a restore
// from the prefix fails.
func TestPowerCutInUpload(t *testing.T) {
	for name, hasOlder := range map[string]bool{"first": false, "with a deletion": true} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			if hasOlder {
				s.upload("a")
				old := s.newest()
				s.snapshot()
				require.NoError(t, os.RemoveAll(old.Path))
			}
			s.write("b")
			first, newest := maps.Clone(s.objects), s.newest()
			powercut.Sweep(t, powercut.Command{
				Dir: s.dir,
				Run: func(note func(string)) error {
					s.objects = maps.Clone(first)
					bucket, u := reportingBucket{s.memBucket, note}, s.uploader()
					bucket.report()
					u.Store = &Store{bucket: bucket, name: s.store.name, prefix: s.store.prefix}
					return u.Flush(t.Context())
				},
				Check: func(state powercut.State) {
					s.objects = nil
					require.NoError(t, json.Unmarshal([]byte(state.Note), &s.objects))
					log, err := s.fetch("p", backup.Target{})
					if hasOlder || state.Done {
						require.NoError(t, err)
					}
					if state.Done {
						require.Equal(t, s.logIn(newest.Path), log)
					}
					u := s.upload("c")
					series := s.requireRestorable(u)
					require.NoError(t, u.CheckCopy(newest))
					if !state.HasFailed { // an upload continues if its journal cannot be written
						require.Equal(t, newest.Series, series)
						require.Equal(t, newest.Name(), path.Base(path.Dir(s.keys()[0])), "the oldest")
					}
				},
			})
		})
	}
}

func TestEachFailedFsyncOfTheJournalIsReported(t *testing.T) {
	dir := t.TempDir()
	powercut.FailSyncs(t, dir, func() error { return journal(dir).add("name", "line") })
}
