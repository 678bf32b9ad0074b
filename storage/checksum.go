package storage

import "encoding/binary"

// checksum is an Adler-32, which ZooKeeper uses for logs and snapshots. Package hash/adler32 adds
// one byte at a time. This type adds eight, and is more than twice as fast. That shortens the
// start, snapshots and large writes.
type checksum uint32

// emptyChecksum is the checksum of no bytes.
const emptyChecksum checksum = 1

func checksumOf(p []byte) checksum { return emptyChecksum.add(p) }

// add returns the checksum after more bytes.
func (c checksum) add(p []byte) checksum {
	const modulus = 65521
	const part = 1 << 20 // the sums of that many bytes cannot overflow
	a, b := uint64(c&0xffff), uint64(c>>16)
	for len(p) > 0 {
		n := min(len(p), part)
		a, b = addToSums(a, b, p[:n])
		a, b, p = a%modulus, b%modulus, p[n:]
	}
	return checksum(b<<16 | a)
}

// addToSums adds each byte to a, and each value of a to b.
//
// It treats a word as four lanes of 16 bits, which it adds in one instruction. A lane cannot
// overflow within a block. Multiplying by 0x0001_0001_0001_0001 puts the sum of all lanes into the
// highest one, and other factors give each lane a weight.
func addToSums(a, b uint64, p []byte) (uint64, uint64) {
	const (
		block = 64
		lanes = 0x00ff_00ff_00ff_00ff
		ones  = 0x0001_0001_0001_0001
	)
	for ; len(p) >= block; p = p[block:] {
		// even and odd are the sums of the bytes at even and odd offsets. earlier adds up what
		// these sums were before each word.
		var even, odd, earlier uint64
		words := (*[block]byte)(p)
		for i := 0; i < block; i += 8 {
			w := binary.LittleEndian.Uint64(words[i:])
			earlier += even + odd
			even += w & lanes
			odd += w >> 8 & lanes
		}
		// Within its word, the first byte counts eight times for b, and the last one once.
		b += block*a + 8*(earlier*ones>>48)
		b += even*0x0008_0006_0004_0002>>48 + odd*0x0007_0005_0003_0001>>48
		a += (even + odd) * ones >> 48
	}
	for _, x := range p {
		a += uint64(x)
		b += a
	}
	return a, b
}
