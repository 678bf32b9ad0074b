package mvcc

import (
	"math"
	"slices"
	"sort"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Locks and elections ask for the oldest or newest of many keys. The index has the fields by which
// such a request filters and sorts. So the selection gives each key a rank, and only the values of
// those with the lowest ranks are read.

// unknownRank marks a version that has been replaced. The index lacks its fields, so it is read.
const unknownRank = math.MinInt64

// isRanked reports whether fields of the index decide which keys a request omits. A request for
// several keys without values is cheaper with [Read.selectKeys].
func isRanked(r *pb.RangeRequest) bool {
	omits := filtered(r) || (r.Limit > 0 && !CanStream(r))
	return omits && r.SortTarget != pb.RangeRequest_VALUE && (!r.KeysOnly || r.Limit == 1)
}

// rankOf returns the rank of a key that has a position in the selection.
func rankOf(r *pb.RangeRequest, kv *mvccpb.KeyValue, position int) int64 {
	rank := int64(position)
	switch r.SortTarget {
	case pb.RangeRequest_VERSION:
		rank = kv.Version
	case pb.RangeRequest_CREATE:
		rank = kv.CreateRevision
	case pb.RangeRequest_MOD:
		rank = kv.ModRevision
	}
	if r.SortOrder == pb.RangeRequest_DESCEND {
		return -rank
	}
	return rank
}

// addRank records the rank of the next version, or returns false if the filter rejects it.
func (r *Read) addRank(e *entry, v version) bool {
	rank := int64(unknownRank)
	if v == e.last {
		kv := mvccpb.KeyValue{CreateRevision: e.created, ModRevision: v.main, Version: e.number}
		if !matches(r.request, &kv) {
			return false
		}
		rank = rankOf(r.request, &kv, len(r.ranks))
	}
	r.ranks = append(r.ranks, rank)
	return true
}

// answerRanked is [Read.Answer] for a ranked request.
func (r *Read) answerRanked(grow func(int) error) (*pb.RangeResponse, error) {
	if err := r.completeRanks(grow); err != nil {
		return nil, err
	}
	n, more := r.returned()
	first := r.lowestRanked(n)
	if err := grow(valueBytes(first)); err != nil {
		return nil, err
	}
	kvs, err := r.readValues(first, grow)
	if err != nil {
		return nil, err
	}
	r.omitValues(kvs)
	resp := r.response(nil)
	resp.Kvs, resp.More = kvs, more
	return resp, nil
}

// completeRanks reads the versions of unknown rank, and removes those that the filter rejects. It
// can be repeated after an error.
func (r *Read) completeRanks(grow func(int) error) error {
	for i, v := range r.versions {
		if r.ranks[i] != unknownRank {
			continue
		}
		kv, err := r.get(v)
		if err == nil {
			err = grow(0)
		}
		if err != nil {
			return err
		}
		if matches(r.request, kv) {
			r.ranks[i] = rankOf(r.request, kv, i)
		}
	}
	r.selected = 0
	for i, rank := range r.ranks {
		if rank != unknownRank {
			r.versions[r.selected], r.ranks[r.selected] = r.versions[i], rank
			r.selected++
		}
	}
	r.versions, r.ranks = r.versions[:r.selected], r.ranks[:r.selected]
	return nil
}

// lowestRanked returns the first n versions in the order of the request. Only a sort of all keys
// gives equal ones the same order as in etcd; see [kvSort].
func (r *Read) lowestRanked(n int) []version {
	if n == 1 {
		lowest := slices.Min(r.ranks)
		if i := slices.Index(r.ranks, lowest); !slices.Contains(r.ranks[i+1:], lowest) {
			return r.versions[i : i+1]
		}
	}
	sort.Sort(byRank{r})
	return r.versions[:n]
}

type byRank struct{ *Read }

func (s byRank) Len() int           { return len(s.ranks) }
func (s byRank) Less(i, j int) bool { return s.ranks[i] < s.ranks[j] }

func (s byRank) Swap(i, j int) {
	s.ranks[i], s.ranks[j] = s.ranks[j], s.ranks[i]
	s.versions[i], s.versions[j] = s.versions[j], s.versions[i]
}
