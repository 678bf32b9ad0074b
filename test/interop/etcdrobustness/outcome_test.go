package etcdrobustness

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/anishathalye/porcupine"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// entry is a request in the logs that has changed something.
type entry struct {
	revision  int64 // revision after the request
	answer    int64 // revision in the model's response
	seenAt    int64 // when the first client could know that the request was executed
	requested bool  // the client's request for this entry has been found
}

// outcomes finds the results of requests without an answer in the logs. It returns an error if the
// logs and the answers contradict each other.
//
// It leaves out requests that are not in the logs or have changed nothing. For other requests, it
// sets the revision from the log. The time of the reply becomes the time when the first client
// received an answer that depends on the request. So the linearizability check need not guess,
// however long the servers were unreachable. If the logs were wrong, no order would fit the other
// answers.
//
// It also returns the requests that have changed something, because etcd's checks require a client
// request for every request in the logs.
func outcomes(reports []report.ClientReport, requests []model.EtcdRequest) ([]report.ClientReport, []model.EtcdRequest, error) {
	entries, requests := replay(requests, firstSeen(reports))
	var problems []error
	unknown := map[string][]*porcupine.Operation{}
	resolved := make([]report.ClientReport, len(reports))
	for i, r := range reports {
		resolved[i] = r
		resolved[i].KeyValue = nil
		for _, op := range r.KeyValue {
			request, response := op.Input.(model.EtcdRequest), op.Output.(model.MaybeEtcdResponse)
			if response.Error != "" && !request.IsRead() && request.Type != model.Defragment {
				// A client without the id cannot use the lease.
				if request.Type != model.LeaseGrant {
					unknown[describe(request)] = append(unknown[describe(request)], &op)
				}
				continue
			}
			resolved[i].KeyValue = append(resolved[i].KeyValue, op)
			if !matchEntry(entries[describe(request)], request, response) {
				problems = append(problems, fmt.Errorf("%v was answered with %+v, and is not in the logs", describe(request), response))
			}
		}
	}
	var known []porcupine.Operation
	for name, list := range entries {
		ops := unknown[name]
		slices.SortFunc(ops, func(a, b *porcupine.Operation) int { return cmp.Compare(a.Call, b.Call) })
		for _, e := range list {
			if e.requested || strings.HasPrefix(name, grant) {
				continue // a client may not have received the id of its lease
			}
			if len(ops) == 0 {
				problems = append(problems, fmt.Errorf("%s is in the logs at revision %d, and no client has requested it", name, e.revision))
				break
			}
			op := *ops[0] // if several requests are equal, use any of them
			ops = ops[1:]
			op.Return = e.seenAt
			if op.Return <= op.Call {
				problems = append(problems, fmt.Errorf("%s, revision %d, was seen before it was requested", name, e.revision))
			}
			op.Output = model.MaybeEtcdResponse{Persisted: true, PersistedRevision: e.answer}
			known = append(known, op)
		}
	}
	return append(resolved, report.ClientReport{ClientID: -1, KeyValue: known}), requests, errors.Join(problems[:min(len(problems), 20)]...)
}

const grant = "grant lease "

// describe returns the same text for requests that do the same.
func describe(r model.EtcdRequest) string {
	switch r.Type {
	case model.Txn:
		return fmt.Sprintf("if %v then %v else %v", r.Txn.Conditions, r.Txn.OperationsOnSuccess, r.Txn.OperationsOnFailure)
	case model.LeaseGrant:
		return fmt.Sprint(grant, r.LeaseGrant.LeaseID)
	case model.LeaseRevoke:
		return fmt.Sprint("revoke lease ", r.LeaseRevoke.LeaseID)
	case model.Compact:
		return fmt.Sprint("compact at ", r.Compact.Revision)
	}
	return ""
}

// replay executes the requests of the logs in etcd's model. It returns those that have changed
// something: by their description, and all in order.
func replay(requests []model.EtcdRequest, seen func(int64) int64) (entries map[string][]*entry, effective []model.EtcdRequest) {
	var ops []porcupine.Operation
	for _, r := range requests {
		ops = append(ops, porcupine.Operation{Input: r})
	}
	entries = map[string][]*entry{}
	state := model.DeterministicModel(model.ModelKeys(ops)).Init().(model.EtcdState)
	for _, r := range requests {
		next, response := state.Step(r)
		if next.Equal(state) {
			continue
		}
		e := &entry{revision: next.Revision, answer: response.Revision, seenAt: seen(next.Revision)}
		// The revision has not changed, so an answer with this revision may be older than the
		// request.
		if next.Revision == state.Revision {
			e.seenAt = seen(next.Revision + 1)
		}
		entries[describe(r)] = append(entries[describe(r)], e)
		effective = append(effective, r)
		state = next
	}
	return entries, effective
}

// firstSeen returns a function. It returns the time of the first answer with at least the given
// revision.
func firstSeen(reports []report.ClientReport) func(revision int64) int64 {
	type observation struct{ revision, at int64 }
	var observations []observation
	for _, r := range reports {
		for _, op := range r.KeyValue {
			if response := op.Output.(model.MaybeEtcdResponse); response.Revision > 0 {
				observations = append(observations, observation{response.Revision, op.Return})
			}
		}
	}
	slices.SortFunc(observations, func(a, b observation) int { return cmp.Compare(a.revision, b.revision) })
	for i := len(observations) - 2; i >= 0; i-- {
		observations[i].at = min(observations[i].at, observations[i+1].at)
	}
	return func(revision int64) int64 {
		i, _ := slices.BinarySearchFunc(observations, revision, func(s observation, revision int64) int { return cmp.Compare(s.revision, revision) })
		if i == len(observations) {
			return math.MaxInt64
		}
		return observations[i].at
	}
}

// matchEntry finds the entry for an answer. It returns false if there must be one, but is none.
func matchEntry(entries []*entry, request model.EtcdRequest, response model.MaybeEtcdResponse) bool {
	if !changed(request, response) {
		return true
	}
	for _, e := range entries {
		if !e.requested && e.answer == response.Revision {
			e.requested = true
			return true
		}
	}
	return false
}

// changed reports whether the request has changed something, according to its answer.
func changed(request model.EtcdRequest, response model.MaybeEtcdResponse) bool {
	switch {
	case response.Error != "" || response.ClientError != "":
		return false
	case request.Type != model.Txn:
		return request.Type == model.Compact || request.Type == model.LeaseGrant || request.Type == model.LeaseRevoke
	}
	ops := request.Txn.OperationsOnSuccess
	if response.Txn.Failure {
		ops = request.Txn.OperationsOnFailure
	}
	for i, op := range ops {
		if op.Type == model.PutOperation || response.Txn.Results[i].Deleted > 0 {
			return true
		}
	}
	return false
}

// TestOutcomes checks that outcomes finds the results of requests without an answer, and detects
// contradictions.
func TestOutcomes(t *testing.T) {
	put := func(key, value string) model.EtcdRequest {
		return model.EtcdRequest{
			Type: model.Txn,
			Txn: &model.TxnRequest{OperationsOnSuccess: []model.EtcdOperation{
				{Type: model.PutOperation, Put: model.PutOptions{Key: key, Value: model.ToValueOrHash(value)}},
			}},
		}
	}
	del := func(key string) model.EtcdRequest {
		return model.EtcdRequest{
			Type: model.Txn,
			Txn: &model.TxnRequest{OperationsOnSuccess: []model.EtcdOperation{
				{Type: model.DeleteOperation, Delete: model.DeleteOptions{Key: key}},
			}},
		}
	}
	compact := model.EtcdRequest{Type: model.Compact, Compact: &model.CompactRequest{Revision: 2}}
	read := model.EtcdRequest{Type: model.Range, Range: &model.RangeRequest{RangeOptions: model.RangeOptions{Start: "a"}}}
	none := model.MaybeEtcdResponse{Error: "timed out"}
	at := func(revision, deleted int64) model.MaybeEtcdResponse {
		txn := &model.TxnResponse{Results: []model.EtcdOperationResult{{Deleted: deleted}}}
		return model.MaybeEtcdResponse{EtcdResponse: model.EtcdResponse{Revision: revision, Txn: txn}}
	}
	op := func(request model.EtcdRequest, response model.MaybeEtcdResponse, call, back int64) porcupine.Operation {
		return porcupine.Operation{Input: request, Output: response, Call: call, Return: back}
	}
	for _, c := range []struct {
		name    string
		ops     []porcupine.Operation
		log     []model.EtcdRequest
		want    string // call, return and revision of the executed requests without an answer
		problem string
	}{
		{
			name: "executed, and seen by a later request",
			want: "[[1 9 2]]",
			ops:  []porcupine.Operation{op(put("a", "1"), none, 1, 3), op(put("a", "2"), at(3, 0), 4, 9)},
			log:  []model.EtcdRequest{put("a", "1"), put("a", "2")},
		},
		{
			name: "lost",
			want: "[]",
			ops:  []porcupine.Operation{op(put("a", "1"), none, 1, 3), op(put("a", "2"), at(2, 0), 4, 9)},
			log:  []model.EtcdRequest{put("a", "2")},
		},
		{
			name: "one of two deletes, the other without effect",
			want: "[[5 8 3]]",
			ops:  []porcupine.Operation{op(put("a", "1"), at(2, 0), 1, 2), op(del("a"), none, 6, 7), op(del("a"), none, 5, 7), op(read, at(3, 0), 7, 8)},
			log:  []model.EtcdRequest{put("a", "1"), del("a"), del("a")},
		},
		{
			name: "a compaction, seen by no client",
			want: "[[3 9223372036854775807 -1]]",
			ops:  []porcupine.Operation{op(put("a", "1"), at(2, 0), 1, 2), op(compact, none, 3, 4)},
			log:  []model.EtcdRequest{put("a", "1"), compact},
		},
		{
			name:    "an answer without a log entry",
			problem: "not in the logs",
			ops:     []porcupine.Operation{op(put("a", "1"), at(2, 0), 1, 3), op(put("a", "2"), at(3, 0), 4, 9)},
			log:     []model.EtcdRequest{put("a", "1")},
		},
		{
			name:    "an answer with another revision",
			problem: "not in the logs",
			ops:     []porcupine.Operation{op(put("a", "1"), at(3, 0), 1, 3)},
			log:     []model.EtcdRequest{put("a", "1")},
		},
		{
			name:    "done twice",
			problem: "no client has requested",
			ops:     []porcupine.Operation{op(put("a", "1"), none, 1, 3)},
			log:     []model.EtcdRequest{put("a", "1"), put("a", "1")},
		},
		{
			name:    "seen before it was requested",
			problem: "before it was requested",
			ops:     []porcupine.Operation{op(read, at(2, 0), 1, 2), op(put("a", "1"), none, 3, 4)},
			log:     []model.EtcdRequest{put("a", "1")},
		},
	} {
		reports, _, err := outcomes([]report.ClientReport{{KeyValue: c.ops}}, c.log)
		if c.problem != "" {
			assert.ErrorContains(t, err, c.problem, c.name)
			continue
		}
		got := [][3]int64{}
		for _, o := range reports[1].KeyValue {
			got = append(got, [3]int64{o.Call, o.Return, o.Output.(model.MaybeEtcdResponse).PersistedRevision})
		}
		require.NoError(t, err, "%s: %v", c.name, got)
		assert.Equal(t, c.want, fmt.Sprint(got), "%s: %v", c.name, got)
	}
}
