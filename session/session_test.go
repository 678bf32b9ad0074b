package session

import (
	"encoding/hex"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
)

func TestPassword(t *testing.T) {
	for id, want := range map[proto.SessionID]string{
		0x1:               "054cc74a37327db215e702e20c73f005",
		0x100000000000000: "f22acd4a97e69d6d20a49bb638eadb38",
		0x100000dd2090000: "1dfb8e09e62acef8c3b35bd29f04f35b",
	} {
		p := Password(id)
		assert.Equal(t, want, hex.EncodeToString(p[:]), "Password(%v)", id)
		if !CheckPassword(id, p[:]) || CheckPassword(id+1, p[:]) || CheckPassword(id, p[:15]) || CheckPassword(id, nil) {
			t.Errorf("CheckPassword(%v) takes another password than %s", id, want)
		}
	}
}

func TestIDs(t *testing.T) {
	for _, tt := range []struct {
		server   proto.ServerID
		now      proto.Millis
		extended bool
		first    proto.SessionID
		ok       bool
	}{
		{1, 0xdd209, false, 0x100000dd2090000, true},
		// the time has 41 bits; the highest one is lost
		{1, 0x19a2b3c4d5e, false, 0x19a2b3c4d5e0000, true},
		{0, 1, false, 0x10000, true},
		{0, 0, false, 1, true},                          // an id of 0 requests a new session
		{128, 0, false, proto.ContainerOwner + 1, true}, // skips the owner that marks containers
		{254, 0, true, -2 << 56, true},
		{255, 0, true, 0, false},
		{255, 0, false, -1 << 56, true},
		{256, 0, false, 1, true}, // only the lowest 8 bits count
		{300, 0xdd209, false, 0x2C00000dd2090000, true},
		{300, 0, true, 44 << 56, true},
		{511, 0, true, 0, false},
		{-1, 0, false, 0, false},
	} {
		ids, err := NewIDs(tt.server, tt.now, tt.extended)
		assert.Equal(t, tt.ok, err == nil,
			"NewIDs(%d, extended %v): %v", tt.server, tt.extended, err)
		if err != nil {
			continue
		}
		if got := ids.Next(); got != tt.first {
			t.Errorf("server %d at %#x: first id %v, want %v", tt.server, tt.now, got, tt.first)
		}
		got := ids.Next()
		assert.Equal(t, tt.first+1, got, "server %d", tt.server)
	}
}

func TestNegotiate(t *testing.T) {
	for requested, want := range map[int32]int32{-1: 4000, 0: 4000, 4000: 4000, 9999: 9999, 40000: 40000, 1 << 30: 40000} {
		assert.Equal(t, want, Negotiate(requested, 4000, 40000), "Negotiate(%d)", requested)
	}
}

func TestTableAgainstModel(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	var tab Table
	m := map[proto.SessionID]int32{}
	for range 20000 {
		id, timeout := proto.SessionID(rng.IntN(300)), rng.Int32()
		_, known := m[id]
		if rng.IntN(2) == 0 {
			require.NotEqual(t, known, tab.Add(id, timeout), "Add(%v) of a session known", id)
			m[id] = timeout
		} else {
			require.Equal(t, known, tab.Remove(id), "Remove(%v) of a session known", id)
			delete(m, id)
		}
		want, known := m[id]
		got, ok := tab.Timeout(id)
		require.Equal(t, want, got, "Timeout(%v)", id)
		require.Equal(t, known, ok, "Timeout(%v)", id)
	}
	if tab.Len() != len(m) || !maps.Equal(maps.Collect(tab.All), m) {
		t.Error("table differs from what was put in")
	}
	image := tab.Copy(nil)
	for id := range m {
		tab.Remove(id)
	}
	wrong := func(e Entry) bool { return m[e.ID] != e.Timeout }
	if len(image) != len(m) || slices.ContainsFunc(image, wrong) || tab.Len() != 0 {
		t.Error("the copy must outlive the table's changes")
	}
	for range tab.All {
		t.Error("an empty table yields")
	}
}

// BenchmarkCopy copies 100,000 sessions, as a snapshot does while it holds the state lock.
func BenchmarkCopy(b *testing.B) {
	var tab Table
	for i := range proto.SessionID(100000) {
		tab.Add(i, 30000)
	}
	var dst []Entry
	for b.Loop() {
		dst = tab.Copy(dst[:0])
	}
}
