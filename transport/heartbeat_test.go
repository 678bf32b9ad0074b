package transport

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
)

// readMessage reads a notification or a heartbeat.
func readMessage(t *testing.T, c net.Conn) []byte {
	t.Helper()
	var head [4]byte
	_, err := io.ReadFull(c, head[:])
	require.NoError(t, err)
	body := make([]byte, binary.BigEndian.Uint32(head[:]))
	_, err = io.ReadFull(c, body)
	require.NoError(t, err)
	return body
}

// acceptFromMesh accepts a connection of a mesh, and reads its hello.
func acceptFromMesh(t *testing.T, l net.Listener) net.Conn {
	t.Helper()
	c := acceptRaw(t, l)
	_, err := readHello(c)
	require.NoError(t, err)
	return c
}

func TestHeartbeatsNeedAnAnnouncement(t *testing.T) {
	t.Parallel()
	l := listenRaw(t)
	m := newMesh(t, 2, func(o *MeshOptions) { o.RepeatFor = testTimeout }, at(1, hostPort(t, l.Addr())))
	c := acceptFromMesh(t, l)
	mustWrite(t, c, frame(vote(1)))
	m.received(1)
	m.SendHeartbeat(1, &proto.Heartbeat{SentAt: 7})
	for z := range proto.Zxid(3) {
		v := vote(z)
		m.Send(1, &v)
		got := readFrame(t, c)
		require.Equal(t, v, got)
	}

	announcement := vote(2)
	announcement.Heartbeats = true
	mustWrite(t, c, frame(announcement))
	for range 2 { // the owner makes no new one, so the mesh repeats it
		var h proto.Heartbeat
		message := readMessage(t, c)
		err := h.Decode(message)
		require.NoError(t, err)
		require.True(t, proto.IsHeartbeat(message))
		require.EqualValues(t, 7, h.SentAt)
	}

	// This side says nothing more. Its successor may be another program.
	_, err := io.Copy(io.Discard, c)
	require.NoError(t, err, "a dead connection stays open")
	got := readFrame(t, acceptFromMesh(t, l))
	assert.Equal(t, vote(2), got)
}

func TestAHangingDialIsRepeated(t *testing.T) {
	t.Parallel()
	var attempts atomic.Int32
	second, other := net.Pipe()
	defer other.Close()
	c, err := dialRepeatedly(t.Context(), func(ctx context.Context, _, _ string) (net.Conn, error) {
		if attempts.Add(1) > 1 {
			return second, nil
		}
		<-ctx.Done()
		return nil, ctx.Err()
	}, "")
	assert.NoError(t, err)
	assert.Same(t, second, c)
}
