package backend

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/proto"
)

// BenchmarkPut applies and commits puts of 256 bytes, 20 in a batch, like a busy server.
func BenchmarkPut(b *testing.B) {
	back, err := Open(b.TempDir(), nil)
	if err != nil {
		b.Fatal(err)
	}
	defer back.Close()
	s, err := mvcc.Open(back, mvcc.Options{})
	if err != nil {
		b.Fatal(err)
	}
	put := &pb.PutRequest{Value: bytes.Repeat([]byte("v"), 256)}
	b.ReportAllocs()
	for n := 0; b.Loop(); n++ {
		put.Key = fmt.Appendf(nil, "key%06d", n%100_000)
		if err := apply(s, proto.Zxid(n+1), put); err != nil {
			b.Fatal(err)
		}
		if n%20 == 0 {
			batch := s.TakeBatch()
			if err := back.Commit(batch); err != nil {
				b.Fatal(err)
			}
			s.BatchCommitted(batch)
		}
	}
}

func BenchmarkPutLarge(b *testing.B) {
	back, err := Open(b.TempDir(), nil)
	if err != nil {
		b.Fatal(err)
	}
	defer back.Close()
	batch := &mvcc.Batch{Ops: []mvcc.Op{{Key: []byte("user"), Value: make([]byte, 1_000_000)}}}
	b.SetBytes(1_000_000)
	for b.Loop() {
		if err := back.Commit(batch); err != nil {
			b.Fatal(err)
		}
	}
}

// filledStore returns a store with 100,000 keys that were not written in their order.
func filledStore(b *testing.B) *mvcc.Store {
	b.Helper()
	back, err := Open(b.TempDir(), nil)
	require.NoError(b, err)
	shared := &Shared{Backend: back}
	b.Cleanup(func() { shared.Close() })
	s, err := mvcc.Open(shared, mvcc.Options{})
	require.NoError(b, err)
	for n := range 100_000 {
		put := &pb.PutRequest{Key: fmt.Appendf(nil, "key%06d", n*7919%100_000), Value: bytes.Repeat([]byte("v"), 256)}
		require.NoError(b, apply(s, proto.Zxid(n+1), put))
	}
	batch := s.TakeBatch()
	require.NoError(b, shared.Commit(batch))
	s.BatchCommitted(batch)
	return s
}

func BenchmarkRange(b *testing.B) {
	s := filledStore(b)
	withStore := func(step func(*mvcc.Store) error) error { return step(s) }
	for name, r := range map[string]*pb.RangeRequest{"all": {}, "keys": {KeysOnly: true}, "page": {Limit: 500}} {
		r.Key, r.RangeEnd = []byte("key"), []byte{0}
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				read, err := s.StartRange(r)
				if err == nil {
					err = read.SelectRest(withStore)
				}
				if err != nil {
					b.Fatal(err)
				}
				if _, _, err := read.AnswerEncoded(func(int) error { return nil }); err != nil {
					b.Fatal(err)
				}
				read.Close()
			}
		})
	}
}

// BenchmarkGet reads one of 100,000 keys.
func BenchmarkGet(b *testing.B) {
	s := filledStore(b)
	b.ReportAllocs()
	for n := 0; b.Loop(); n++ {
		got, err := s.Range(&pb.RangeRequest{Key: fmt.Appendf(nil, "key%06d", n%100_000)})
		if err != nil || got.Count != 1 {
			b.Fatalf("got %v, %v; want one key", got, err)
		}
	}
}
