package backups

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/text/ui"
	"zebu/proto"
	"zebu/storage/backup"
	"zebu/storage/backup/s3"
	"zebu/storage/timetravel"
	"zebu/test/harness/must"
	"zebu/znode"
)

// bucket is an S3 server that has the objects by key.
type bucket struct {
	sync.Map
	unlisted atomic.Value // a prefix whose listing is forbidden
}

func (b *bucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	key, query := strings.TrimPrefix(r.URL.Path, "/bucket/"), r.URL.Query()
	switch data, found := b.Load(key); {
	case r.Method == http.MethodPut:
		body, _ := io.ReadAll(r.Body)
		b.Store(key, body)
	case query.Has("list-type") && query.Get("prefix") == b.unlisted.Load():
		w.WriteHeader(http.StatusForbidden)
	case query.Has("list-type"):
		fmt.Fprint(w, "<ListBucketResult>")
		for key, data := range b.Range {
			if k := key.(string); strings.HasPrefix(k, query.Get("prefix")) && k > query.Get("start-after") {
				fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size></Contents>", k, len(data.([]byte)))
			}
		}
		fmt.Fprint(w, "</ListBucketResult>")
	case found:
		http.ServeContent(w, r, "", time.Now(), bytes.NewReader(data.([]byte)))
	default:
		w.WriteHeader(http.StatusNotFound)
	}
}

// writeBackup writes the backup after previous. Its log has two transactions, which set the counter
// of the root to their zxids. Its snapshot cannot be decoded.
func writeBackup(t *testing.T, dir string, previous *backup.Backup, continues bool) *backup.Backup {
	b := new(backup.Backup)
	b.Series, b.Number, b.Continues = strings.Repeat("A", 26), previous.Number+1, continues
	b.First.Zxid, b.First.Time = previous.Last.Zxid, time.Unix(1e9+int64(b.Number)*60, 0)
	if !continues {
		b.First.Zxid += 10
	}
	b.Last, b.Path = b.First, filepath.Join(dir, b.Name())
	_, _ = b.Znodes.Write([]byte("tree"))
	b.Log.CRC = b.Znodes.CRC
	var log []byte
	for range 2 {
		b.Txns, b.Last.Zxid, b.Last.Time = b.Txns+1, b.Last.Zxid+1, b.Last.Time.Add(time.Second)
		txn := (&proto.TxnHeader{Zxid: b.Last.Zxid, Type: proto.OpCreate}).Append(nil)
		txn = (&proto.CreateTxn{Path: "/a", ParentCVersion: int32(b.Last.Zxid)}).Append(txn)
		frame := proto.AppendBuf([]byte{'t'}, txn)
		_, _ = b.Log.Write(frame)
		log = binary.BigEndian.AppendUint32(append(log, frame...), b.Log.CRC)
	}
	b.Log.Size = int64(len(log))
	require.NoError(t, os.Mkdir(b.Path, 0o700))
	for name, data := range map[string][]byte{"znodes": []byte("tree"), "etcd": nil, "log": log} {
		require.NoError(t, os.WriteFile(filepath.Join(b.Path, name), data, 0o600))
	}
	require.NoError(t, b.SaveManifest())
	return b
}

func TestDownloadReadsLaterBackups(t *testing.T) {
	t.Run("series", func(t *testing.T) { testDownload(t, false) })
	t.Run("one backup", func(t *testing.T) { testDownload(t, true) })
}

func testDownload(t *testing.T, namesOne bool) {
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_REGION"} {
		t.Setenv(name, "made-up")
	}
	t.Setenv("AWS_CONFIG_FILE", os.DevNull)
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", os.DevNull)
	objects, dir := new(bucket), t.TempDir()
	server := httptest.NewServer(objects)
	defer server.Close()
	store := must.Get(s3.Open("s3://bucket/p", s3.Options{Endpoint: server.URL}))(t)
	all := []*backup.Backup{{}}
	uploader := &s3.Uploader{Store: store, Path: dir, Uploaded: func(*backup.Backup, string) {}}
	upload := func(continuing ...bool) {
		for _, continues := range continuing {
			all = append(all, writeBackup(t, dir, all[len(all)-1], continues))
		}
		require.NoError(t, uploader.Flush(t.Context()))
	}
	drop := func(part string) {
		for key := range objects.Range {
			if strings.Contains(key.(string), part) {
				objects.Delete(key)
			}
		}
	}
	read := func() (int32, error) {
		source := &Source{Store: store, Through: new(proto.Zxid)}
		defer source.Close()
		target, out := &backup.Target{Time: &all[1].Last.Time}, NewOutput(ui.Results{}, io.Discard)
		dir, later, err := source.Download(t.Context(), target, out)
		require.NoError(t, err)
		assert.Equal(t, all[1].Last.Zxid, must.Get(backup.Open(dir))(t).Backups[0].Last.Zxid)
		state := timetravel.State{Zxid: all[1].Last.Zxid, Tree: znode.New(znode.Options{})}
		counters, err := state.LaterCounters(t.Context(), later(t.Context()))
		return counters["/"], err
	}
	corrupt := func(part string) {
		for key := range objects.Range {
			if strings.Contains(key.(string), part) {
				objects.Store(key, []byte("corrupt"))
			}
		}
	}
	expect := func(counter int32) {
		t.Helper()
		got, err := read()
		assert.ErrorContains(t, err, timetravel.MayReuseNumbers)
		assert.Equal(t, counter, got)
	}
	upload(false, true, true)
	for key := range objects.Range {
		if series, _, found := strings.Cut(key.(string), all[1].Name()); found && namesOne {
			url := "s3://bucket/" + series + all[1].Name()
			store = must.Get(s3.Open(url, s3.Options{Endpoint: server.URL}))(t)
			objects.unlisted.Store(series)
			expect(0)
			objects.unlisted.Store("")
			break
		}
	}
	assert.EqualValues(t, 16, must.Get(read())(t))
	good := map[any]any{}
	for key, data := range objects.Range {
		good[key] = data
	}
	corrupt(all[3].Name())
	expect(14)
	for key, data := range good {
		objects.Store(key, data)
	}
	upload(false, true)
	expect(30)
	drop(all[4].Name())
	expect(30)
	corrupt(all[2].Name() + "/log")
	expect(30)
	corrupt(all[5].Name() + "/znodes")
	expect(30)
	corrupt(all[5].Name() + "/log")
	expect(16)
}
