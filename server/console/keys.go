package console

import (
	"bytes"
	"net/http"
	"slices"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// searchSize is the number of keys that one call of a search examines.
const searchSize = 10_000

// prefixRange returns the range of all keys with a prefix.
func prefixRange(prefix []byte) (key, end []byte) {
	if len(prefix) == 0 {
		return []byte{0}, []byte{0}
	}
	return prefix, []byte(clientv3.GetPrefixRangeEnd(string(prefix)))
}

type keyList struct {
	page[[]byte]
	Last []byte `json:"last"` // the last key that was examined
}

// listKeys returns the keys with Prefix that contain Text and sort after After.
func (c *console) listKeys(r *request, in *struct{ Prefix, Text, After []byte }) (any, error) {
	req := &pb.RangeRequest{KeysOnly: true, Serializable: true, Limit: 1}
	req.Key, req.RangeEnd = prefixRange(in.Prefix)
	if bytes.Compare(in.After, req.Key) >= 0 {
		req.Key = slices.Concat(in.After, []byte{0})
	}
	out := keyList{page: page[[]byte]{[][]byte{}, true}}
	for examined, size := 0, 0; out.More && examined < searchSize; {
		resp, err := pb.NewKVClient(c.Etcd).Range(r.ctx, req)
		if err != nil {
			return nil, err
		}
		longest := 1
		for _, kv := range resp.Kvs {
			if len(out.Items) == pageSize || size > pageBytes {
				return out, nil
			}
			out.Last, longest = kv.Key, max(longest, len(kv.Key))
			if bytes.Contains(kv.Key, in.Text) {
				out.Items, size = append(out.Items, kv.Key), size+len(kv.Key)
			}
		}
		// A range has no limit in bytes, so the length of these keys determines the next limit.
		out.More, examined = resp.More, examined+len(resp.Kvs)
		req.Key = slices.Concat(out.Last, []byte{0})
		req.Limit = int64(min(4*len(resp.Kvs), 1+pageBytes/longest, pageSize, searchSize-examined))
	}
	return out, nil
}

type keyDetails struct {
	Data     []byte `json:"data"`
	Version  int64  `json:"version"`
	Created  int64  `json:"created,string"`
	Revision int64  `json:"revision,string"`
	Lease    string `json:"lease,omitempty"`
	TTL      int64  `json:"ttl,omitempty"` // seconds; 0 if it is not known
}

func (c *console) getKey(r *request, in *struct{ Key []byte }) (any, error) {
	resp, err := pb.NewKVClient(c.Etcd).Range(r.ctx, &pb.RangeRequest{Key: in.Key})
	if err != nil {
		return nil, err
	}
	if len(resp.Kvs) == 0 {
		return nil, fail(http.StatusNotFound, "The key does not exist.")
	}
	kv := resp.Kvs[0]
	d := keyDetails{
		Data:     kv.Value,
		Version:  kv.Version,
		Created:  kv.CreateRevision,
		Revision: kv.ModRevision,
	}
	if kv.Lease != 0 {
		lease, _ := pb.NewLeaseClient(c.Etcd).LeaseTimeToLive(r.ctx,
			&pb.LeaseTimeToLiveRequest{ID: kv.Lease})
		d.Lease, d.TTL = strconv.FormatInt(kv.Lease, 16), max(0, lease.GetTTL())
	}
	return d, nil
}

type keyEdit struct {
	Key, Data []byte
	Revision  int64 `json:",string"` // the revision that the user has loaded; 0 for a new key
}

// putKey creates a key, or changes its value and keeps its lease.
func (c *console) putKey(r *request, in *keyEdit) (any, error) {
	return c.editKey(r, "put", in, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{
		RequestPut: &pb.PutRequest{Key: in.Key, Value: in.Data, IgnoreLease: in.Revision != 0},
	}})
}

func (c *console) deleteKey(r *request, in *keyEdit) (any, error) {
	return c.editKey(r, "delete", in, &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{
		RequestDeleteRange: &pb.DeleteRangeRequest{Key: in.Key},
	}})
}

// editKey runs op if the key has not changed since the user loaded it.
func (c *console) editKey(r *request, name string, in *keyEdit, op *pb.RequestOp) (any, error) {
	unchanged := &pb.Compare{
		Key:         in.Key,
		Target:      pb.Compare_MOD,
		TargetUnion: &pb.Compare_ModRevision{ModRevision: in.Revision},
	}
	resp, err := pb.NewKVClient(c.Etcd).Txn(r.ctx,
		&pb.TxnRequest{Compare: []*pb.Compare{unchanged}, Success: []*pb.RequestOp{op}})
	switch {
	case err != nil:
		return nil, err
	case !resp.Succeeded && in.Revision == 0:
		return nil, fail(http.StatusConflict, "The key already exists.")
	case !resp.Succeeded:
		return nil, errChanged
	}
	c.Log.Info("etcd key changed in the console",
		zap.String("operation", name), zap.ByteString("key", in.Key),
		zap.String("by", r.RemoteAddr))
	return struct{}{}, nil
}
