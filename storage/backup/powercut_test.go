package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/test/harness/must"
	"zebu/test/harness/powercut"
)

// recordedServer has a response for each route.
type recordedServer map[string]func(*http.Request) []byte

func (s recordedServer) RoundTrip(r *http.Request) (*http.Response, error) {
	body := io.NopCloser(bytes.NewReader(s[path.Base(r.URL.Path)](r)))
	return &http.Response{Header: http.Header{"Content-Type": {ContentType}}, Body: body}, nil
}

// jobAt returns a job for a server at zxid 3.
func jobAt(t *testing.T, dir string) Job {
	var position bytes.Buffer
	p := member(1, 3, "", Same).Position
	p.Serving = true
	require.NoError(t, NewWriter(&position).Position(&p))
	snapshot, logs := snapshotStream(t, 3), map[string][]byte{}
	logs["0x1"], logs["0x3"] = logStream(t, 3, 2, 3), logStream(t, 3)
	job := *idleJob(t, recordedServer{
		"position": func(*http.Request) []byte { return position.Bytes() },
		"snapshot": func(*http.Request) []byte { return snapshot },
		"log":      func(r *http.Request) []byte { return logs[r.FormValue("zxid")] },
	})
	job.Path = dir
	return job
}

// restorable checks all backups in a directory, and returns their last zxids.
func restorable(t *testing.T, dir string) (zxids []proto.Zxid) {
	for _, b := range must.Get(List(dir))(t) {
		require.NoError(t, b.check(t.Context(), noProgress))
		zxids = append(zxids, b.Last.Zxid)
	}
	return zxids
}

func TestPowerCutInBackup(t *testing.T) {
	for _, tt := range []struct {
		name, dir            string
		isPrepared, hasOlder bool
	}{
		{name: "new directories", dir: "/a/b"},
		{name: "after mkdir", dir: "/a", isPrepared: true},
		{name: "removal of an older one", hasOlder: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			root := t.TempDir()
			job := jobAt(t, root+tt.dir)
			job.Keep = 1
			if tt.hasOlder {
				addBackup(t, &Dir{Path: root}, 1, 2)
			}
			run := func(note func(string)) (err error) {
				if tt.isPrepared {
					err = os.MkdirAll(job.Path, 0o700)
				}
				j := job
				j.Saved = func(*Backup) { note("saved") }
				if err == nil {
					_, err = j.Run(t.Context())
				}
				return err
			}
			check := func(s powercut.State) {
				got := restorable(t, job.Path)
				require.False(t, tt.hasOlder && got == nil, "no backup is left")
				if s.Note == "saved" {
					require.Contains(t, got, proto.Zxid(3))
				}
				if !s.Done {
					require.NoError(t, run(func(string) {}), "the second run")
					require.Empty(t, must.Get(Open(job.Path))(t).Incomplete)
				}
				require.Equal(t, []proto.Zxid{3}, restorable(t, job.Path))
			}
			powercut.Sweep(t, powercut.Command{Dir: root, Run: run, Check: check})
		})
	}
}

func TestPowerCutInFollow(t *testing.T) {
	job := jobAt(t, t.TempDir())
	job.Follow = true
	addBackup(t, &Dir{Path: job.Path}, 1)
	run := func(note func(string)) error {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		j := job
		j.LogSynced = func(b *Backup, _ string) {
			note(strconv.Itoa(int(b.Last.Zxid)))
			stop()
		}
		_, err := j.Run(ctx)
		return err
	}
	check := func(s powercut.State) {
		synced := must.Get(strconv.Atoi(cmp.Or(s.Note, "1")))(t)
		require.GreaterOrEqual(t, restorable(t, job.Path)[0], proto.Zxid(synced))
		if !s.Done {
			require.NoError(t, run(func(string) {}), "the second run")
		}
		require.Equal(t, []proto.Zxid{3}, restorable(t, job.Path))
	}
	powercut.Sweep(t, powercut.Command{Dir: job.Path, Run: run, Check: check})
}

func TestFailedWriteOfTheLogIsReported(t *testing.T) {
	d, stream := &Dir{Path: t.TempDir()}, logStream(t, 2, 2)
	b := addBackup(t, d, 1)
	powercut.Sweep(t, powercut.Command{
		Dir: d.Path,
		Run: func(func(string)) error { return appendLog(new(*b), stream) },
		Check: func(s powercut.State) {
			if got := restorable(t, d.Path); s.Done {
				require.Equal(t, []proto.Zxid{2}, got)
			}
		},
	})
}

// If all of a snapshot waited for one fsync, that would delay a server on the same disk.
func TestSnapshotIsSyncedInParts(t *testing.T) {
	dir, data := t.TempDir(), make([]byte, 2*syncBytes)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	file := dir + "/" + znodesName
	require.NoError(t, createEmptyFile(file))
	powercut.Sweep(t, powercut.Command{
		Dir: dir,
		Run: func(func(string)) error {
			p, err := createPart(file, new(fileSum))
			if err != nil {
				return err
			}
			return errors.Join(p.write(data), p.f.Close())
		},
		Check: func(s powercut.State) {
			if s.Done {
				require.Greater(t, must.Get(os.Stat(file))(t).Size(), int64(syncBytes))
			}
		},
		Quick: true,
	})
}
