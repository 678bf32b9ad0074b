package sim

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
)

// EtcdHistory contains the requests and responses of all users of the etcd API in a run. A model of
// etcd can check them. Messages are encoded as in etcd, and records as in package mvcc. Times are
// event numbers, and no two events have the same one.
type EtcdHistory struct {
	Operations []EtcdOperation
	Watches    []EtcdWatch
	Committed  [][]byte // all committed records, in order
}

// EtcdOperation is one request.
type EtcdOperation struct {
	Client   int
	Record   []byte // the record of a change
	Range    []byte // the RangeRequest of a read
	Response []byte
	Call     int64
	Return   int64  // 0 if the outcome is unknown
	Refused  string // why the request changed nothing
	// The request was committed, but the client got no response.
	Persisted bool
	Revision  int64 // the revision in the response
}

// EtcdWatch is a watch at one server.
type EtcdWatch struct {
	Client    int
	Key, End  string
	Revision  int64 // start revision; 0 for the current one
	PrevKV    bool
	Responses [][]byte // WatchResponses; those without events are progress notifications
}

// etcdHistory collects the history after a run.
func (w *World) etcdHistory() *EtcdHistory {
	h := &EtcdHistory{}
	for _, op := range w.etcd.ops {
		if !op.dropped {
			h.Operations = append(h.Operations, op.export(w))
		}
	}
	client := len(w.users)
	for _, z := range w.committedEtcd() {
		body := w.etcd.bodies[z]
		h.Committed = append(h.Committed, body)
		r, err := mvcc.DecodeRecord(body)
		if err != nil {
			w.recordFailure("%s: %v", lazyZxid(z), err)
			return h
		}
		if r.IsInternal() {
			h.Operations = append(h.Operations, EtcdOperation{
				Client:    client,
				Record:    body,
				Call:      w.etcd.logged[z],
				Return:    w.etcd.at[z].time,
				Persisted: true,
			})
			client++
		}
	}
	for _, x := range w.etcd.watchers {
		for _, watch := range x.watches {
			h.Watches = append(h.Watches, watch.export(w, x.id))
		}
	}
	return h
}

func (op *etcdOp) export(w *World) EtcdOperation {
	o := EtcdOperation{
		Client:   op.user.id,
		Call:     op.started,
		Return:   op.ended,
		Revision: op.revision,
	}
	if r, ok := op.request.(*pb.RangeRequest); ok {
		o.Range = w.marshal(r)
	} else {
		o.Record = op.call.Record
	}
	if op.refused != nil {
		o.Refused = op.refused.Error()
	}
	if op.response != nil {
		o.Response = w.marshal(op.response)
	}
	return o
}

func (watch *etcdWatch) export(w *World, client int) EtcdWatch {
	e := EtcdWatch{
		Client:   client,
		Key:      watch.key,
		End:      watch.rangeEnd,
		Revision: watch.revision,
		PrevKV:   watch.prev,
	}
	for _, t := range watch.received {
		r := &pb.WatchResponse{Header: &pb.ResponseHeader{Revision: t.revision}, Events: t.events}
		e.Responses = append(e.Responses, w.marshal(r))
	}
	return e
}

// marshal encodes a message.
func (w *World) marshal(m mvcc.Message) []byte {
	b := make([]byte, m.Size())
	if _, err := m.MarshalToSizedBuffer(b); err != nil {
		w.recordFailure("%v", err)
	}
	return b
}
