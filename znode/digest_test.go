package znode

import (
	"hash/crc32"
	"math/rand/v2"
	"testing"
)

// TestDigesterPadding compares each length of input with the standard library. apache_test.go
// compares the digests with ZooKeeper's.
func TestDigesterPadding(t *testing.T) {
	var d digester
	input := make([]byte, 2*len(d.buf))
	rand.NewChaCha8([32]byte{}).Read(input)
	for n := range input {
		got, want := d.prefix(string(input[:n/3]), input[n/3:n]), crc32.ChecksumIEEE(input[:n])
		if got != want {
			t.Errorf("%d bytes: prefix %#x, want %#x", n, got, want)
		}
		got, want = d.node(&meta{prefix: want}), crc32.Update(want, crc32.IEEETable, make([]byte, metaLen))
		if got != want {
			t.Errorf("%d bytes: digest %#x, want %#x", n, got, want)
		}
	}
}
