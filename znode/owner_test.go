package znode

import (
	"testing"

	"zebu/proto"
)

func TestEncodesTTL(t *testing.T) {
	id := func(bits uint64) proto.SessionID { return proto.SessionID(bits) }
	for owner, want := range map[proto.SessionID]bool{
		0:                      false,
		id(0x100000dd2090000):  false, // a session of server 1
		id(0xff9bee36c0a40000): false, // a session of server 255
		id(0x80239bee36c0a400): false, // a session of server 128
		proto.ContainerOwner:   false,
		ttlOwner(1):            true,
		ttlOwner(proto.MaxTTL): true,
		id(0x80000000000003e8): true, // one second, in the format of ZooKeeper 3.5.3
	} {
		if got := EncodesTTL(owner); got != want {
			t.Errorf("EncodesTTL(%x) = %v, want %v", uint64(owner), got, want)
		}
	}
}
