package session

import (
	"encoding/hex"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
)

// Members of different releases must compute the same password.
func TestSecretPasswordIsTruncatedHMAC(t *testing.T) {
	const text, id = "7a-3-6b6579", 0x17a000000000001
	keys := ParseKeys(text)
	assert.Equal(t, text, keys.Encode())
	key, ok := keys.Of(id)
	require.True(t, ok)
	password := key.Password(id)
	assert.Equal(t, "e37a6b7f24fd9bf67e5c8e0ce338d111", hex.EncodeToString(password[:]))
	_, ok = keys.Of(id + 1<<48)
	assert.False(t, ok, "a key for another mark")
}

func TestMarkedIDsKeepTheWholeStartTime(t *testing.T) {
	for wall, want := range map[proto.Millis]proto.SessionID{
		0x1a212345678: 0x037aa21234567800,
		0x1a312345678: 0x037aa31234567800,
	} {
		ids, err := NewIDs(3, wall, false)
		require.NoError(t, err)
		assert.Equal(t, want, ids.NextMarked(Key{mark: 0x7a}))
		assert.Equal(t, want+1, ids.NextMarked(Key{mark: 0x7a}))
		assert.True(t, IsMarked(want))
		assert.False(t, IsMarked(ids.Next()))
	}
	for mark, want := range map[proto.SessionID]bool{0x5f: false, 0x60: true, 0x7f: true, 0x80: false} {
		assert.Equal(t, want, IsMarked(mark<<48), "mark %x", mark)
	}
}

func TestNewKeyHasAnUnusedMark(t *testing.T) {
	var keys Keys
	var sessions Table
	var ids IDs
	for z := range proto.Zxid(numMarks + 1) {
		keys = keys.WithNew("seed", z, &sessions)
		require.Len(t, keys, min(int(z)+1, numMarks))
		id := ids.NextMarked(keys[len(keys)-1])
		assert.True(t, IsMarked(id))
		key, _ := keys.Of(id)
		assert.Equal(t, keys[len(keys)-1], key)
		sessions.Add(id, 1000)
	}
	next := keys.WithNew("seed", 99, &Table{})
	require.Len(t, next, 2, "without sessions")
	assert.Equal(t, keys[len(keys)-1], next[0], "the previous key")
}
