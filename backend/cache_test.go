package backend

import (
	"encoding/binary"
	"testing"
)

func cacheKey(revision, sub uint64) []byte {
	b := binary.BigEndian.AppendUint64([]byte{changeKeyLetter}, revision)
	return binary.BigEndian.AppendUint64(append(b, '_'), sub)
}

// TestRecentValues checks that a value is stored when it is read again, and that values that share
// a slot are not confused. Large values and keys without a value must not be stored.
func TestRecentValues(t *testing.T) {
	var r recentValues
	read := func(key []byte, value string) (found bool) {
		t.Helper()
		slot, number := r.slot(key)
		if slot == nil {
			return false
		}
		held, found := slot.get(key)
		if found && string(held) != value {
			t.Fatalf("%x: cached %q, want %q", key, held, value)
		}
		if !found {
			slot.offer(number, key, []byte(value))
		}
		return found
	}
	const other = 7 + recentSlots
	for i, c := range []struct {
		key   []byte
		value string
		found bool
	}{
		{cacheKey(7, 0), "a", false},
		{cacheKey(7, 0), "a", false},
		{cacheKey(7, 0), "a", true},
		{cacheKey(other, 0), "b", false},
		{cacheKey(7, 0), "a", true}, // a single read of another key does not replace it
		{cacheKey(other, 0), "b", false},
		{cacheKey(other, 0), "b", true},
		{cacheKey(7, 0), "a", false},
		{cacheKey(7, 1), "c", false},
		{cacheKey(9, 0), string(make([]byte, recentBytes+1)), false},
		{cacheKey(9, 0), string(make([]byte, recentBytes+1)), false},
		{cacheKey(9, 0), string(make([]byte, recentBytes+1)), false},
		{[]byte("z"), "meta", false},
		{append(cacheKey(7, 0), 't'), "", false},
	} {
		if found := read(c.key, c.value); found != c.found {
			t.Fatalf("step %d, %x: found %v, want %v", i, c.key, found, c.found)
		}
	}
}
