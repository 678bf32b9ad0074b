package main

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/storage/etcdfile"
)

// etcdSnapshot writes a file like that of 'etcdctl snapshot save', with the given number of keys,
// and returns its path.
func etcdSnapshot(t *testing.T, keys int) string {
	t.Helper()
	memory := &mvcc.Memory{}
	s, err := mvcc.Open(memory, mvcc.Options{})
	require.NoError(t, err)
	for i := range keys {
		b, err := mvcc.NewRecord(&pb.PutRequest{Key: fmt.Appendf(nil, "k%d", i), Value: []byte("v")}).Encode()
		require.NoError(t, err)
		r, err := s.Apply(s.Applied()+1, b)
		require.NoError(t, err)
		require.NoError(t, r.Err)
	}
	memory.Commit(s.ForceTakeBatch())
	var b bytes.Buffer
	err = etcdfile.Send(memory.View(), t.TempDir(), func(file io.Reader, _ int64) error {
		_, err := b.ReadFrom(file)
		return err
	})
	require.NoError(t, err)
	sum := sha256.Sum256(b.Bytes())
	return writeText(t, "snapshot", string(append(b.Bytes(), sum[:]...)))
}

// writeText writes a file in a new directory and returns its path.
func writeText(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func TestFromEtcd(t *testing.T) {
	snapshot, other := etcdSnapshot(t, 3), etcdSnapshot(t, 4)
	dir := filepath.Join(t.TempDir(), "a", "new")
	out, code := run(t, "datadir", "from-etcd", snapshot, dir)
	require.Zero(t, code, out)
	require.Contains(t, out, "3 keys at revision 4, 0 leases and 0 users at zxid 0x1")
	require.NotContains(t, out, "other servers")
	as := regexp.MustCompile(`at zxid 0x([0-9a-f]+)`)
	zxid := as.FindStringSubmatch(out)[1]
	for name, want := range map[string]string{"acceptedEpoch": "1", "currentEpoch": "1", "etcd/CURRENT": zxid + " " + zxid + "\n"} {
		b, err := os.ReadFile(filepath.Join(dir, "version-2", name))
		require.NoError(t, err, name)
		assert.Equal(t, want, string(b), name)
	}
	left, err := os.ReadDir(dir)
	assert.NoError(t, err)
	assert.Len(t, left, 1)
	// The result is a normal data directory.
	back := filepath.Join(t.TempDir(), "back")
	out, code = run(t, "datadir", "for-zookeeper", back, "--data", dir)
	assert.Zero(t, code, out)
	assert.Contains(t, out, "3 keys at revision 4")
	assert.Contains(t, out, "the state at zxid 0x"+zxid+": 5 znodes")

	// For the servers of an ensemble, the same file gives the same zxid, and another file another
	// one.
	data := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(data, "myid"), []byte("2\n"), 0o600))
	config := writeText(t, "zoo.cfg", "dataDir="+data+"\ninitLimit=5\nsyncLimit=2\nserver.1=127.0.0.1:1:2;3\nserver.2=127.0.0.1:4:5;6\nserver.3=127.0.0.1:7:8;9\n")
	elsewhere := filepath.Join(t.TempDir(), "elsewhere")
	for d, file := range map[string]string{data: snapshot, elsewhere: other} {
		out, code := run(t, "datadir", "from-etcd", file, d, "-c", config)
		require.Zero(t, code, out)
		assert.Contains(t, out, "other servers")
		assert.Contains(t, out, "set etcd.clientPort")
		assert.Equal(t, d != data, strings.Contains(out, "set dataDir"), out)
		assert.Equal(t, file == snapshot, as.FindStringSubmatch(out)[1] == zxid, out)
		b, err := os.ReadFile(filepath.Join(d, "myid"))
		assert.NoError(t, err)
		assert.Equal(t, "2\n", string(b))
	}
}

func TestFromEtcdErrors(t *testing.T) {
	snapshot := etcdSnapshot(t, 3)
	whole, err := os.ReadFile(snapshot)
	require.NoError(t, err)
	dir := filepath.Join(t.TempDir(), "new")
	refused := func(want string, args ...string) {
		t.Helper()
		out, code := run(t, append([]string{"datadir", "from-etcd"}, args...)...)
		assert.NotZero(t, code, "%q: %s", args, out)
		assert.Contains(t, out, want, "%q", args)
		_, err := os.Lstat(dir)
		assert.Error(t, err, "%v: there is a directory", args)
	}
	refused("expected SNAPSHOT DIR", snapshot)
	refused("no such file", filepath.Join(t.TempDir(), "none"), dir)
	refused("its checksum does not match", writeText(t, "damaged", strings.Replace(string(whole), "k1", "k7", 1)), dir)
	refused("with a checksum", writeText(t, "bare", string(whole[:len(whole)-sha256.Size])), dir)
	refused("with a checksum", writeText(t, "short", "short"), dir)
	garbage := make([]byte, 1<<16)
	sum := sha256.Sum256(garbage)
	refused("not an etcd database", writeText(t, "garbage", string(append(garbage, sum[:]...))), dir)
	used := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(used, "version-2"), 0o755))
	refused(used+" contains server data", snapshot, used)
	refused("no such file", snapshot, dir, "-c", filepath.Join(t.TempDir(), "none.cfg"))

	data, logs := t.TempDir(), t.TempDir()
	servers := "\ninitLimit=5\nsyncLimit=2\nserver.1=127.0.0.1:1:2;3\nserver.2=127.0.0.1:4:5;6\n"
	config := writeText(t, "zoo.cfg", "dataDir="+data+"\ndataLogDir="+logs+servers)
	refused("myid", snapshot, dir, "-c", config)
	require.NoError(t, os.WriteFile(filepath.Join(data, "myid"), []byte("2\n"), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(used, "myid"), []byte("1\n"), 0o600))
	require.NoError(t, os.Remove(filepath.Join(used, "version-2")))
	refused(`contains "1", but the configuration is for server 2`, snapshot, used, "-c", config)
	require.NoError(t, os.Mkdir(filepath.Join(logs, "version-2"), 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(logs, "version-2", "log.1"), nil, 0o600))
	refused("contains transaction logs", snapshot, data, "-c", config)
	for _, d := range []string{data, used} {
		left, err := filepath.Glob(filepath.Join(d, "*"))
		require.NoError(t, err, "left over")
		assert.Len(t, left, 1, "left over")
	}
}
