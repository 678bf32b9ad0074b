package timetravel_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/internal/client"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/storage"
	"zebu/storage/backup"
	"zebu/storage/timetravel"
	"zebu/test/harness/must"
)

// backedUpTxn returns the transaction at z seconds. The first two put and delete the key k, and the
// later ones create the znode /node-z.
func backedUpTxn(z proto.Zxid) (*proto.TxnHeader, []byte, error) {
	hdr := &proto.TxnHeader{Zxid: z, Time: proto.Millis(z * 1000), Type: proto.OpCreate}
	if z > 2 {
		txn := proto.CreateTxn{Path: fmt.Sprintf("/node-%d", z), ACL: client.OpenACL()}
		txn.ParentCVersion = int32(z - 2)
		return hdr, txn.Append(nil), nil
	}
	var request mvcc.Message = &pb.PutRequest{Key: []byte("k"), Value: []byte("v")}
	if z == 2 {
		request = &pb.DeleteRangeRequest{Key: []byte("k")}
	}
	record, err := mvcc.NewRecord(request).Encode()
	hdr.Type = proto.OpEtcd
	return hdr, proto.AppendBuf(nil, record), err
}

// backedUpServer sends a snapshot at first, and the log up to last.
type backedUpServer struct{ first, last proto.Zxid }

func (s backedUpServer) RoundTrip(r *http.Request) (*http.Response, error) {
	var b bytes.Buffer
	var failure error
	w, route, end := backup.NewWriter(&b), path.Base(r.URL.Path), s.last
	if route == "snapshot" {
		end = s.first
	}
	after, _ := strconv.ParseInt(r.FormValue("zxid"), 0, 64) // only a request for the log has it
	rep := replica.New(replica.Options{Etcd: true})
	for z := proto.Zxid(1); z <= end; z++ {
		hdr, body, err := backedUpTxn(z)
		failure = errors.Join(failure, err, rep.Replay(hdr, body))
		if route == "log" && z > proto.Zxid(after) {
			failure = errors.Join(failure, w.Txn(append(hdr.Append(nil), body...)))
		}
	}
	if route == "snapshot" {
		failure = errors.Join(failure, storage.EncodeSnapshot(w.Znodes(r.Context()), rep.Image()))
	}
	p := backup.Position{Time: time.Unix(int64(end), 0), Serving: true, Match: backup.Same}
	p.Zxid = end
	failure = errors.Join(failure, w.Position(&p))
	header := http.Header{"Content-Type": {backup.ContentType}}
	return &http.Response{Header: header, Body: io.NopCloser(&b)}, failure
}

// series has backups by their ranges of zxids, such as "2-6".
type series map[string]*backup.Backup

func newSeries(t *testing.T, ranges ...string) series {
	all := series{}
	for i, name := range ranges {
		server := backedUpServer{proto.Zxid(name[0] - '0'), proto.Zxid(name[2] - '0')}
		ctx, stop := context.WithCancel(t.Context())
		job := backup.Job{
			Client: must.Get(backup.NewClient(backup.ClientOptions{
				Servers:    []string{"test://server"},
				Transports: map[string]http.RoundTripper{"test": server},
			}))(t),
			Path:      t.TempDir(),
			Follow:    true,
			Progress:  noProgress,
			Saved:     func(*backup.Backup) { stop() }, // the job then stores the log, and ends
			LogSynced: func(*backup.Backup, string) {},
			Warn:      func(error) {},
		}
		b := must.Get(job.Run(ctx))(t)
		stop()
		b.Series, b.Number = "test", i+1
		require.NoError(t, b.SaveManifest())
		all[name] = b
	}
	return all
}

func noProgress(string, int64, int64) {}

// open opens a directory with some of the backups. "2-6:node-4" has a log that is corrupt there.
func (s series) open(t *testing.T, names string) timetravel.Source {
	return open(t, s.copy(t, names), "")
}

// copy returns the directory of open.
func (s series) copy(t *testing.T, names string) string {
	dir := t.TempDir()
	for name := range strings.FieldsSeq(names) {
		name, text, isCorrupt := strings.Cut(name, ":")
		to := filepath.Join(dir, s[name].Name())
		require.NoError(t, os.CopyFS(to, os.DirFS(s[name].Path)))
		if isCorrupt {
			corrupt(t, filepath.Join(to, backup.LogFile), text)
		}
	}
	return dir
}

func TestEveryGapInBackupsIsReported(t *testing.T) {
	all := newSeries(t, "0-0", "0-5", "2-3", "3-3", "3-6", "6-6", "6-7")
	for names, want := range map[string]string{
		"0-5 2-3 3-6 6-7":    "from(0) 1 2 3 4 5 6 7",
		"0-5 6-7":            "from(0) 1 2 3 4 5 gap(5,7) from(6) 7",
		"0-0 6-6 6-7":        "from(0) gap(0,7) from(6) 7",
		"0-5:node-4 6-6":     "from(0) 1 2 3 corrupt(3,7) from(6)",
		"0-5:node-3 3-3":     "from(0) 1 2 corrupt(2,4) from(3) corrupt(3,0)",
		"0-5:node-4":         "from(0) 1 2 3 corrupt(3,0)",
		"0-5:node-3 2-3":     "from(0) 1 2 3 corrupt(3,0)",
		"0-5:node-4 3-6":     "from(0) 1 2 3 4 5 6",
		"0-5:node-4 6-7":     "from(0) 1 2 3 corrupt(3,7) from(6) 7",
		"0-5 2-3:node-3 3-6": "from(0) 1 2 3 4 5 6",
	} {
		expectTrace(t, all.open(t, names), want, names)
	}
}

func TestStateOfBackups(t *testing.T) {
	all := newSeries(t, "0-5", "6-7")
	source := all.open(t, "0-5 6-7")
	target := backup.Target{Time: new(time.UnixMilli(3500))}
	s := must.Get(source.State(t.Context(), target, false, noProgress))(t)
	assert.Equal(t, "0x3 3500", fmt.Sprint(s.Zxid, s.Time.UnixMilli()))
	assert.NotNil(t, s.Tree.Lookup("/node-3"))
	assert.Nil(t, s.Tree.Lookup("/node-4"))
	require.NoError(t, s.Close())

	_, err := source.State(t.Context(), backup.Target{Zxid: new(proto.Zxid(8))}, false, noProgress)
	assert.ErrorContains(t, err, "contains zxid 0x8")

	undo := timetravel.Undo{Before: 1, Through: 3, Etcd: true}
	s = must.Get(undo.Load(t.Context(), source, noProgress))(t)
	require.Contains(t, s.Deleted.Keys, "k")
	assert.Equal(t, "v", string(must.Get(s.Deleted.Keys["k"].Read(s.Keys, "k"))(t).Value))
	require.NoError(t, s.Close())

	_, err = timetravel.Undo{Before: 4, Through: 7}.Load(t.Context(), source, noProgress)
	assert.ErrorContains(t, err, "missing between 0x5 and 0x7")

	corrupt(t, filepath.Join(all["0-5"].Path, "backup.json"), "test")
	_, err = timetravel.Open(all["0-5"].Path, "", "/")
	assert.ErrorIs(t, err, backup.ErrCorrupt)
}
