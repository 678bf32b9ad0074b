package sim

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"zebu/mvcc"
	"zebu/proto"
)

// etcdModel is a second implementation of the requests that the simulated users send. It shares no
// code with package mvcc, and forgets nothing in a compaction.
type etcdModel struct {
	revision, compacted int64
	history             map[string][]*mvccpb.Event // by key; the events have their previous values
	changes             map[int64][]*mvccpb.Event  // by revision
	leases              map[int64]bool
}

func newEtcdModel() *etcdModel {
	return &etcdModel{
		revision:  1,
		compacted: -1,
		history:   map[string][]*mvccpb.Event{},
		changes:   map[int64][]*mvccpb.Event{},
		leases:    map[int64]bool{},
	}
}

// apply applies a committed record, and returns its result without the events.
func (m *etcdModel) apply(z proto.Zxid, r mvcc.Record) (res mvcc.Result) {
	header := &pb.ResponseHeader{}
	if r.Epoch != 0 && r.Epoch != z.Epoch() {
		res.Err = mvcc.ErrFenced
	} else {
		res.Response, res.Err = m.execute(r.Request, header)
	}
	m.revision = m.newest()
	header.Revision, res.Revision = m.revision, m.revision
	return res
}

// newest returns the revision, including the changes of the current request.
func (m *etcdModel) newest() int64 {
	if len(m.changes[m.revision+1]) > 0 {
		return m.revision + 1
	}
	return m.revision
}

func (m *etcdModel) execute(request mvcc.Message, h *pb.ResponseHeader) (mvcc.Message, error) {
	switch q := request.(type) {
	case *pb.PutRequest:
		if q.Lease != 0 && !m.leases[q.Lease] {
			return nil, mvcc.ErrLeaseNotFound
		}
		return m.put(q), nil
	case *pb.DeleteRangeRequest:
		return m.deleteRange(q), nil
	case *pb.TxnRequest:
		return m.txn(q, h), nil
	case *pb.CompactionRequest:
		if q.Revision <= m.compacted {
			return nil, mvcc.ErrCompacted
		}
		if q.Revision > m.revision {
			return nil, mvcc.ErrFutureRev
		}
		m.compacted = q.Revision
		return &pb.CompactionResponse{Header: h}, nil
	case *pb.LeaseGrantRequest:
		m.leases[q.ID] = true
		return &pb.LeaseGrantResponse{Header: h, ID: q.ID, TTL: q.TTL}, nil
	case *pb.LeaseRevokeRequest:
		if !m.leases[q.ID] {
			return nil, mvcc.ErrLeaseNotFound
		}
		delete(m.leases, q.ID)
		for _, kv := range m.keys(nil, []byte{0xff}, m.revision) {
			if kv.Lease == q.ID {
				m.remove(kv)
			}
		}
		return &pb.LeaseRevokeResponse{Header: h}, nil
	}
	return nil, fmt.Errorf("the model has no %T", request)
}

// get returns a key as it was at a revision, or nil.
func (m *etcdModel) get(key []byte, revision int64) *mvccpb.KeyValue {
	for _, e := range slices.Backward(m.history[string(key)]) {
		switch {
		case e.Kv.ModRevision > revision:
		case e.Type == mvccpb.DELETE:
			return nil
		default:
			return e.Kv
		}
	}
	return nil
}

// keys returns a key, or a range of keys in order, as they were at a revision.
func (m *etcdModel) keys(from, to []byte, revision int64) (kvs []*mvccpb.KeyValue) {
	names := []string{string(from)}
	if len(to) > 0 {
		isOutside := func(key string) bool { return key < string(from) || key >= string(to) }
		names = slices.DeleteFunc(slices.Collect(maps.Keys(m.history)), isOutside)
		slices.Sort(names)
	}
	for _, name := range names {
		if kv := m.get([]byte(name), revision); kv != nil {
			kvs = append(kvs, kv)
		}
	}
	return kvs
}

func (m *etcdModel) record(e *mvccpb.Event) {
	key, revision := string(e.Kv.Key), e.Kv.ModRevision
	m.history[key] = append(m.history[key], e)
	m.changes[revision] = append(m.changes[revision], e)
}

func (m *etcdModel) put(q *pb.PutRequest) *pb.PutResponse {
	next := m.revision + 1
	kv := &mvccpb.KeyValue{Key: q.Key, Value: q.Value, Lease: q.Lease}
	kv.CreateRevision, kv.ModRevision, kv.Version = next, next, 1
	old := m.get(q.Key, next)
	if old != nil {
		kv.CreateRevision, kv.Version = old.CreateRevision, old.Version+1
	}
	m.record(&mvccpb.Event{Type: mvccpb.PUT, Kv: kv, PrevKv: old})
	response := &pb.PutResponse{Header: &pb.ResponseHeader{Revision: next}}
	if q.PrevKv {
		response.PrevKv = old
	}
	return response
}

func (m *etcdModel) remove(old *mvccpb.KeyValue) {
	kv := &mvccpb.KeyValue{Key: old.Key, ModRevision: m.revision + 1}
	m.record(&mvccpb.Event{Type: mvccpb.DELETE, Kv: kv, PrevKv: old})
}

func (m *etcdModel) deleteRange(q *pb.DeleteRangeRequest) *pb.DeleteRangeResponse {
	response := &pb.DeleteRangeResponse{}
	for _, kv := range m.keys(q.Key, q.RangeEnd, m.newest()) {
		m.remove(kv)
		response.Deleted++
		if q.PrevKv {
			response.PrevKvs = append(response.PrevKvs, kv)
		}
	}
	response.Header = &pb.ResponseHeader{Revision: m.newest()}
	return response
}

// txn applies a transaction of [etcdUser.txn], which compares the last revision of one key.
func (m *etcdModel) txn(q *pb.TxnRequest, h *pb.ResponseHeader) *pb.TxnResponse {
	compare := q.Compare[0]
	kv := cmp.Or(m.get(compare.Key, m.revision), &mvccpb.KeyValue{})
	holds := kv.ModRevision == compare.GetModRevision()
	response, ops := &pb.TxnResponse{Header: h, Succeeded: holds}, q.Failure
	if holds {
		ops = q.Success
	}
	for _, op := range ops {
		result := &pb.ResponseOp{}
		switch r := op.Request.(type) {
		case *pb.RequestOp_RequestPut:
			result.Response = &pb.ResponseOp_ResponsePut{ResponsePut: m.put(r.RequestPut)}
		case *pb.RequestOp_RequestDeleteRange:
			deleted := m.deleteRange(r.RequestDeleteRange)
			result.Response = &pb.ResponseOp_ResponseDeleteRange{ResponseDeleteRange: deleted}
		case *pb.RequestOp_RequestRange:
			read, _ := m.read(r.RequestRange) // the current revision can always be read
			result.Response = &pb.ResponseOp_ResponseRange{ResponseRange: read}
		}
		response.Responses = append(response.Responses, result)
	}
	return response
}

func (m *etcdModel) read(q *pb.RangeRequest) (*pb.RangeResponse, error) {
	revision := q.Revision
	switch {
	case revision == 0:
		revision = m.newest()
	case revision > m.revision:
		return nil, mvcc.ErrFutureRev
	case revision < m.compacted:
		return nil, mvcc.ErrCompacted
	}
	r := &pb.RangeResponse{Header: &pb.ResponseHeader{Revision: m.newest()}}
	r.Kvs = m.keys(q.Key, q.RangeEnd, revision)
	r.Count = int64(len(r.Kvs))
	if q.Limit > 0 && r.Count > q.Limit {
		r.Kvs, r.More = r.Kvs[:q.Limit], true
	}
	return r, nil
}

// compareWithModel applies the committed transactions to the model. It compares their results, and
// the reads between them, and returns the events by revision.
func (w *World) compareWithModel(results []mvcc.Result) map[int64][]*mvccpb.Event {
	m := newEtcdModel()
	reads := slices.DeleteFunc(slices.Clone(w.etcd.ops), func(op *etcdOp) bool { return !op.isRead })
	slices.SortStableFunc(reads, func(a, b *etcdOp) int { return cmp.Compare(a.readAt, b.readAt) })
	readBefore := func(z proto.Zxid) {
		for ; len(reads) > 0 && reads[0].readAt < z; reads = reads[1:] {
			op := reads[0]
			want, err := m.read(op.request.(*pb.RangeRequest))
			if err != op.readErr || (err == nil && !w.sameMessage(op.response, want)) {
				w.recordFailure("read %v at %s: got %v (%v), want %v (%v)",
					op.request, lazyZxid(op.readAt), op.response, op.readErr, want, err)
			}
		}
	}
	for i, z := range w.committedEtcd() {
		readBefore(z)
		r, err := mvcc.DecodeRecord(w.etcd.bodies[z])
		if err != nil {
			w.recordFailure("%s: %v", lazyZxid(z), err)
			break
		}
		if want := m.apply(z, r); !w.sameResult(&results[i], &want) {
			w.recordFailure("%s is %v: got %+v, want %+v", lazyZxid(z), r.Request, results[i], want)
		}
	}
	readBefore(math.MaxInt64)
	return m.changes
}
