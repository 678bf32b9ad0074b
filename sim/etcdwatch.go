package sim

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"zebu/mvcc"
	"zebu/replica"
)

// etcdWatcher watches some keys at one server after the other. At the next server it continues
// after the last revision it has received.
type etcdWatcher struct {
	w       *World
	id      int
	request pb.WatchCreateRequest
	host    *Host
	rep     *replica.Replica // the server's replica; it changes when the server restarts
	stream  mvcc.StreamID
	next    int64 // the revision to continue from, or 0 for the current one
	watches []*etcdWatch
	blocked bool
}

// etcdWatch contains the responses to one watch request.
type etcdWatch struct {
	key, rangeEnd string
	revision      int64
	prev          bool
	received      []etcdNotification
}

// etcdNotification is a response with events, or a progress notification.
type etcdNotification struct {
	events   []*mvccpb.Event
	revision int64
	progress bool
}

func newEtcdWatcher(w *World, id int) *etcdWatcher {
	x := &etcdWatcher{w: w, id: id}
	x.request = pb.WatchCreateRequest{
		Key:            []byte("k"),
		RangeEnd:       []byte("l"),
		PrevKv:         w.chance(2),
		ProgressNotify: true,
	}
	if w.chance(3) {
		x.request.Key, x.request.RangeEnd = []byte("k0"), nil
	}
	if w.chance(2) {
		x.next = 1
	}
	return x
}

// step moves the watch to another server, requests progress, or stops reading for a while.
func (ew *etcdWatcher) step() {
	w := ew.w
	if w.failure != "" || w.dismissed {
		return
	}
	w.after(Time(w.intn(int(2*Second))), ew.step)
	if ew.rep == nil || !ew.host.up || ew.host.rep != ew.rep || w.chance(10) {
		ew.leave()
		ew.open()
		return
	}
	hub := ew.rep.EtcdHub()
	switch w.intn(4) {
	case 0:
		w.etcd.checkWatchResponses(ew.host, hub.Progress(ew.stream))
	case 1:
		hub.Block(ew.stream)
		ew.blocked = true
	case 2:
		w.etcd.checkWatchResponses(ew.host, hub.ProgressTick())
	}
	if ew.blocked && w.chance(2) {
		hub.Unblock(ew.stream)
		ew.blocked = false
	}
}

// leave closes the watch if its server is still running.
func (ew *etcdWatcher) leave() {
	if ew.rep != nil && ew.host.up && ew.host.rep == ew.rep {
		ew.rep.EtcdHub().CloseStream(ew.stream)
	}
	delete(ew.w.etcd.streams, ew.stream)
	ew.rep, ew.blocked = nil, false
}

// open opens a watch at a random server.
func (ew *etcdWatcher) open() {
	w := ew.w
	h := w.hosts[w.intn(len(w.hosts))]
	if !h.up || h.rep == nil || h.rep.EtcdHub() == nil || h.m == nil || !h.m.Serving() {
		return
	}
	ew.host, ew.rep, ew.stream = h, h.rep, mvcc.StreamID(w.etcd.next())
	w.etcd.streams[ew.stream] = ew
	r := ew.request
	r.StartRevision = ew.next
	ew.watches = append(ew.watches, &etcdWatch{
		key:      string(r.Key),
		rangeEnd: string(r.RangeEnd),
		revision: r.StartRevision,
		prev:     r.PrevKv,
	})
	w.etcd.received(h, h.rep.EtcdHub().Create(ew.stream, &r))
}

func (c *etcdChecker) checkWatchResponses(h *Host, list []mvcc.WatchResponse) {
	for _, d := range list {
		c.received(h, d)
	}
}

// received handles a response for a watch.
func (c *etcdChecker) received(h *Host, d mvcc.WatchResponse) {
	x := c.streams[d.Stream]
	switch {
	case x == nil || x.host != h || d.Created:
	case d.Canceled && d.CompactRevision == 0:
		h.w.recordFailure("server %d: a watch is canceled: %q", h.id, d.Reason)
	case d.Canceled:
		x.leave()
		x.next = d.CompactRevision
		h.w.check.count("etcd watches compacted")
	case len(d.Events) == 0:
		x.receive(etcdNotification{revision: d.Revision, progress: true})
		x.next = d.Revision + 1
	default:
		last := d.Events[len(d.Events)-1].Kv.ModRevision
		x.receive(etcdNotification{events: slices.Clone(d.Events), revision: d.Revision})
		x.next = last + 1
		h.w.check.count("etcd events")
	}
}

func (ew *etcdWatcher) receive(t etcdNotification) {
	now := ew.watches[len(ew.watches)-1]
	now.received = append(now.received, t)
}

// catchUp sends old events to the watches of a server that lag behind. Reading them takes some
// time, and the server continues meanwhile.
func (h *Host) catchUp() {
	store, hub := h.rep.Etcd(), h.rep.EtcdHub()
	out, round, err := hub.StartCatchUp(store)
	if err != nil {
		h.w.recordFailure("server %d: catch up: %v", h.id, err)
		return
	}
	h.w.etcd.checkWatchResponses(h, out)
	if round == nil {
		return
	}
	view := h.etcd.Storage.View()
	rep := h.rep
	h.later(Time(h.w.intn(int(10*Millisecond))), func() {
		err := round.Read(view)
		view.Close()
		if h.rep != rep {
			return
		}
		if err == nil {
			out, err = hub.FinishCatchUp(round, rep.Etcd())
		}
		if err != nil {
			h.w.recordFailure("server %d: catch up: %v", h.id, err)
			return
		}
		h.w.etcd.checkWatchResponses(h, out)
	})
}

// checkWatch compares the events of a watch with the committed changes. The watch must have
// reported every change exactly once, in order, and no revision partially.
func (w *World) checkWatch(ew *etcdWatcher, watch *etcdWatch, changes map[int64][]*mvccpb.Event) {
	next := watch.revision // 0: the revision of the first response
	expect := func(to int64) (list []*mvccpb.Event) {
		for ; next <= to; next++ {
			for _, e := range changes[next] {
				key := string(e.Kv.Key)
				inRange := watch.rangeEnd != "" && key >= watch.key && key < watch.rangeEnd
				if key == watch.key || inRange {
					list = append(list, e)
				}
			}
		}
		return list
	}
	for _, t := range watch.received {
		to := t.revision
		if len(t.events) > 0 {
			to = t.events[len(t.events)-1].Kv.ModRevision
			if next == 0 {
				next = t.events[0].Kv.ModRevision
			}
		}
		if next == 0 {
			next = to + 1
			continue
		}
		from := next
		want := expect(to)
		if !slices.EqualFunc(t.events, want, sameEvent) {
			w.recordFailure("etcd watcher %d from revision %d on: got %v up to revision %d, "+
				"expected %v", ew.id, from, t.events, to, want)
			return
		}
	}
}

// sameEvent compares two events without the previous value, which may have been compacted.
func sameEvent(a, b *mvccpb.Event) bool {
	return a.Type == b.Type && a.Kv.ModRevision == b.Kv.ModRevision &&
		string(a.Kv.Key) == string(b.Kv.Key) && string(a.Kv.Value) == string(b.Kv.Value) &&
		a.Kv.CreateRevision == b.Kv.CreateRevision && a.Kv.Version == b.Kv.Version
}
