package storage

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
)

// prefetchRecord counts how often it has got each transaction.
type prefetchRecord struct {
	NopBuilder
	seen  map[string]int
	calls int
}

func (p *prefetchRecord) PrefetchTxns(n int, txn func(int) []byte) {
	p.calls++
	for i := range n {
		p.seen[string(txn(i))]++
	}
}

// TestReadAhead replays a log that is larger than the reader's buffer.
func TestReadAhead(t *testing.T) {
	const txns = 20_000
	opt := options(t.TempDir())
	populate(t, opt, txns, txns/4)
	s, err := Open(opt)
	require.NoError(t, err)
	defer s.Close()
	p := &prefetchRecord{seen: map[string]int{}}
	res, err := s.Restore(p, func(h *proto.TxnHeader, txn, _ []byte) error {
		if n := p.seen[string(txn)]; n != 1 {
			t.Fatalf("%v was prefetched %d times, want once", h.Zxid, n)
		}
		return nil
	})
	require.NoError(t, err)
	assert.Equal(t, txns, res.Txns)
	assert.LessOrEqual(t, p.calls, txns/readAheadTxns+10)
}
