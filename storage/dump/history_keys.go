package dump

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/storage"
	"zebu/storage/timetravel"
)

// keyHistory is the state of the etcd API in a run of transactions.
type keyHistory struct {
	open func(context.Context) (*timetravel.Keys, error) // nil if the earlier keys are unknown
	keys *timetravel.Keys                                // nil before the first etcd transaction
	// leases is used without the keys. It has the lease of the last put of each selected key.
	leases map[string]string
}

func (k *keyHistory) close() error {
	keys := k.keys
	if keys == nil {
		return nil
	}
	k.keys = nil
	return keys.Close()
}

// keyChanges returns the changes that a transaction of the etcd API makes in the subtree.
func (r *historyReader) keyChanges(rec *storage.Record) (changes []change, err error) {
	d := proto.NewDecoder(rec.Body)
	record, err := mvcc.DecodeRecord(d.Buf())
	if err != nil {
		return nil, fmt.Errorf("transaction %v: %w", rec.Header.Zxid, err)
	}
	var common change
	if record.User != "" {
		common.Client = &clientInfo{Users: []string{record.User}}
	}
	switch q := record.Request.(type) {
	case *pb.TxnRequest:
		common.Cause = "txn"
	case *pb.DeleteRangeRequest:
		if len(q.RangeEnd) > 0 {
			var e etcdRequest
			e.setRange(q.Key, q.RangeEnd)
			common.Cause = "range " + e.span
		}
	case *pb.LeaseRevokeRequest:
		common.Cause, common.Lease, common.automatic = "lease revoked", leaseText(q.ID), true
		if record.IsInternal() {
			common.Cause = "lease expired"
		}
	}
	if r.keys.open != nil {
		return r.applyToKeys(rec, common)
	}
	r.summary.EtcdRequestsOnly = true
	if record.Epoch != 0 && record.Epoch != rec.Header.Zxid.Epoch() {
		return nil, nil
	}
	var op opEntry
	op.setRequest(record.Request, r.Format.Data)
	return r.appendRequested(nil, &op, common), nil
}

// applyToKeys applies a transaction as the servers did, and returns its effects.
func (r *historyReader) applyToKeys(
	rec *storage.Record, common change,
) (changes []change, err error) {
	k := &r.keys
	if k.keys == nil {
		if k.keys, err = k.open(r.ctx); err != nil {
			return nil, err
		}
	}
	result, err := k.keys.Apply(rec)
	if errors.Is(err, timetravel.ErrTooLarge) {
		r.summary.Notes = append(r.summary.Notes, fmt.Sprintf("Replaying the keys after %v needs too "+
			"much of the server's memory. 'zebu history' prints the 'zebu restore' command for an undo.",
			r.previous))
		k.open = nil
		changes, err = r.keyChanges(rec)
		return changes, errors.Join(err, k.close())
	}
	r.revision = max(r.revision, result.Revision)
	for _, e := range result.Events {
		c := common
		c.Type, c.Revision, c.name = etcdDelete, result.Revision, string(e.Kv.Key)
		if !r.keyScope.subtree.Has(c.name) {
			continue
		}
		if e.Type == mvccpb.PUT {
			c.Type, c.Size, c.Lease = etcdPut, new(len(e.Kv.Value)), leaseText(e.Kv.Lease)
		}
		if r.Format.Data {
			c.Data = e.Kv.Value
		}
		changes = append(changes, c)
	}
	return changes, err
}

// appendRequested appends the changes that a request asks for, with their conditions. It is used if
// the keys before the request are unknown.
func (r *historyReader) appendRequested(changes []change, op *opEntry, c change) []change {
	e := op.Etcd
	if e.Request == "txn" {
		return r.appendBranches(changes, op, c)
	}
	if e.Request == "leaseRevoke" {
		return r.appendLeaseEnd(changes, c)
	}
	if (e.Request != "put" && e.Request != "deleteRange") || !r.keyScope.subtree.Overlaps(*e.keys) {
		return changes
	}
	c.name = e.keys.Key
	conditional := c.Condition != ""
	if e.Request == "put" {
		c.Type, c.Size, c.Data, c.Lease = etcdPut, op.Size, op.Data, e.Lease
		c.Condition = cmp.Or(c.Condition, "it was not refused")
		if e.Lease != "" && (!r.inServer || c.name+"*" == r.keyScope.path) {
			r.keys.leases[c.name] = e.Lease
		} else if !conditional {
			delete(r.keys.leases, c.name)
		}
		return append(changes, c)
	}
	c.Type, c.Condition = etcdDelete, both(c.Condition, "it existed")
	if !conditional {
		maps.DeleteFunc(r.keys.leases, func(key, _ string) bool { return e.keys.Has(key) })
	}
	if e.RangeEnd != "" && r.keyScope.names.Overlaps(*e.keys) {
		c.RangeEnd, c.span = e.RangeEnd, e.span
		c.Cause = strings.TrimPrefix(c.Cause, "range "+e.span)
	}
	return append(changes, c)
}

func (r *historyReader) appendBranches(changes []change, txn *opEntry, common change) []change {
	for i := range txn.Ops {
		op, c := &txn.Ops[i], common
		switch then := op.Etcd.Branch == "then"; {
		case txn.Etcd.Compares == 0 && !then:
			continue
		case txn.Etcd.Compares == 0:
		case then:
			c.Condition = both(c.Condition, "the compares held")
		default:
			c.Condition = both(c.Condition, "a compare failed")
		}
		changes = r.appendRequested(changes, op, c)
	}
	return changes
}

// appendLeaseEnd appends the deletions of the keys that were put with the lease of c.
func (r *historyReader) appendLeaseEnd(changes []change, c change) []change {
	start := len(changes)
	c.Type, c.Condition = etcdDelete, "it still had the lease"
	for key, lease := range r.keys.leases {
		if lease == c.Lease {
			c.name = key
			changes = append(changes, c)
			delete(r.keys.leases, key)
		}
	}
	slices.SortFunc(changes[start:], func(a, b change) int { return cmp.Compare(a.name, b.name) })
	return changes
}

func both(first, second string) string {
	if first == "" {
		return second
	}
	return first + " and " + second
}
