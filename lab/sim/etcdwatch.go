package sim

import (
	"cmp"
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
	first         int64 // the first revision to report
	complete      int64 // its server has had no events left to send up to this revision
	compacted     int64 // the compaction that has ended it, or 0
}

// etcdNotification is a response with events, or a progress notification.
type etcdNotification struct {
	events    []*mvccpb.Event
	revision  int64
	compacted int64 // by its server at that time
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
	ew.recordProgress()
	if !ew.isOpen() || w.chance(10) {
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

func (ew *etcdWatcher) isOpen() bool { return ew.rep != nil && ew.host.rep == ew.rep }

func (ew *etcdWatcher) current() *etcdWatch { return ew.watches[len(ew.watches)-1] }

// recordProgress records that the watch must have all events, if none lags at its server.
func (ew *etcdWatcher) recordProgress() {
	if ew.isOpen() && ew.rep.EtcdHub().Lagging() == 0 {
		ew.current().complete = max(ew.current().complete, ew.rep.Etcd().Revision())
	}
}

// finishWatches lets all watches catch up, which must not take long.
func (w *World) finishWatches() {
	for _, x := range w.etcd.watchers {
		for tries := 0; x.isOpen() && !x.host.paused && x.rep.EtcdHub().Lagging() > 0; tries++ {
			if tries == 100 {
				w.recordFailure("server %d: an etcd watch does not catch up", x.host.id)
				return
			}
			for _, other := range w.etcd.watchers {
				x.rep.EtcdHub().Unblock(other.stream)
			}
			x.host.commitEtcd(x.rep.Etcd().TakeBatch())
			x.host.catchUp()
			w.RunUntil(w.now + 10*Millisecond)
		}
		x.recordProgress()
	}
}

// leave closes the watch if its server is still running.
func (ew *etcdWatcher) leave() {
	if ew.isOpen() {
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
	if x == nil || x.host != h {
		return
	}
	watch, store := x.current(), h.rep.Etcd()
	switch {
	case d.Canceled && (d.CompactRevision == 0 || d.CompactRevision != store.Compacted()):
		h.w.recordFailure("server %d has compacted up to %d, and cancels a watch: %+v",
			h.id, store.Compacted(), d)
	case d.Canceled:
		x.leave()
		x.next, watch.compacted = d.CompactRevision, d.CompactRevision
		h.w.check.count("etcd watches compacted")
	case d.Revision > store.Revision() || (len(d.Events) == 0 && d.Revision != store.Revision()):
		h.w.recordFailure("server %d is at revision %d, and sends %+v", h.id, store.Revision(), d)
	case d.Created:
		watch.first = cmp.Or(watch.revision, d.Revision+1)
	default:
		t := etcdNotification{slices.Clone(d.Events), d.Revision, store.Compacted()}
		watch.received = append(watch.received, t)
		x.next = t.last() + 1
		if len(d.Events) > 0 {
			h.w.check.count("etcd events")
		}
	}
}

// last returns the revision up to which a watch has everything after the response.
func (t *etcdNotification) last() int64 {
	if n := len(t.events); n > 0 {
		return t.events[n-1].Kv.ModRevision
	}
	return t.revision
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
	next := watch.first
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
		from, want := next, expect(t.last())
		isSame := func(got, want *mvccpb.Event) bool {
			return w.sameEvent(got, want, watch.prev, min(t.compacted, watch.revision))
		}
		if !slices.EqualFunc(t.events, want, isSame) || t.revision < t.last() {
			w.recordFailure("etcd watcher %d from revision %d on: got %v at revision %d, want %v",
				ew.id, from, t.events, t.revision, want)
			return
		}
	}
	lacksPrevious := watch.prev && watch.compacted == next && next != watch.revision
	if watch.compacted != 0 && watch.compacted <= next && !lacksPrevious {
		w.recordFailure("etcd watcher %d needs revision %d, and is canceled by a compaction to %d",
			ew.id, next, watch.compacted)
	}
	if missing := expect(watch.complete); len(missing) > 0 {
		w.recordFailure("etcd watcher %d does not lag at revision %d, but lacks %v",
			ew.id, watch.complete, missing)
	}
}

// sameEvent compares an event with that of the model. It has the previous value if the watch asks
// for it, unless the watch has started at a revision that is compacted.
func (w *World) sameEvent(got, want *mvccpb.Event, withPrevious bool, compacted int64) bool {
	isGone := got.PrevKv == nil && want.Kv.ModRevision <= compacted
	if !withPrevious || isGone {
		want = &mvccpb.Event{Type: want.Type, Kv: want.Kv}
	}
	return w.sameMessage(got, want)
}
