package datadir

import (
	"fmt"
	"runtime"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"zebu/internal/client"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/storage"
	"zebu/storage/backup"
	"zebu/storage/replicastore"
)

// The state has this many keys or znodes, of 1 MiB each.
const largeValues = 20

// loggedTxn is a transaction of either API.
type loggedTxn struct {
	op      proto.OpCode
	body    []byte
	request mvcc.Message // for the etcd API
}

func etcdTxn(t *testing.T, request mvcc.Message) loggedTxn {
	record, err := mvcc.NewRecord(request).Encode()
	require.NoError(t, err)
	return loggedTxn{proto.OpEtcd, proto.AppendBuf(nil, record), request}
}

func opOf(request mvcc.Message) *pb.RequestOp {
	switch r := request.(type) {
	case *pb.PutRequest:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: r}}
	case *pb.RangeRequest:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}
	case *pb.DeleteRangeRequest:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: r}}
	}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: request.(*pb.TxnRequest)}}
}

func txnOf(requests ...mvcc.Message) *pb.TxnRequest {
	txn := &pb.TxnRequest{}
	for _, r := range requests {
		txn.Success = append(txn.Success, opOf(r))
	}
	return txn
}

// replayer applies transactions for which no client waits. changes counts the changes so far.
type replayer struct {
	apply   func(*proto.TxnHeader, loggedTxn) error
	changes func() int64
}

// openMemoryStore returns a store, and a function that commits its changes.
func openMemoryStore(t *testing.T) (*mvcc.Store, func()) {
	memory := &mvcc.Memory{}
	store, err := mvcc.Open(memory, mvcc.Options{})
	require.NoError(t, err)
	return store, func() {
		for b := store.TakeBatch(); b != nil; b = store.TakeBatch() {
			memory.Commit(b)
			store.BatchCommitted(b)
		}
	}
}

// newMember replays as a member, a restart and a restore do. It has a watch with prev_kv.
func newMember(t *testing.T) replayer {
	store, commit := openMemoryStore(t)
	rep := replica.New(replica.Options{Etcd: true})
	rep.AttachEtcd(store)
	rep.EtcdHub().Create(1, &pb.WatchCreateRequest{RangeEnd: []byte{0}, PrevKv: true})
	return replayer{func(hdr *proto.TxnHeader, txn loggedTxn) error {
		defer commit()
		if err := rep.Replay(hdr, txn.body); err != nil {
			return err
		}
		return rep.ConfirmEtcd(1)
	}, func() int64 { return store.Revision() - int64(rep.Tree().NodeCount()) }}
}

func newHistory(t *testing.T) replayer {
	keys, err := backup.OpenKeys(t.Context(), nil)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, keys.Close()) })
	return replayer{func(hdr *proto.TxnHeader, txn loggedTxn) error {
		_, err := keys.Apply(&storage.Record{Header: *hdr, Body: txn.body})
		return err
	}, keys.Store().Revision}
}

func newCutover(t *testing.T) replayer {
	keys, err := replicastore.BadgerKeys(t.TempDir(), mvcc.Options{}, zap.NewNop()).Create(0, func(replicastore.Storage) error { return nil })
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, keys.Close()) })
	return replayer{func(_ *proto.TxnHeader, txn loggedTxn) error {
		source := etcdSource{writes: []mvcc.Record{mvcc.NewRecord(txn.request)}}
		return source.replay(keys, keys.Store.Applied())
	}, keys.Store.Revision}
}

// A small request can concern all data. Only the server of its client may read that data.
func TestReplayNeedsNoMemoryForResponses(t *testing.T) {
	value, from, to := make([]byte, 1<<20), []byte("/v"), []byte("/w")
	keys := []loggedTxn{etcdTxn(t, &pb.LeaseGrantRequest{ID: 1, TTL: 60})}
	znodes := []loggedTxn{{op: proto.OpCreateSession, body: proto.AppendInt32(nil, 60_000)}}
	var overwrites []mvcc.Message
	var deletions proto.MultiTxn
	for i := range largeValues {
		name := fmt.Sprint("/v", i)
		keys = append(keys, etcdTxn(t, &pb.PutRequest{Key: []byte(name), Value: value, Lease: 1}))
		overwrites = append(overwrites, &pb.PutRequest{Key: []byte(name), PrevKv: true})
		create := proto.CreateTxn{Path: name, Data: value, ACL: client.OpenACL(), Ephemeral: true}
		znodes = append(znodes, loggedTxn{op: proto.OpCreate, body: create.Append(nil)})
		deletion := proto.SubTxn{Type: proto.OpDelete, Data: proto.AppendStr(nil, name)}
		deletions.Txns = append(deletions.Txns, deletion)
	}
	put, get := &pb.PutRequest{Key: []byte("a")}, &pb.RangeRequest{Key: from, RangeEnd: to}
	sorted := &pb.RangeRequest{Key: from, RangeEnd: to, SortTarget: pb.RangeRequest_VALUE}
	getOne := &pb.RangeRequest{Key: []byte("/v0")}
	remove := &pb.DeleteRangeRequest{Key: from, RangeEnd: to, PrevKv: true}
	failing := txnOf()
	failing.Compare = []*pb.Compare{{Key: []byte("missing"), Target: pb.Compare_VALUE}}
	failing.Failure = txnOf(put, get).Success

	// Each list of requests begins with the full state, and only its last one changes the values.
	type request struct {
		name string
		loggedTxn
	}
	lists := [][]request{{
		{"range in a transaction", etcdTxn(t, txnOf(put, get))},
		{"sorted range", etcdTxn(t, txnOf(put, sorted))},
		{"range after a failed compare", etcdTxn(t, failing)},
		{"nested ranges", etcdTxn(t, txnOf(put, txnOf(txnOf(get), get)))},
		{"one key many times", etcdTxn(t, txnOf(append(slices.Repeat([]mvcc.Message{getOne}, 99), put)...))},
		{"deletion with prev_kv", etcdTxn(t, remove)},
	},
		{{"nested deletion with prev_kv", etcdTxn(t, txnOf(txnOf(remove)))}},
		{{"puts with prev_kv", etcdTxn(t, txnOf(overwrites...))}},
		{{"lease revocation", etcdTxn(t, &pb.LeaseRevokeRequest{ID: 1})}},
		{{"closing a session", loggedTxn{op: proto.OpCloseSession}}},
		{{"recursive deletion", loggedTxn{op: proto.OpMulti, body: deletions.Append(nil)}}},
	}
	replayers := map[string]func(*testing.T) replayer{
		"member":  newMember,
		"history": newHistory,
		"cutover": newCutover,
	}
	for who, open := range replayers {
		r, zxid := open(t), proto.MakeZxid(1, 0)
		session := proto.SessionID(0)
		apply := func(txn loggedTxn) {
			zxid++
			require.NoError(t, r.apply(&proto.TxnHeader{ClientID: session, Zxid: zxid, Type: txn.op}, txn))
		}
		for _, list := range lists {
			state := keys
			if list[0].op != proto.OpEtcd {
				state = znodes
				if who != "member" {
					continue // the others replay only etcd's keys
				}
			}
			session++
			for _, txn := range state {
				apply(txn)
			}
			for _, q := range list {
				var before, after runtime.MemStats
				changes := r.changes()
				runtime.ReadMemStats(&before)
				apply(q.loggedTxn)
				runtime.ReadMemStats(&after)
				assert.Greater(t, r.changes(), changes, "%s, %s: no effect", who, q.name)
				allocated := int(after.TotalAlloc - before.TotalAlloc)
				assert.Less(t, allocated, largeValues<<20/4, "%s, %s: bytes", who, q.name)
			}
		}
	}
}
