package timetravel_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/internal/client"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/storage/timetravel"
	"zebu/storage/timetravel/timetraveltest"
)

// item is a znode or a key. Its owner is a session or a lease, or 0.
type item struct {
	data  string
	owner int64
}

// modelTxn is a transaction as the model sees it.
type modelTxn struct {
	client int64
	// deleted is what the client has asked to delete, with success. It lacks what was deleted with
	// a session or a lease.
	deleted map[string]item
}

// model writes random transactions of three clients to a directory, and applies them to a map.
type model struct {
	*rand.Rand
	dir      *timetraveltest.Dir
	items    map[string]item
	leases   map[int64]bool
	revision int64
	txns     []modelTxn // the index is the zxid minus 1
}

var modelNames = strings.Fields("/a /a/x /a/x/1 /a/x/2 /a/y /a/z /ab /ab/x /b /b/x")

func newModel(t *testing.T, seed uint64, step func(m *model, txn *modelTxn, name string)) *model {
	m := &model{
		Rand:     rand.New(rand.NewPCG(seed, 0)),
		dir:      timetraveltest.New(t),
		items:    map[string]item{},
		leases:   map[int64]bool{},
		revision: 1,
	}
	for len(m.txns) < 150 {
		txn := modelTxn{client: 1 + m.Int64N(3), deleted: map[string]item{}}
		step(m, &txn, m.name())
		if int(m.dir.Zxid) > len(m.txns) {
			m.txns = append(m.txns, txn)
		}
	}
	return m
}

func (m *model) name() string { return modelNames[m.IntN(len(modelNames))] }

func (m *model) remove(txn *modelTxn, name string) {
	if old, exists := m.items[name]; exists {
		txn.deleted[name] = old
		delete(m.items, name)
	}
}

func (m *model) removeOwned(owner int64) {
	maps.DeleteFunc(m.items, func(_ string, it item) bool { return it.owner == owner })
}

// undo returns a random Undo, and what it must find.
func (m *model) undo() (u timetravel.Undo, want map[string]item, skipped int64) {
	before := 1 + m.IntN(len(m.txns)-1)
	txns := m.txns[before:min(len(m.txns), before+1+m.IntN(100))]
	u.Before, u.Through = proto.Zxid(before), proto.Zxid(before+len(txns))
	u.Path, u.Ephemerals = []string{"/", "/", "/a", "/a/x"}[m.IntN(4)], m.IntN(2) == 0
	u.Etcd = len(m.leases) > 0
	want = map[string]item{}
	for _, txn := range txns {
		for name, it := range txn.deleted {
			_, isRepeat := want[name]
			isBelow := name == u.Path || strings.HasPrefix(name, strings.TrimSuffix(u.Path, "/")+"/")
			switch {
			case txn.client != txns[0].client || !isBelow:
			case it.owner != 0 && !u.Ephemerals && !u.Etcd: // the restore skips keys, by their lease
				skipped++
			case !isRepeat:
				want[name] = it
			}
		}
	}
	return u, want, skipped
}

func (m *model) isLeaf(name string) bool {
	_, exists := m.items[name]
	isChild := func(other string) bool { return path.Dir(other) == name }
	return exists && !slices.ContainsFunc(slices.Collect(maps.Keys(m.items)), isChild)
}

func (m *model) changeZnode(txn *modelTxn, name string) {
	session, data := proto.SessionID(txn.client), fmt.Sprint(len(m.txns))
	old, exists := m.items[name]
	parent, hasParent := m.items[path.Dir(name)]
	switch choice := m.IntN(12); {
	case !exists && (path.Dir(name) == "/" || (hasParent && parent.owner == 0)):
		create := proto.CreateTxn{Path: name, Data: []byte(data), ACL: client.OpenACL()}
		m.items[name], create.Ephemeral = item{data: data}, choice < 4
		if create.Ephemeral {
			m.items[name] = item{data, txn.client}
		}
		m.dir.Txn(session, 1, proto.OpCreate, &create)
	case !exists:
	case choice < 2:
		m.items[name] = item{data, old.owner}
		m.dir.Txn(session, 1, proto.OpSetData, &proto.SetDataTxn{Path: name, Data: []byte(data)})
	case choice == 2:
		m.removeOwned(txn.client)
		m.dir.Txn(session, 0, proto.OpCloseSession, nil)
	case !m.isLeaf(name):
	case choice < 5:
		failure := proto.SubTxn{Type: proto.OpError, Data: proto.AppendInt32(nil, int32(proto.ErrNoNode))}
		m.dir.Multi(session, timetraveltest.Delete(name), failure)
	case choice < 8:
		var ops []proto.SubTxn
		for ; m.isLeaf(name); name = path.Dir(name) {
			ops = append(ops, timetraveltest.Delete(name))
			m.remove(txn, name)
		}
		m.dir.Multi(session, ops...)
	default:
		m.remove(txn, name)
		m.dir.Txn(session, 1, proto.OpDelete, &proto.DeleteTxn{Path: name})
	}
}

func TestUndoOfZnodesMatchesAModel(t *testing.T) {
	for seed := range uint64(3) {
		m := newModel(t, seed, (*model).changeZnode)
		for range 30 {
			u, want, skipped := m.undo()
			s, err := u.Load(t.Context(), open(t, m.dir.Path, ""), func(string, int64, int64) {})
			require.NoError(t, err)
			got := map[string]item{}
			for name, n := range s.Deleted.Znodes {
				if !n.IsAncestor {
					got[name] = item{string(n.Data), int64(n.Owner)}
				}
				if name != "/" {
					siblings := s.Deleted.Znodes[path.Dir(name)].Children
					assert.Contains(t, siblings, path.Base(name), "seed %d, %+v", seed, u)
				}
			}
			assert.Equal(t, want, got, "seed %d, %+v", seed, u)
			assert.Equal(t, skipped, s.Deleted.Ephemerals, "seed %d, %+v", seed, u)
			require.NoError(t, s.Close())
		}
	}
}

func (m *model) changeKey(txn *modelTxn, name string) {
	before, lease := maps.Clone(m.items), 1+m.Int64N(2)
	remove := &pb.DeleteRangeRequest{Key: []byte(name)}
	var request mvcc.Message = remove
	switch choice := m.IntN(16); {
	case !m.leases[lease]:
		request, m.leases[lease] = &pb.LeaseGrantRequest{ID: lease, TTL: 60}, true
	case choice < 8:
		it := item{fmt.Sprint(len(m.txns)), lease * m.Int64N(2)}
		request = &pb.PutRequest{Key: []byte(name), Value: []byte(it.data), Lease: it.owner}
		m.items[name] = it
	case choice < 10:
		request, m.leases[lease] = &pb.LeaseRevokeRequest{ID: lease}, false
		m.removeOwned(lease)
	case choice == 10:
		request = &pb.CompactionRequest{Revision: m.revision}
	case choice == 11:
		remove.RangeEnd = []byte(name + "~")
		for key := range before {
			if strings.HasPrefix(key, name) {
				m.remove(txn, key)
			}
		}
	case choice < 14: // the transaction fails unless another key exists
		other := m.name()
		request = &pb.TxnRequest{
			Compare: []*pb.Compare{{Key: []byte(other), Target: pb.Compare_VERSION, Result: pb.Compare_GREATER}},
			Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: remove}}},
		}
		if _, exists := m.items[other]; exists {
			m.remove(txn, name)
		}
	default:
		m.remove(txn, name)
	}
	if !maps.Equal(before, m.items) {
		m.revision++
	}
	record := mvcc.NewRecord(request)
	record.User = fmt.Sprint("user", txn.client)
	m.dir.Etcd(1, record)
}

func TestUndoOfKeysMatchesAModel(t *testing.T) {
	for seed := range uint64(3) {
		m := newModel(t, seed, (*model).changeKey)
		for range 8 {
			u, want, _ := m.undo()
			s, err := u.Load(t.Context(), open(t, m.dir.Path, ""), func(string, int64, int64) {})
			require.NoError(t, err)
			got := map[string]item{}
			for name, key := range s.Deleted.Keys {
				kv, err := key.Read(s.Keys, name)
				require.NoError(t, err, "seed %d, %+v", seed, u)
				got[name] = item{string(kv.Value), kv.Lease}
			}
			assert.Equal(t, want, got, "seed %d, %+v", seed, u)
			require.NoError(t, s.Close())
		}
	}
}
