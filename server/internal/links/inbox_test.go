package links

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/transport"
)

func packetEvent(z proto.Zxid) transport.LinkEvent {
	return transport.LinkEvent{Packets: []proto.QuorumPacket{{Zxid: z}}}
}

func TestInboxKeepsOrder(t *testing.T) {
	var got []proto.Zxid
	record := func(ev *transport.LinkEvent) { got = append(got, ev.Packets[0].Zxid) }
	in := NewInbox(nil, func(ev transport.LinkEvent) (bool, error) {
		record(&ev)
		return true, nil
	})
	in.HandleEvent(packetEvent(1), nil) // the loop is busy
	in.Release()
	first := <-in.events
	in.HandleEvent(packetEvent(2), nil) // the channel is empty and the lock is free
	require.NoError(t, in.Acquire())
	in.Drain(&first, record)
	in.Release()
	in.HandleEvent(packetEvent(3), nil) // the loop is idle
	if want := []proto.Zxid{1, 2, 3}; !slices.Equal(got, want) {
		t.Errorf("handled %v, want %v", got, want)
	}
}

func TestInboxIsLimitedInBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := NewInbox(nil, nil)
		ev := transport.LinkEvent{Packets: []proto.QuorumPacket{{Data: make([]byte, linkBytes/2)}}}
		for range 4 {
			go in.HandleEvent(ev, nil)
			synctest.Wait()
		}
		for range 2 {
			require.Equal(t, 2, len(in.events), "events wait for the loop")
			first := <-in.events
			in.Drain(&first, func(*transport.LinkEvent) {})
			synctest.Wait()
		}
	})
}

func TestInboxStopsAfterError(t *testing.T) {
	failure := errors.New("the log has failed")
	calls, wakeUps := 0, 0
	in := NewInbox(func() { wakeUps++ }, func(transport.LinkEvent) (bool, error) {
		calls++
		return true, failure
	})
	in.Release()
	in.HandleEvent(packetEvent(1), nil)
	in.HandleEvent(packetEvent(2), nil)
	err := in.Acquire()
	assert.ErrorIs(t, err, failure)
	assert.Equal(t, 1, calls)
	assert.Equal(t, 1, wakeUps)
}

// TestInboxHasOneOwner changes state without a lock of its own, for the race detector.
func TestInboxHasOneOwner(t *testing.T) {
	const links, packets = 3, 5000
	var next [links]proto.Zxid
	left, done := links*packets, make(chan struct{})
	record := func(ev *transport.LinkEvent) {
		z := ev.Packets[0].Zxid
		if z/links != next[z%links] {
			t.Errorf("link %d: packet %d, want %d", z%links, z/links, next[z%links])
		}
		next[z%links] = z/links + 1
		left--
		if left == 0 {
			close(done)
		}
	}
	in := NewInbox(nil, func(ev transport.LinkEvent) (bool, error) {
		if left%100 == 1 {
			return false, nil
		}
		record(&ev)
		return true, nil
	})
	var readers sync.WaitGroup
	defer readers.Wait()
	for link := range proto.Zxid(links) {
		readers.Go(func() {
			for i := range proto.Zxid(packets) {
				in.HandleEvent(packetEvent(i*links+link), nil)
			}
		})
	}
	for {
		in.Release()
		select {
		case <-done:
			return
		case ev := <-in.events:
			assert.NoError(t, in.Acquire())
			in.Drain(&ev, record)
		}
	}
}
