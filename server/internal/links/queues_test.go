package links

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"zebu/proto"
	"zebu/transport"
)

// The loop takes the events again and again, and the reader of a link waits each time.
func TestReaderOfALinkWaitsForTheLoop(t *testing.T) {
	for size, limit := range map[int]int64{0: 256, 1 << 20: 4} {
		synctest.Test(t, func(t *testing.T) {
			in, closed := NewInbox(nil, nil), make(chan struct{})
			ev := transport.LinkEvent{Packets: []proto.QuorumPacket{{Data: make([]byte, size)}}}
			var read atomic.Int64
			go func() {
				for range 4 * limit {
					in.HandleEvent(ev, closed)
					read.Add(1)
				}
			}()
			defer close(closed)
			handled := int64(0)
			for round := range 2 {
				synctest.Wait()
				if got := read.Load() - handled; got != limit {
					t.Fatalf("round %d: %d packets of %d bytes wait, want %d",
						round, got, size, limit)
				}
				first := <-in.Events()
				in.Drain(&first, func(*transport.LinkEvent) { handled++ })
			}
		})
	}
}
