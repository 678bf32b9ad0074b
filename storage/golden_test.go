package storage

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/proto"
)

// The files in testdata were written by ZooKeeper: a log, the snapshot of the first start, and a
// snapshot of the same tree in each compression. Only 100 of the preallocated zeros in the log were
// kept.
var goldenDirs = []string{"testdata/apache-3.9.5", "testdata/apache-3.8.0"}

func readFile(t *testing.T, name string) []byte {
	t.Helper()
	b, err := os.ReadFile(name)
	require.NoError(t, err)
	return b
}

func TestGoldenLogRoundTrip(t *testing.T) {
	for _, dir := range goldenDirs {
		name := filepath.Join(dir, "log.1")
		want := readFile(t, name)
		h := proto.FileHeader{Magic: proto.TxnLogMagic, Version: logVersion}
		got := h.Append(nil)
		var b Batch
		next := proto.Zxid(1)
		var tail Tail
		err := eachRecord(vfs.OS, name, 1<<20, func(rec *bufferedRecord) error {
			if rec.Header.Zxid != next {
				t.Errorf("%s: zxid %v, want %v", name, rec.Header.Zxid, next)
			}
			next++
			b.Add(rec.Header.Zxid, rec.Txn)
			return nil
		}, &tail)
		require.NoError(t, err)
		got = append(got, b.seal()...)
		if next != 0x19 || tail.Torn != "" || int(tail.Offset) != len(got) {
			t.Errorf("%s: ends before %v at %+v, want before 0x19 at %d", name, next, tail, len(got))
		}
		if !bytes.Equal(got, want[:len(want)-100]) {
			t.Errorf("%s: re-encoded log differs", name)
		}
	}
}

func TestGoldenSnapshotRoundTrip(t *testing.T) {
	for _, dir := range goldenDirs {
		for _, base := range []string{"snapshot.0", "snapshot.18"} {
			name := filepath.Join(dir, base)
			require.NoError(t, VerifySnapshot(vfs.OS, name))
			want := readFile(t, name)
			var img memImage
			tail, err := ReadSnapshotStream(bytes.NewReader(want), &img)
			require.NoError(t, err, name)
			img.zxid, img.digest = tail.DigestZxid, &tail.Digest
			if !tail.HasDigest || tail.HasLastZxid != (dir == goldenDirs[0]) || (tail.HasLastZxid && tail.LastZxid != img.zxid) {
				t.Errorf("%s: tail %+v, want a digest, and the last zxid %v only in %s",
					name, tail, img.zxid, goldenDirs[0])
			}
			var got bytes.Buffer
			require.NoError(t, WriteSnapshotStream(&got, &img, SnapshotTails{Digest: true, LastZxid: tail.HasLastZxid}))
			if !bytes.Equal(got.Bytes(), want) {
				t.Errorf("%s: re-encoded snapshot differs", name)
			}
		}
	}
}

func TestGoldenSnapshotContents(t *testing.T) {
	var img memImage
	_, err := ReadSnapshotStream(bytes.NewReader(readFile(t, "testdata/apache-3.9.5/snapshot.18")), &img)
	require.NoError(t, err)
	nodes := map[string]memNode{}
	for _, n := range img.nodes {
		nodes[n.path] = n
	}
	assert.Empty(t, img.nodes[0].path)
	require.Len(t, img.sessions, 1)
	assert.EqualValues(t, 10000, img.sessions[0].timeout)
	assert.Len(t, img.acls, 3)
	for path, data := range map[string]string{"/app": "multi", "/umläut": "ü€", "/deep/er/node": "d", "/zookeeper/quota": ""} {
		if n, ok := nodes[path]; !ok || string(n.data) != data {
			t.Errorf("%s: %+v, want data %q", path, n, data)
		}
	}
	if n := nodes["/app/eph"]; n.stat.EphemeralOwner != img.sessions[0].id {
		t.Errorf("owner of /app/eph is %v, want %v", n.stat.EphemeralOwner, img.sessions[0].id)
	}
	for _, p := range []string{"/app/b", "/m2", "/app/eph2"} {
		if _, ok := nodes[p]; ok {
			t.Errorf("%s is there", p)
		}
	}
}

func TestGoldenCompressedSnapshots(t *testing.T) {
	for _, dir := range goldenDirs {
		for _, ext := range []string{".gz", ".snappy"} {
			name := filepath.Join(dir, "snapshot.18"+ext)
			require.NoError(t, VerifySnapshot(vfs.OS, name))
			r, err := OpenSnapshot(vfs.OS, name)
			require.NoError(t, err)
			got, err := io.ReadAll(r)
			require.NoError(t, err, name)
			require.NoError(t, r.Close())
			var plain, compressed memImage
			_, err = ReadSnapshotStream(bytes.NewReader(readFile(t, filepath.Join(dir, "snapshot.18"))), &plain)
			require.NoError(t, err)
			_, err = ReadSnapshotStream(bytes.NewReader(got), &compressed)
			require.NoError(t, err, name)
			if len(plain.nodes) != len(compressed.nodes) || len(plain.nodes) < 10 {
				t.Errorf("%s: %d nodes, want %d", name, len(compressed.nodes), len(plain.nodes))
			}
		}
	}
}

func TestGoldenDirectoryRestores(t *testing.T) {
	for _, src := range goldenDirs {
		for _, snap := range []string{"snapshot.0", "snapshot.18", "snapshot.18.gz", "snapshot.18.snappy"} {
			dir := t.TempDir()
			dataPath := filepath.Join(dir, versionDir)
			require.NoError(t, os.Mkdir(dataPath, 0o755))
			for _, f := range []string{"log.1", snap} {
				require.NoError(t, os.WriteFile(filepath.Join(dataPath, f), readFile(t, filepath.Join(src, f)), 0o644))
			}
			s, img, log, res := restore(t, options(dir))
			assert.EqualValues(t, 0x18, res.LastZxid, "%s %s", src, snap)
			assert.True(t, img.finished, "%s %s", src, snap)
			assert.Equal(t, res.SnapshotZxid, img.zxid, "%s %s", src, snap)
			if want := 0x18 - int(res.SnapshotZxid); len(log.zxids) != want || res.Txns != want {
				t.Errorf("%s %s: %d transactions, want %d", src, snap, len(log.zxids), want)
			}
			assert.NoError(t, s.Log().Append(batchOf(0x19, 0x1a, 10)))
		}
	}
}
