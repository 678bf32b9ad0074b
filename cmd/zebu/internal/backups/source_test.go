package backups

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/text/ui"
	"zebu/proto"
	"zebu/storage"
	"zebu/storage/backup"
	"zebu/storage/backup/s3"
	"zebu/storage/timetravel"
	"zebu/test/harness/must"
)

// bucket is an S3 server that has the objects by key.
type bucket struct{ sync.Map }

func (b *bucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	key, query := strings.TrimPrefix(r.URL.Path, "/bucket/"), r.URL.Query()
	switch data, found := b.Load(key); {
	case r.Method == http.MethodPut:
		body, _ := io.ReadAll(r.Body)
		b.Store(key, body)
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

// writeBackup writes the backup after previous. Its log has two transactions.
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
		txn := (&proto.TxnHeader{Zxid: b.Last.Zxid}).Append(nil)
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
	for i, continues := range []bool{false, true, true, false, true} {
		all = append(all, writeBackup(t, dir, all[i], continues))
	}
	uploader := &s3.Uploader{Store: store, Path: dir, Uploaded: func(*backup.Backup, string) {}}
	require.NoError(t, uploader.Flush(t.Context()))

	drop := func(part string) {
		for key := range objects.Range {
			if strings.Contains(key.(string), part) {
				objects.Delete(key)
			}
		}
	}
	read := func() (string, error) {
		source := &Source{Store: store, Through: new(proto.Zxid)}
		defer source.Close()
		target, out := &backup.Target{Time: &all[1].Last.Time}, NewOutput(ui.Results{}, io.Discard)
		dir, later, err := source.Download(t.Context(), target, out)
		require.NoError(t, err)
		assert.Equal(t, all[1].Last.Zxid, must.Get(backup.Open(dir))(t).Backups[0].Last.Zxid)
		var r transcript
		err = later.Read(t.Context(), &r)
		return r.String(), err
	}
	text, err := read()
	require.NoError(t, err)
	assert.Equal(t, "znodes 11 12 13 14 15 16 gap znodes 27 28 29 30 ", text)

	drop(all[4].Name())
	text, err = read()
	require.NoError(t, err)
	assert.Equal(t, "znodes 11 12 13 14 15 16 gap znodes 29 30 ", text)

	for _, c := range [][2]string{
		{all[2].Name() + "/log", "znodes 11 12 gap znodes 15 16 gap znodes 29 30 "},
		{all[5].Name() + "/znodes", "znodes 11 12 gap znodes 15 16 gap znodes 29 30 "},
		{all[5].Name() + "/log", "znodes 11 12 gap znodes 15 16 gap znodes "},
	} {
		for key := range objects.Range {
			if strings.Contains(key.(string), c[0]) {
				objects.Store(key, []byte("corrupt"))
			}
		}
		text, err = read()
		require.ErrorContains(t, err, "corrupt")
		assert.Equal(t, c[1], text, c[0])
	}
}

// transcript is a [timetravel.Reader] that lists what it gets.
type transcript struct{ strings.Builder }

func (r *transcript) Gap(timetravel.Gap) error { r.WriteString("gap "); return nil }

func (r *transcript) Begin(run *timetravel.Run) error {
	if !errors.Is(run.Znodes(storage.NopBuilder{}), os.ErrNotExist) { // the tree is made up
		r.WriteString("znodes ")
	}
	return nil
}

func (r *transcript) Txn(rec *storage.Record) error {
	fmt.Fprintf(r, "%d ", int64(rec.Header.Zxid))
	return nil
}
