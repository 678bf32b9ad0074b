package proto

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRecoveryFollowsTheOtherFields(t *testing.T) {
	recovery := SenderRecovery{
		Exists:  true,
		Own:     Position{1, 2, true},
		Intact:  true,
		Epoch:   9,
		HasAuth: true,
		Offers:  true,
		Basis:   Position{3, 4, false},
		Joins:   5,

		Standing:      "new",
		Reconfiguring: true,
		HasContent:    true,
	}
	for _, n := range []Notification{
		{},
		{Heartbeats: true},
		{History: SenderHistory{Exists: true, Origin: 7}},
		{History: SenderHistory{Exists: true, Voters: "1 2"}, Heartbeats: true},
	} {
		n.Version = NotificationVersion
		before := n.Append(nil)
		n.Recovery = recovery
		n.Recovery.Holders, n.Recovery.Ensemble, n.Recovery.Lineage = "1 2 3", "id", "[]"
		n.Recovery.NeedsConsent, n.Recovery.Inherits = true, true
		b := n.Append(nil)
		assert.Equal(t, before, b[:len(before)], "the bytes that release 0.3.0 reads")
		var got Notification
		require.NoError(t, got.Decode(b))
		assert.Equal(t, n, got)
		b, n.Recovery.Inherits = b[:len(b)-1], false
		require.NoError(t, got.Decode(b))
		assert.Equal(t, n, got, "the bytes that release 0.10.0 sends")
		b, n.Recovery.Ensemble, n.Recovery.Lineage = b[:len(b)-9-len("id[]")], "", ""
		n.Recovery.NeedsConsent = false
		require.NoError(t, got.Decode(b))
		assert.Equal(t, n, got, "the bytes that release 0.9.0 sends")
		b, n.Recovery.Holders = b[:len(b)-4-len("1 2 3")], ""
		require.NoError(t, got.Decode(b))
		assert.Equal(t, n, got, "the bytes that release 0.5.0 sends")
		b = b[:len(b)-4-len("new")-2]
		n.Recovery.Standing, n.Recovery.Reconfiguring, n.Recovery.HasContent = "", false, false
		require.NoError(t, got.Decode(b))
		assert.Equal(t, n, got, "the bytes that release 0.4.0 sends")
		require.NoError(t, got.Decode(b[:len(b)-1]))
		assert.Zero(t, got.Recovery, "without the last byte")
	}
}
