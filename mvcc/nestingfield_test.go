package mvcc

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"google.golang.org/protobuf/encoding/protowire"
)

// etcd's decoder ignores all but the low 32 bits of a field number.
func TestNestingWithLargeFieldNumbers(t *testing.T) {
	var b []byte
	for range maxNesting + 1 {
		for _, field := range []uint64{fieldTxn, fieldSuccess} {
			b = protowire.AppendBytes(protowire.AppendVarint(nil, (1<<32+field)<<3|2), b)
		}
	}
	assert.False(t, Decodable(b), "a transaction that is nested too deeply is accepted")
}
