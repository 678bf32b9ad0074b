package transport

import (
	"bytes"
	"io"
	"net"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/test/harness/level"
	"zebu/test/harness/must"
	"zebu/test/harness/sizes"
	"zebu/test/harness/wait"
)

// packetNear returns a packet whose encoded size is near one of the boundaries.
func packetNear(g *sizes.Source, boundaries ...int) proto.QuorumPacket {
	p := proto.QuorumPacket{Type: proto.PacketRequest, Zxid: proto.Zxid(g.Int64())}
	for range g.IntN(3) {
		p.AuthInfo = append(p.AuthInfo, proto.ID{Scheme: "digest", ID: "a:b"})
	}
	p.Data = g.Bytes(max(0, g.Near(boundaries...)-len(encode(p))))
	return p
}

// In each round the peer stops reading until a direct write is short, and more is queued behind the
// remainder. The kernel cuts writes in few places, so most seeds also cut them at random.
func TestLinkSurvivesShortWrites(t *testing.T) {
	t.Parallel()
	sizes.Run(t, 4*level.Rounds(10), func(t *testing.T, g *sizes.Source) {
		l := newLeader(t, nil)
		peer := dialRaw(t, l.addr)
		mustWrite(t, peer, encode(samples[0]))
		link := await(t, l.events).Link
		require.NoError(t, link.conn.(*net.TCPConn).SetWriteBuffer(maxWrite))
		if direct := link.queue.direct; direct != nil && g.Seed%4 != 0 {
			link.queue.direct = func(b []byte) int {
				return direct(b[:min(len(b), g.Near(0, packetHead, len(b)/2, len(b), len(b)))])
			}
		}
		isIdle := func() bool {
			packets, size := link.Queued()
			return packets == 0 && size == 0
		}
		for round := range 12 {
			var want []byte
			send := func(packets ...proto.QuorumPacket) {
				want = append(want, encode(packets...)...)
				link.Send(packets...)
			}
			if round%3 == 1 { // the socket has room, but a direct write would overtake the writer
				want = g.Bytes(10)
				stream, turn := bytes.NewReader(want), make(chan bool)
				link.Stream(writerTo(func(w io.Writer) (int64, error) {
					turn <- true
					<-turn
					return stream.WriteTo(w)
				}))
				<-turn
				send(packetNear(g, 100))
				close(turn)
				await(t, l.events)
			}
			for isIdle() {
				send(packetNear(g, 0, 1000), packetNear(g, 0, maxDirect-1100))
			}
			for range g.IntN(3) {
				send(packetNear(g, 0, maxDirect, maxWrite, 2*maxWrite))
			}
			if round%3 == 2 {
				stream := g.Bytes(g.Near(0, maxWrite, maxSpare))
				want = append(want, stream...)
				link.Stream(bytes.NewReader(stream))
				send(packetNear(g, 0, maxSpare))
				go func() { <-l.events }()
			}
			got := make([]byte, len(want))
			must.Get(io.ReadFull(peer, got))(t)
			require.True(t, bytes.Equal(want, got), "round %d: the bytes differ", round)
			wait.Until(t, "an empty queue", isIdle)
		}
	})
}

// shortReads is a connection whose reads end at arbitrary bytes.
type shortReads struct {
	net.Conn
	g *sizes.Source
}

func (c shortReads) Read(b []byte) (int, error) {
	return c.Conn.Read(b[:min(len(b), 1+c.g.Near(0, packetHead, len(b)-minFree, len(b)))])
}

func TestLinkSurvivesShortReads(t *testing.T) {
	t.Parallel()
	sizes.Run(t, 8*level.Rounds(20), func(t *testing.T, g *sizes.Source) {
		var want []byte
		for range 40 {
			p := packetNear(g, 0, 0, minFree, readChunk-minFree, readChunk, 4*readChunk)
			want = p.Append(want)
			if g.IntN(5) == 0 {
				size := g.Near(0, readChunk, 2*readChunk)
				snap := proto.QuorumPacket{Type: proto.PacketSnap, Zxid: proto.Zxid(size)}
				want = append(snap.Append(want), g.Bytes(size)...)
			}
		}
		want = samples[1].Append(want)
		learner, events, leader := newLeader(t, nil).join(t, func(o *DialOptions) {
			o.WrapDialed = func(c net.Conn) (net.Conn, error) { return shortReads{c, g}, nil }
		})
		leader.Stream(bytes.NewReader(want))
		var all []LinkEvent
		snapshots := map[int][]byte{}
		for last := samples[0]; last.Type != samples[1].Type; {
			e := await(t, events)
			require.NoError(t, e.Err)
			last = e.Packets[len(e.Packets)-1]
			if e.Snapshot != nil {
				snapshots[len(all)] = make([]byte, last.Zxid)
				must.Get(io.ReadFull(e.Snapshot, snapshots[len(all)]))(t)
				learner.Resume()
			}
			all = append(all, e)
		}
		var got [][]byte
		for i, e := range all { // only now, because later reads must not overwrite a packet
			got = append(got, encode(e.Packets...), snapshots[i])
		}
		require.True(t, bytes.Equal(want, slices.Concat(got...)), "the bytes differ")
		require.EqualValues(t, len(want), learner.BytesReceived())
	})
}
