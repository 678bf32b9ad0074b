package mvcc

import (
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"zebu/proto"
)

// Result is the result of applying a record. It is the same on every server.
type Result struct {
	// Response is the answer, or nil if Err says why there is none. Its header contains only the
	// revision.
	Response Message
	Err      error // one of this package's errors, or nil
	Revision int64 // the key space's revision after the record
	// Events are the changes of Revision in order, or nil if there are none. They are for
	// [Hub.Publish].
	Events []*mvccpb.Event
}

// header returns a response header for the current revision.
func (s *Store) header() *pb.ResponseHeader { return &pb.ResponseHeader{Revision: s.meta.Revision} }

// Apply applies the record of a transaction. A record at or below [Store.Applied] has no effect and
// returns a zero Result, so a replay may start too early. An error is not meant for a client: the
// record or the storage is damaged, and the server must stop.
//
// Apply builds the whole response, however large. So a server uses [Store.StartApply] if a client
// waits for it, and [Store.Replay] otherwise.
func (s *Store) Apply(z proto.Zxid, record []byte) (Result, error) {
	result, values, err := s.StartApply(z, record)
	if values == nil {
		return result, err
	}
	defer values.Close()
	switch err := values.Fill(func(int) error { return nil }); {
	case err == errTooManyKeys:
		result.Response, result.Err = nil, err
	case err != nil:
		return Result{}, fmt.Errorf("apply %v: %w", z, err)
	}
	return result, nil
}

// StartApply is like [Store.Apply], but reads no keys and values for the response. If that needs
// some, it returns Values, which the caller must close.
func (s *Store) StartApply(z proto.Zxid, record []byte) (Result, *Values, error) {
	w := writer{s: s, hasCaller: true}
	defer w.close()
	result, err := s.applyRecord(&w, z, record)
	if result.Response == nil || len(w.values.reads) == 0 {
		return result, nil, err
	}
	w.values.view, w.view = w.view, nil
	return result, new(w.values), nil
}

// Replay is like [Store.Apply], but the response stays without ranges and previous values. They
// cost neither memory nor time.
func (s *Store) Replay(z proto.Zxid, record []byte) (Result, error) {
	w := s.writer()
	defer w.close()
	return s.applyRecord(w, z, record)
}

func (s *Store) applyRecord(w *writer, z proto.Zxid, record []byte) (Result, error) {
	if z <= s.meta.Applied {
		return Result{}, nil
	}
	r, err := decodeRecord(record, UnmarshalShared) // see [writer.record]
	if err != nil {
		return Result{}, fmt.Errorf("apply %v: %w", z, err)
	}
	result, err := s.apply(w, z, r)
	if err != nil {
		return Result{}, fmt.Errorf("apply %v: %w", z, err)
	}
	s.meta.Applied = z
	s.closeBatchIfFull()
	result.Revision = s.meta.Revision
	return result, nil
}

func (s *Store) apply(w *writer, z proto.Zxid, r Record) (Result, error) {
	if r.Epoch != 0 && r.Epoch != z.Epoch() {
		return Result{Err: ErrFenced}, nil
	}
	cost := cost(r.Request)
	if err := s.checkAlarms(r.Kind, cost); err != nil {
		return Result{Err: err}, nil
	}
	if s.authority != nil {
		if err := s.authority.Permit(r); err != nil {
			return Result{Err: err}, nil
		}
	}
	if r.Kind >= firstAuthKind {
		if s.authority == nil {
			return Result{Err: ErrNoAuth}, nil
		}
		response, err := s.authority.Apply(z, r.Request)
		return Result{Response: response, Err: err}, nil
	}
	overQuota := s.exceeds(cost)
	response, clientErr := s.execute(w, r.Request)
	if w.failure != nil {
		return Result{}, w.failure
	}
	if clientErr != nil {
		return Result{Err: clientErr}, nil
	}
	result := Result{Response: response, Events: w.events}
	if overQuota {
		result.Response, result.Err = nil, ErrNoSpace // the write has taken effect nevertheless
	}
	return result, nil
}

// execute returns the response, or an error for the client. It stores a failure of the storage in
// w.
func (s *Store) execute(w *writer, request Message) (Message, error) {
	switch r := request.(type) {
	case *pb.PutRequest:
		return s.applyPut(w, r)
	case *pb.DeleteRangeRequest:
		response := w.deleteRange(r)
		w.end()
		return response, nil
	case *pb.TxnRequest:
		return s.applyTxn(w, r)
	case *pb.CompactionRequest:
		return s.applyCompact(r)
	case *pb.LeaseGrantRequest:
		return s.applyLeaseGrant(r)
	case *pb.LeaseRevokeRequest:
		return s.applyLeaseRevoke(w, r)
	case *pb.LeaseCheckpointRequest:
		return s.applyLeaseCheckpoint(r)
	case *pb.AlarmRequest:
		return s.applyAlarm(r)
	}
	return nil, nil // DecodeRecord returns no other requests
}

func (s *Store) applyPut(w *writer, r *pb.PutRequest) (Message, error) {
	if r.Lease != 0 {
		if _, ok := s.leases[LeaseID(r.Lease)]; !ok {
			return nil, ErrLeaseNotFound
		}
	}
	if (r.IgnoreValue || r.IgnoreLease) && !s.exists(r.Key) {
		return nil, ErrKeyNotFound
	}
	response := w.put(r)
	w.end()
	return response, nil
}

func (s *Store) exists(key []byte) bool {
	e := s.index.keys.get(key)
	return e != nil && e.live
}

// ValueSize returns about how many bytes a put copies if it keeps the value of a key.
func (s *Store) ValueSize(key []byte) int {
	if e := s.index.keys.get(key); e != nil && e.live {
		return e.last.valueSize()
	}
	return 0
}
