package znode

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
)

// The limit must not depend on how many transactions are outstanding, whatever multis have failed
// and whichever session has deleted a node.
func TestEphemeralLimitCountsOutstandingTransactions(t *testing.T) {
	refused := 0
	for seed := range uint64(30) {
		g := newRandomRequests(seed)
		opts := Options{ExtendedTypes: true, EmptyCloseSession: true, MaxEphemerals: int(1 + seed%2)}
		prompt, late := New(opts), New(opts)
		pp, pl := NewPlanner(prompt), NewPlanner(late)
		var res Result
		var waiting [][]byte
		for z := proto.Zxid(1); z <= 500; z++ {
			r := g.next()
			txn := pp.Plan(nil, &r, z, 1)
			if other := pl.Plan(nil, &r, z, 1); !bytes.Equal(txn, other) {
				t.Fatalf("seed %d, %v:\n%q\n%q", seed, z, txn, other)
			}
			refused += len(pp.TakeOverLimit())
			apply(t, prompt, txn, &res)
			pp.Applied(z)
			require.LessOrEqual(t, len(prompt.Ephemerals(r.Session)), opts.MaxEphemerals,
				"seed %d, %v: ephemeral nodes", seed, z)
			waiting = append(waiting, txn)
			for ; len(waiting) > 0 && (z == 500 || len(waiting) > int(seed)); waiting = waiting[1:] {
				apply(t, late, waiting[0], &res)
				pl.Applied(late.LastZxid())
			}
		}
		if o := pl.o.owners; len(o.added)+len(o.changes) > 0 {
			t.Errorf("seed %d: left are %v", seed, o)
		}
	}
	assert.NotZero(t, refused, "no request has reached the limit")
}
