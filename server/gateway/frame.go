package gateway

import (
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"
	"unsafe"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/mem"

	"zebu/mvcc"
	"zebu/server/internal/watchbudget"
)

// frame is a WatchResponse whose events may be encoded already. The events are the last field, so
// their bytes can be appended to those of the other fields.
type frame struct {
	head   *pb.WatchResponse // without events
	events *encoding
}

func (f *frame) buffers() (mem.BufferSlice, error) {
	e := f.events
	e.once.Do(e.encode)
	if e.err != nil {
		return nil, e.err
	}
	head, err := marshal(f.head)
	return slices.Concat(mem.BufferSlice{head}, e.pieces), err
}

// The protobuf tags of the fields that encode writes itself.
const (
	eventsTag = 11<<3 | 2 // of a WatchResponse
	typeTag   = 1 << 3    // of an Event
	kvTag     = 2<<3 | 2
	prevKVTag = 3<<3 | 2
	valueTag  = 5<<3 | 2 // of a KeyValue
)

// encoding has the encoded bytes of a slice of events. Large values are not copied, so all messages
// with a value share its memory. It keeps a reference to the events, so no other slice can get
// their address while it exists.
type encoding struct {
	events []*mvccpb.Event
	users  int // guarded by [encodings.mu]

	once   sync.Once // guards the fields below
	pieces mem.BufferSlice
	last   []byte // the piece that is being written
	err    error
}

func isLargeValue(kv *mvccpb.KeyValue) bool {
	return kv != nil && len(kv.Value) >= watchbudget.LargeValue
}

func (e *encoding) encode() {
	copied := 0
	for _, event := range e.events {
		copied += 1 + binary.MaxVarintLen32 + event.Size()
		for _, kv := range [...]*mvccpb.KeyValue{event.Kv, event.PrevKv} {
			if isLargeValue(kv) {
				copied -= len(kv.Value)
			}
		}
	}
	e.last = make([]byte, 0, copied)
	for _, event := range e.events {
		size := event.Size()
		e.addVarint(eventsTag, size)
		if size < watchbudget.LargeValue {
			e.addFields(event, size)
			continue
		}
		if event.Type != mvccpb.PUT {
			e.addVarint(typeTag, int(event.Type))
		}
		e.addKeyValue(kvTag, event.Kv)
		e.addKeyValue(prevKVTag, event.PrevKv)
	}
	e.pieces = append(e.pieces, mem.SliceBuffer(e.last))
}

func (e *encoding) addVarint(tag byte, n int) {
	e.last = binary.AppendUvarint(append(e.last, tag), uint64(n))
}

func (e *encoding) addKeyValue(tag byte, kv *mvccpb.KeyValue) {
	if kv == nil {
		return
	}
	e.addVarint(tag, kv.Size())
	if !isLargeValue(kv) {
		e.addFields(kv, kv.Size())
		return
	}
	before := *kv
	before.Value, before.Lease, before.XXX_unrecognized = nil, 0, nil
	e.addFields(&before, before.Size())
	e.addVarint(valueTag, len(kv.Value))
	e.pieces = append(e.pieces, mem.SliceBuffer(e.last), mem.SliceBuffer(kv.Value))
	e.last = e.last[len(e.last):]
	after := mvccpb.KeyValue{Lease: kv.Lease, XXX_unrecognized: kv.XXX_unrecognized}
	e.addFields(&after, after.Size())
}

func (e *encoding) addFields(m mvcc.Message, size int) {
	e.last = e.last[:len(e.last)+size]
	if _, err := m.MarshalToSizedBuffer(e.last); err != nil { // it fills the end
		e.err = err
	}
}

// encodedSlots is the number of small encodings that are cached.
const encodedSlots = 64

// encodings lets the messages with the same slice of events share one encoding. The slices must not
// be empty, and must not change afterwards.
type encodings struct {
	small [encodedSlots]atomic.Pointer[encoding]

	mu    sync.Mutex
	large map[sliceID]*encoding // those that are being sent
}

type sliceID struct {
	first **mvccpb.Event
	count int
}

func idOf(events []*mvccpb.Event) sliceID { return sliceID{&events[0], len(events)} }

// ofSmall returns an encoding from the cache, or adds one.
func (e *encodings) ofSmall(events []*mvccpb.Event) *encoding {
	address := uintptr(unsafe.Pointer(&events[0]))
	slot := &e.small[(address>>3^address>>9)%encodedSlots]
	known := slot.Load()
	if known == nil || idOf(known.events) != idOf(events) {
		known = &encoding{events: events}
		slot.Store(known)
	}
	return known
}

// ofLarge returns an encoding that is shared until all its users have called release.
func (e *encodings) ofLarge(events []*mvccpb.Event) (_ *encoding, release func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	id := idOf(events)
	known := e.large[id]
	if known == nil {
		known = &encoding{events: events}
		e.large[id] = known
	}
	known.users++
	return known, func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		known.users--
		if known.users == 0 {
			delete(e.large, id)
		}
	}
}
