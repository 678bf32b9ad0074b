package dump

import (
	"io"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/storage/timetravel"
	"zebu/storage/timetravel/timetraveltest"
	"zebu/test/harness/must"
)

func TestSearchFindsTheDataBeforeTheLogs(t *testing.T) {
	d := timetraveltest.New(t)
	d.Create(alice, "/a", false)
	d.Txn(alice, 1, proto.OpSetData, &proto.SetDataTxn{Path: "/a", Data: []byte("good")})
	d.Snapshot()
	d.Purge()
	d.Txn(bob, 1, proto.OpSetData, &proto.SetDataTxn{Path: "/a", Data: []byte("bad")})
	var got []string
	s := Search{
		Only:  timetravel.Selection{Path: "/a"},
		Found: func(c *Change) { got = append(got, c.Type+" "+string(c.Data)) },
	}
	must.Get(s.Run(t.Context(), must.Get(timetravel.Open(d.Path, "", "/"))(t)))(t)
	assert.Equal(t, []string{"snapshot good", "setData bad"}, got)
}

// An undo restores the root, so it must have all deleted keys.
func TestRootOfDeletedKeys(t *testing.T) {
	for keys, want := range map[string]string{
		"a/b":         "a/b",
		"a/*":         "a/**",
		"a/b a/c":     "a/*",
		"a/bc a/b":    "a/b*",
		"a/b a/bc a/": "a/*",
	} {
		d := timetraveltest.New(t)
		for key := range strings.FieldsSeq(keys) {
			d.Etcd(alice, mvcc.NewRecord(&pb.PutRequest{Key: []byte(key)}))
		}
		for key := range strings.FieldsSeq(keys) {
			d.Etcd(bob, mvcc.NewRecord(&pb.DeleteRangeRequest{Key: []byte(key)}))
		}
		var root string
		s := Search{Etcd: true, Found: func(c *Change) { root = c.DeletedRoot }}
		covered := must.Get(s.Run(t.Context(), must.Get(timetravel.Open(d.Path, "", "/"))(t)))(t)
		assert.Equal(t, want, root, keys)
		assert.EqualValues(t, 1+2*len(strings.Fields(keys)), covered.Revision, keys)
	}
}

// The audit log of a server does not have the clients of the other servers.
func TestOwnAuditLogNamesOnlyItsOwnClients(t *testing.T) {
	d := timetraveltest.New(t)
	writeKeyLog(d)
	audit := filepath.Join(t.TempDir(), "audit")
	timetraveltest.Write(t, audit, `{"time":"1970-01-01T00:00:07Z",`+
		`"msg":"user=ops\tip=10.0.0.7\toperation=etcdDeleteRange\tkey=k\trange_end=l\tresult=success"}`)
	for server, want := range map[proto.ServerID][]string{0: {"10.0.0.7"}, 2: nil, 3: {"10.0.0.7"}} {
		var got []string
		paced := false
		s := Search{Etcd: true, Found: func(c *Change) { got = append(got, c.Addresses...) }}
		s.Audit = &OwnAudit{[]string{audit + ".missing", audit}, server, func() { paced = true }}
		covered := must.Get(s.Run(t.Context(), must.Get(timetravel.Open(d.Path, "", "/"))(t)))(t)
		assert.Equal(t, want, got, "server %d", server)
		assert.Contains(t, strings.Join(covered.Notes, "\n"), "audit.missing")
		assert.True(t, paced)
	}
	assert.False(t, (&OwnAudit{Server: 3}).covers(&change{}), "through an unknown server")
	h := History{Dir: d.Path, AuditFiles: []string{audit + ".missing"}}
	assert.ErrorIs(t, h.Run(t.Context(), io.Discard), fs.ErrNotExist)
}

func TestOnlyAServerLimitsTheAuditedCalls(t *testing.T) {
	call := map[string]string{"operation": "etcdLeaseRevoke", "result": "success"}
	for own, want := range map[*OwnAudit]int{nil: maxOwnCalls + 1, {}: maxOwnCalls} {
		f := clientFinder{own: own, calls: make([]etcdCall, maxOwnCalls)}
		f.add(time.Time{}, call, nil)
		assert.Equal(t, want, len(f.calls))
	}
}
