package server

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/replica"
)

// putObserver needs no records after the second put, and no keys after the first.
type putObserver struct {
	logDir    string
	wasLogged []bool
	revisions []int64
}

func (o *putObserver) BeforeLog(r mvcc.Record) bool {
	logs, _ := filepath.Glob(o.logDir + "/version-2/log.*")
	isLogged := false
	for _, name := range logs {
		data, _ := os.ReadFile(name)
		isLogged = isLogged || bytes.Contains(data, r.Request.(*pb.PutRequest).Value)
	}
	o.wasLogged = append(o.wasLogged, isLogged)
	return len(o.wasLogged) == 2
}

func (o *putObserver) Observe(keys *mvcc.Store) bool {
	o.revisions = append(o.revisions, keys.Revision())
	return keys.Revision() > 1
}

func TestKeysObserverSeesAWriteFirst(t *testing.T) {
	cfg := etcdConfig(t)
	o := &putObserver{logDir: cfg.DataLogDir}
	s, stop := startWith(t, Options{Config: cfg, KeysObserver: o})
	s.mustPut(t, "a", "the first value")
	s.mustPut(t, "b", "the second value")
	s.mustPut(t, "c", "the third value")
	require.NoError(t, stop())
	assert.Equal(t, []bool{false, false}, o.wasLogged)
	assert.EqualValues(t, 2, o.revisions[len(o.revisions)-1])

	o = &putObserver{}
	s, err := New(Options{Config: cfg, KeysObserver: o})
	require.NoError(t, err)
	assert.Equal(t, []int64{4}, o.revisions, "before the server runs")
	require.NoError(t, s.Close())
}

// A member with corrupt keys runs without any until it has those of a leader.
func TestKeysObserverWaitsForKeys(t *testing.T) {
	o := &putObserver{}
	l := loop{observer: o, replica: replica.New(replica.Options{})}
	l.showKeys()
	assert.Empty(t, o.revisions)
	assert.NotNil(t, l.observer)
}
