package state

import (
	"testing"

	"zebu/proto"
	"zebu/znode"
)

func TestOnlyTheNewestDigestsAreKept(t *testing.T) {
	var m, next Machine
	for z := range proto.Zxid(1030) {
		m.digests.add(z, 0)
	}
	Exclusive{&next}.Replace(&m)
	all := next.Digests()
	if len(all) != 1024 || all[0].Zxid != 6 || all[1023].Zxid != 1029 {
		t.Errorf("got %d digests from %v on, want 1024 from 0x6 on", len(all), all[0].Zxid)
	}
}

func TestZxidsHaveNoGapWithinAnEpoch(t *testing.T) {
	z := proto.MakeZxid
	for next, fits := range map[proto.Zxid]bool{
		z(2, 6): true,
		z(3, 1): true,
		z(2, 5): false,
		z(2, 7): false,
		z(1, 6): false,
	} {
		m := Machine{Tree: znode.New(znode.Options{}), Applied: z(2, 5)}
		err := Exclusive{&m}.Apply(&proto.TxnHeader{Zxid: next, Type: proto.OpError}, make([]byte, 4))
		if (err == nil) != fits {
			t.Errorf("%v after 0x200000005: got %v at %v, want success %t", next, err, m.Applied,
				fits)
		}
	}
}
