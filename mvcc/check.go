package mvcc

import (
	"bytes"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// MaxTxnOps is etcd's default limit on the operations in a transaction.
const MaxTxnOps = 128

// maxNesting limits how deep transactions can be nested, whatever number of operations is
// configured.
const maxNesting = 512

// Check checks a request by itself, before it is carried out or proposed. It returns nil, or one of
// this package's errors, as etcd's API does. maxOps is the limit on the operations in a
// transaction. The limit of a nested transaction is reduced by the operations of the outer ones.
func Check(request Message, maxOps int) error {
	switch r := request.(type) {
	case *pb.RangeRequest:
		return checkRange(r)
	case *pb.PutRequest:
		return checkPut(r)
	case *pb.DeleteRangeRequest:
		if len(r.Key) == 0 {
			return ErrEmptyKey
		}
	case *pb.TxnRequest:
		if err := checkTxn(r, maxOps, 0); err != nil {
			return err
		}
		for _, ops := range [][]*pb.RequestOp{r.Success, r.Failure} {
			// Most transactions need no further check.
			if (len(ops) == 1 && ops[0].GetRequestTxn() == nil) || onlyDistinctPuts(ops) {
				continue
			}
			if _, err := checkOverlap(ops); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkRequest checks what every applied request must fulfil, whatever limits the proposing server
// had.
func checkRequest(request Message) error { return Check(request, 1<<30) }

func checkRange(r *pb.RangeRequest) error {
	if len(r.GetKey()) == 0 {
		return ErrEmptyKey
	}
	knownOrder := pb.RangeRequest_SortOrder_name[int32(r.SortOrder)] != ""
	knownTarget := pb.RangeRequest_SortTarget_name[int32(r.SortTarget)] != ""
	if !knownOrder || !knownTarget {
		return ErrInvalidSort
	}
	return nil
}

func checkPut(r *pb.PutRequest) error {
	switch {
	case len(r.GetKey()) == 0:
		return ErrEmptyKey
	case r.IgnoreValue && len(r.Value) > 0:
		return ErrValueProvided
	case r.IgnoreLease && r.Lease != 0:
		return ErrLeaseProvided
	}
	return nil
}

func checkTxn(r *pb.TxnRequest, maxOps, depth int) error {
	ops := max(len(r.GetCompare()), len(r.GetSuccess()), len(r.GetFailure()))
	if ops > maxOps || depth > maxNesting {
		return ErrTooManyOps
	}
	for _, c := range r.GetCompare() {
		if len(c.Key) == 0 {
			return ErrEmptyKey
		}
	}
	for _, branch := range [][]*pb.RequestOp{r.GetSuccess(), r.GetFailure()} {
		for _, op := range branch {
			if err := checkOp(op, maxOps-ops, depth+1); err != nil {
				return err
			}
		}
	}
	return nil
}

func checkOp(op *pb.RequestOp, maxOps, depth int) error {
	switch o := op.Request.(type) {
	case *pb.RequestOp_RequestRange:
		return checkRange(o.RequestRange)
	case *pb.RequestOp_RequestPut:
		return checkPut(o.RequestPut)
	case *pb.RequestOp_RequestDeleteRange:
		if len(o.RequestDeleteRange.GetKey()) == 0 {
			return ErrEmptyKey
		}
		return nil
	case *pb.RequestOp_RequestTxn:
		return checkTxn(o.RequestTxn, maxOps, depth)
	}
	return ErrKeyNotFound // an empty operation
}

// onlyDistinctPuts reports whether all operations are puts of different keys. It is much faster
// than checkOverlap.
func onlyDistinctPuts(ops []*pb.RequestOp) bool {
	if slices.ContainsFunc(ops, func(op *pb.RequestOp) bool { return op.GetRequestPut() == nil }) {
		return false
	}
	keys := make([][]byte, len(ops))
	for i, op := range ops {
		keys[i] = op.GetRequestPut().Key
	}
	slices.SortFunc(keys, bytes.Compare)
	return len(slices.CompactFunc(keys, bytes.Equal)) == len(ops)
}

// writeSet contains the keys that a list of operations may write.
type writeSet struct {
	puts    map[string]bool
	deletes []interval
}

func (ws *writeSet) deleted(key string) bool {
	for _, d := range ws.deletes {
		// As in etcd, a deletion without an end does not count. It may be combined with puts, and
		// all take effect in order.
		if !d.open && d.contains(key) {
			return true
		}
	}
	return false
}

// checkOverlap returns an error if two operations of a transaction write the same key. It follows
// etcd's rules: only one branch of a nested transaction is executed, and a later nested transaction
// may delete what an earlier one puts.
func checkOverlap(ops []*pb.RequestOp) (*writeSet, error) {
	ws := &writeSet{puts: map[string]bool{}}
	for _, op := range ops {
		if o, ok := op.Request.(*pb.RequestOp_RequestDeleteRange); ok {
			deletion := o.RequestDeleteRange
			ws.deletes = append(ws.deletes, makeInterval(deletion.Key, deletion.RangeEnd))
		}
	}
	for _, op := range ops {
		o, ok := op.Request.(*pb.RequestOp_RequestTxn)
		if !ok {
			continue
		}
		then, err := checkOverlap(o.RequestTxn.Success)
		if err != nil {
			return nil, err
		}
		other, err := checkOverlap(o.RequestTxn.Failure)
		if err != nil {
			return nil, err
		}
		for _, branch := range []*writeSet{then, other} {
			for key := range branch.puts {
				inBothBranches := branch != then && then.puts[key]
				if ws.deleted(key) || (ws.puts[key] && !inBothBranches) {
					return nil, ErrDuplicateKey
				}
			}
		}
		for _, branch := range []*writeSet{then, other} {
			for key := range branch.puts {
				ws.puts[key] = true
			}
			ws.deletes = append(ws.deletes, branch.deletes...)
		}
	}
	for _, op := range ops {
		if o, ok := op.Request.(*pb.RequestOp_RequestPut); ok {
			key := string(o.RequestPut.Key)
			if ws.puts[key] || ws.deleted(key) {
				return nil, ErrDuplicateKey
			}
			ws.puts[key] = true
		}
	}
	return ws, nil
}
