package mvcc

import (
	"encoding/binary"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// nested returns an encoded transaction with the given levels of nested ones. The innermost puts a
// key.
func nested(t testing.TB, levels int) []byte {
	t.Helper()
	op := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("k"), Lease: -1}}}
	inner, err := (&pb.TxnRequest{Failure: []*pb.RequestOp{op}}).Marshal()
	require.NoError(t, err)
	// This is written from the end to the beginning, because each level starts with the length of
	// what follows.
	b := make([]byte, 12*levels+len(inner))
	at := len(b) - copy(b[len(b)-len(inner):], inner)
	for i := range levels {
		branch := []byte{fieldSuccess, fieldFailure}[i%2]
		for _, tag := range []byte{fieldTxn<<3 | 2, branch<<3 | 2} {
			head := binary.AppendUvarint([]byte{tag}, uint64(len(b)-at))
			at -= copy(b[at-len(head):], head)
		}
	}
	return b[at:]
}

func TestDecodable(t *testing.T) {
	for levels, want := range map[int]bool{0: true, 1: true, maxNesting: true, maxNesting + 1: false, 100_000: false} {
		b := nested(t, levels)
		assert.Equal(t, want, Decodable(b), "%d levels", levels)
		const unknownFields = "\x78\xff\x01" + "\x79\x00\x00\x00\x00\x00\x00\x00\xff" +
			"\x7d\x00\x00\x00\xff"
		assert.Equal(t, want, Decodable(append([]byte(unknownFields), b...)), "%d levels", levels)
		if !want {
			continue
		}
		r := &pb.TxnRequest{}
		err := r.Unmarshal(b)
		require.NoError(t, err, "%d levels", levels)
		assert.NoError(t, Check(r, 1<<30), "%d levels", levels)
		for n := range min(len(b), 100) {
			if Decodable(b[:n]) && r.Unmarshal(b[:n]) != nil {
				t.Errorf("%d levels: the first %d bytes are accepted", levels, n)
			}
		}
	}
	for name, b := range map[string]string{
		"a group":         "\x0b\x0c\x12\x00",
		"a long number":   "\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\x7f\x12\x00",
		"a great length":  "\x12\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
		"a length beyond": "\x12\x04\x22\x05\x12\x00",
	} {
		assert.False(t, Decodable([]byte(b)), "%s is accepted", name)
	}
}

// FuzzDecodable checks that no transaction that Decodable accepts is nested too deeply.
func FuzzDecodable(f *testing.F) {
	f.Add(nested(f, 3))
	f.Add([]byte("\x12\x08\x22\x06\x12\x04\x22\x02\x12\x00"))
	f.Fuzz(func(t *testing.T, b []byte) {
		r := &pb.TxnRequest{}
		if !Decodable(b) || r.Unmarshal(b) != nil {
			return
		}
		depth := 0
		for level := []*pb.TxnRequest{r}; len(level) > 0; depth++ {
			var next []*pb.TxnRequest
			for _, r := range level {
				for _, op := range append(r.Success, r.Failure...) {
					if txn := op.GetRequestTxn(); txn != nil {
						next = append(next, txn)
					}
				}
			}
			level = next
		}
		assert.LessOrEqual(t, depth, maxNesting+1, "levels")
	})
}
