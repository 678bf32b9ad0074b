package zab

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
)

// TestCommitLogOfLargeTransactions checks that large transactions are kept only within the limit in
// bytes.
func TestCommitLogOfLargeTransactions(t *testing.T) {
	c := NewCommitLog(0)
	large := make([]byte, c.limit/10)
	last := proto.Zxid(0)
	add := func(data []byte) {
		t.Helper()
		last++
		require.NoError(t, c.Append(Txn{last, data}))
		sum := 0
		for _, txn := range c.txns {
			sum += len(txn.Data) + txnOverhead
		}
		if sum != c.bytes || (sum > c.limit && len(c.txns) > 1) {
			t.Fatalf("%d bytes, and %d are counted; want the same, and at most %d",
				sum, c.bytes, c.limit)
		}
	}
	for range 30 {
		add(large)
	}
	assert.Equal(t, 9, c.Len())
	assert.Equal(t, last, c.Max())
	c.truncate(last - 4)
	last -= 4
	for range 3 * DefaultCommitLogSize {
		add(nil)
	}
	assert.Equal(t, DefaultCommitLogSize, c.Len(), "small ones")
	add(make([]byte, c.limit+1))
	assert.Equal(t, 1, c.Len(), "one above the limit")
	add(large)
	c.reset()
	add(large)
}

// Whatever its size, the log has room for that many ordinary transactions, up to its maximum.
func TestCommitLogHoldsOrdinaryTransactions(t *testing.T) {
	data := make([]byte, 6000)
	for _, size := range []int{DefaultCommitLogSize, 20_000} {
		c := NewCommitLog(size)
		for z := range proto.Zxid(3 * size) {
			require.NoError(t, c.Append(Txn{z + 1, data}))
		}
		assert.Equal(t, size, c.Len())
		assert.LessOrEqual(t, c.limit, maxCommitLogBytes)
	}
}
