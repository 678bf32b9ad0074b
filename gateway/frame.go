package gateway

import (
	"encoding/binary"
	"sync/atomic"
	"unsafe"
	"weak"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/mem"
)

// frame is a WatchResponse whose events may be encoded already. The events are the last field, so
// their bytes can be appended to those of the other fields.
type frame struct {
	head   *pb.WatchResponse // without events
	events []*mvccpb.Event
	shared *encodings
}

func (f *frame) buffers() (mem.BufferSlice, error) {
	head, err := marshal(f.head)
	if err != nil || len(f.events) == 0 {
		return mem.BufferSlice{head}, err
	}
	events, err := f.shared.encode(f.events)
	return mem.BufferSlice{head, mem.SliceBuffer(events)}, err
}

// eventsTag is the tag of an event in a WatchResponse: field 11, with a length.
const eventsTag = 11<<3 | 2

func encodeEvents(events []*mvccpb.Event) ([]byte, error) {
	size := 0
	for _, e := range events {
		size += e.Size() + 1 + binary.MaxVarintLen32
	}
	b := make([]byte, 0, size)
	for _, e := range events {
		n := e.Size()
		b = append(b, eventsTag)
		b = binary.AppendUvarint(b, uint64(n))
		at := len(b)
		b = b[:at+n]
		if _, err := e.MarshalToSizedBuffer(b[at:]); err != nil {
			return nil, err
		}
	}
	return b, nil
}

const (
	encodedSlots = 64
	maxEncoded   = 64 << 10 // largest size of the encoded events in a slot
)

// encodings caches the encoded bytes of recent slices of events. Thus events for many watches are
// encoded only once, or a few times if several streams need them at the same time. The cache holds
// at most encodedSlots*maxEncoded bytes. It does not keep a larger encoding, but finds it while it
// is being sent.
type encodings struct {
	slots [encodedSlots]atomic.Pointer[encoding]
	large [encodedSlots]atomic.Pointer[weakEncoding]
}

// weakEncoding is an encoding that keeps neither its events nor its bytes in memory.
type weakEncoding struct {
	events      weak.Pointer[*mvccpb.Event]
	bytes       weak.Pointer[byte]
	count, size int
}

// encoding also keeps a reference to the events. So no other slice can get their address while the
// entry exists.
type encoding struct {
	events []*mvccpb.Event
	bytes  []byte
}

// encode returns the encoded bytes of events. The slice must not be empty and must not change
// afterwards.
func (e *encodings) encode(events []*mvccpb.Event) ([]byte, error) {
	first := &events[0]
	address := uintptr(unsafe.Pointer(first))
	i := (address>>3 ^ address>>9) % encodedSlots
	slot := &e.slots[i]
	known := slot.Load()
	if known != nil && &known.events[0] == first && len(known.events) == len(events) {
		return known.bytes, nil
	}
	if w := e.large[i].Load(); w != nil && w.count == len(events) && w.events.Value() == first {
		if start := w.bytes.Value(); start != nil {
			return unsafe.Slice(start, w.size), nil
		}
	}
	b, err := encodeEvents(events)
	if err != nil {
		return nil, err
	}
	if len(b) <= maxEncoded {
		slot.Store(&encoding{events, b})
	} else {
		e.large[i].Store(&weakEncoding{weak.Make(first), weak.Make(&b[0]), len(events), len(b)})
	}
	return b, nil
}
