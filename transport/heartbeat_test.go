package transport

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync/atomic"
	"testing"

	"zebu/proto"
)

// readMessage reads a notification or a heartbeat.
func readMessage(t *testing.T, c net.Conn) []byte {
	t.Helper()
	var head [4]byte
	if _, err := io.ReadFull(c, head[:]); err != nil {
		t.Fatal(err)
	}
	body := make([]byte, binary.BigEndian.Uint32(head[:]))
	if _, err := io.ReadFull(c, body); err != nil {
		t.Fatal(err)
	}
	return body
}

// acceptFromMesh accepts a connection of a mesh, and reads its hello.
func acceptFromMesh(t *testing.T, l net.Listener) net.Conn {
	t.Helper()
	c := acceptRaw(t, l)
	if _, err := readHello(c); err != nil {
		t.Fatal(err)
	}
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
		if got := readFrame(t, c); got != v {
			t.Fatalf("%+v", got)
		}
	}

	announcement := vote(2)
	announcement.Heartbeats = true
	mustWrite(t, c, frame(announcement))
	for range 2 { // the owner makes no new one, so the mesh repeats it
		var h proto.Heartbeat
		message := readMessage(t, c)
		if err := h.Decode(message); err != nil || !proto.IsHeartbeat(message) || h.SentAt != 7 {
			t.Fatalf("%+v, %v", h, err)
		}
	}

	// This side says nothing more. Its successor may be another program.
	if _, err := io.Copy(io.Discard, c); err != nil {
		t.Fatalf("a dead connection stays open: %v", err)
	}
	if got := readFrame(t, acceptFromMesh(t, l)); got != vote(2) {
		t.Errorf("%+v", got)
	}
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
	if c != second || err != nil {
		t.Errorf("%v, %v", c, err)
	}
}
