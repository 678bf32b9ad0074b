package backup

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/test/harness/must"
)

// memoryKeys stores all keys in memory.
type memoryKeys struct{ *noKeys }

func (m memoryKeys) Commit(b *mvcc.Batch) error {
	m.Memory.Commit(b)
	return nil
}

// stateWith returns the current state of a fake ensemble, after more znodes and etcd requests.
func stateWith(t *testing.T, m fakeMember, znodes []proto.CreateTxn, etcd ...mvcc.Message) *State {
	s := must.Get(newFakeClient(t, phase{a: m}).Current(t.Context(), noProgress))(t)
	t.Cleanup(func() { assert.NoError(t, s.Close()) })
	s.keys.backend = memoryKeys{s.keys.backend.(*noKeys)}
	apply := func(op proto.OpCode, body []byte) {
		hdr := proto.TxnHeader{ClientID: proto.SessionID(m.zxid), Zxid: s.Zxid() + 1, Type: op}
		require.NoError(t, s.apply(&hdr, body))
	}
	apply(proto.OpCreateSession, proto.AppendInt32(nil, 1000))
	for _, create := range znodes {
		apply(proto.OpCreate, create.Append(nil))
	}
	for _, request := range etcd {
		apply(proto.OpEtcd, proto.AppendBuf(nil, must.Get(mvcc.NewRecord(request).Encode())(t)))
	}
	require.NoError(t, s.keys.commit())
	return s
}

// An operator decides by this list whether to restore.
func TestCompareListsAllThatARestoreChanges(t *testing.T) {
	withoutBackend(t)
	node := func(path, data string, perms int32, isEphemeral bool) proto.CreateTxn {
		acl := []proto.ACL{{Perms: perms, ID: proto.ID{Scheme: "world", ID: "anyone"}}}
		return proto.CreateTxn{Path: path, Data: []byte(data), ACL: acl, Ephemeral: isEphemeral}
	}
	put := func(key, value string, lease int64) mvcc.Message {
		return &pb.PutRequest{Key: []byte(key), Value: []byte(value), Lease: lease}
	}
	now := stateWith(t, at6,
		[]proto.CreateTxn{
			node("/same", "", 1, false), node("/data", "a", 1, false), node("/acl", "", 1, false),
			node("/owner", "", 1, true), node("/new", "", 1, false),
		},
		&pb.LeaseGrantRequest{ID: 1, TTL: 60}, put("same", "", 0), put("value", "a", 0),
		put("lease", "", 1), put("new", "", 0), put("deleted", "", 0),
		&pb.DeleteRangeRequest{Key: []byte("deleted")},
		&pb.AuthUserAddRequest{Name: "root"}, &pb.AuthRoleAddRequest{Name: "root"},
		&pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}, &pb.AuthEnableRequest{})
	restored := stateWith(t, at5,
		[]proto.CreateTxn{
			node("/same", "", 1, false), node("/data", "b", 1, false), node("/acl", "", 3, false),
			node("/owner", "", 1, true),
		},
		put("same", "", 0), put("value", "b", 0), put("lease", "", 0), put("deleted", "", 0),
		&pb.AuthUserAddRequest{Name: "root"})
	type names = []string
	assert.Equal(t, []Difference{
		{"znodes", nil, names{"/acl", "/data", "/owner"}, names{"/new"}},
		{"sessions", names{"0x5"}, nil, names{"0x6"}},
		{"etcd keys", names{"deleted"}, names{"lease", "value"}, names{"new"}},
		{"etcd leases", nil, nil, names{"1"}},
		{"etcd users and roles", nil, names{"user root"}, names{"authentication", "role root"}},
	}, must.Get(Compare(now, restored))(t))
	assert.Empty(t, must.Get(Compare(now, now))(t))

	for _, m := range []fakeMember{{}, electing, {zxid: 7, snapshotErr: errInjected}} {
		_, err := newFakeClient(t, phase{a: m}).Current(t.Context(), noProgress)
		assert.Error(t, err, "%+v", m)
	}
}
