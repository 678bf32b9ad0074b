package proto

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestHeartbeat(t *testing.T) {
	want := Heartbeat{Unreachable: []ServerID{2, 5}, SentAt: 10, Echo: 11}
	want.Report = Report{Following, 3, true, false, true, 4, 5, Leadership{6, 7}}
	b := want.Append(nil)
	var got Heartbeat
	err := got.Decode(append(b, "later fields"...))
	require.NoError(t, err)
	assert.Equal(t, want, got)
	for n := range b {
		assert.Error(t, got.Decode(b[:n]), "%d bytes are enough", n)
	}
}

func TestHeartbeatWithRenewal(t *testing.T) {
	for _, ports := range []string{"", "ports"} {
		renewed := Renewal{Server: 4, ID: 9, Sessions: []Touch{{Session: 7, Timeout: 4000}}}
		want := Heartbeat{Ports: ports, Renewed: &renewed}
		var got Heartbeat
		if err := got.Decode(want.Append(nil)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
	}
}

func TestAnnouncementOfHeartbeats(t *testing.T) {
	for _, history := range []SenderHistory{{}, {Exists: true, Voters: "1 2"}} {
		for _, heartbeats := range []bool{false, true} {
			want := Notification{Version: 2, Config: "c", History: history, Heartbeats: heartbeats}
			b := want.Append(nil)
			var got Notification
			err := got.Decode(b)
			assert.NoError(t, err)
			assert.Equal(t, want, got)
			assert.False(t, IsHeartbeat(b))
		}
	}
}
