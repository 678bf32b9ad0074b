package state

import (
	"fmt"

	"zebu/proto"
)

// Digest is the tree digest at a zxid.
type Digest struct {
	Zxid   proto.Zxid
	Digest uint64
}

// digestRing keeps the tree's digest at every 128th zxid, for ZooKeeper's hash command. It holds
// the last 1024 of them.
type digestRing struct {
	at   [1024]Digest
	next int  // the index to write next
	full bool // the ring has wrapped around, so next is also the oldest entry
}

func (d *digestRing) add(z proto.Zxid, digest uint64) {
	d.at[d.next] = Digest{z, digest}
	d.next = (d.next + 1) % len(d.at)
	d.full = d.full || d.next == 0
}

// Digests returns the tree's recent digests, one per 128 zxids, oldest first.
func (m *Machine) Digests() []Digest {
	d := &m.digests
	if !d.full {
		return append([]Digest(nil), d.at[:d.next]...)
	}
	return append(append([]Digest(nil), d.at[d.next:]...), d.at[:d.next]...)
}

// CombinedDigest returns the digest that members compare, which covers the tree, its ACLs and the
// sessions. ok is false if digests are disabled.
func (m *Machine) CombinedDigest() (digest uint64, ok bool) {
	const odd = 0x9e3779b97f4a7c15 // a multiplier that spreads similar ids over all 64 bits
	digest, ok = m.Tree.Digest()
	digest += m.Tree.ACLDigest() * odd
	for id := range m.Sessions.All {
		x := uint64(id) * odd
		digest += x ^ x>>32
	}
	return digest, ok
}

// checkDigest compares the tree's digest with the one in the last transaction. It counts a
// mismatch, and returns it as an error only with StrictDigest. It also keeps every 128th digest for
// [Machine.Digests].
func (x Exclusive) checkDigest() error {
	z := x.Applied
	digest, on := x.Tree.Digest()
	if !on {
		return nil
	}
	if z%128 == 0 {
		x.digests.add(z, digest)
	}
	want := &x.Result.Digest
	if !x.Result.HasDigest || want.Version != proto.DigestVersion {
		return nil
	}
	if want.TreeDigest == digest {
		x.DigestError = nil
		return nil
	}
	if z <= x.FuzzyUntil {
		return nil
	}
	x.DigestMismatches++
	if x.StrictDigest {
		return fmt.Errorf("apply %v: the tree has digest %#x instead of %#x", z, digest,
			want.TreeDigest)
	}
	return nil
}
