package storage

import (
	"bytes"
	"hash/adler32"
	"math/rand/v2"
	"testing"
)

// FuzzChecksum compares checksum with the standard library. Bytes of 0xff give the largest sums.
func FuzzChecksum(f *testing.F) {
	random := make([]byte, 1000)
	rand.NewChaCha8([32]byte{}).Read(random)
	for size := range 200 {
		f.Add(random[size:][:size], uint(size/3))
	}
	f.Add(bytes.Repeat([]byte{0xff}, 3<<20+77), uint(5))
	f.Add(bytes.Repeat(random, 3000), uint(1<<20))
	f.Fuzz(func(t *testing.T, p []byte, split uint) {
		split %= uint(len(p) + 1)
		if got, want := checksumOf(p[:split]).add(p[split:]), adler32.Checksum(p); uint32(got) != want {
			t.Errorf("%d bytes: %#x, want %#x", len(p), got, want)
		}
	})
}

func BenchmarkChecksum(b *testing.B) {
	p := make([]byte, 64<<10)
	for name, sum := range map[string]func(){
		"zebu":     func() { checksumOf(p) },
		"standard": func() { adler32.Checksum(p) },
	} {
		b.Run(name, func(b *testing.B) {
			b.SetBytes(int64(len(p)))
			for b.Loop() {
				sum()
			}
		})
	}
}
