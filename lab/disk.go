package lab

import "fmt"

// Write is a request to write to the disk. Requests are completed in order.
type Write struct {
	Kind  string // "log", "epoch", "vote", "snapshot", "truncate"
	Index int64  // index of the last entry, or -1
	Bytes int
	// Lazy writes need no sync of their own. They are written with the next sync, or at once if the
	// disk is idle.
	Lazy bool
	// Persist updates [Server].Stored.
	Persist func()
	// Done, if set, is called when the write is durable. more is true if the Done of another write
	// follows at once.
	Done func(more bool)

	hops int // see [world]
}

// disk simulates a disk. Requests wait while it is busy. Log writes that wait together share one
// sync.
type disk struct {
	waiting     []Write
	batch       []Write // being written
	delayFactor float64 // factor by which syncs are slower; 0 for normal speed
}

// Write requests a write.
func (s *Server) Write(wr Write) {
	d := &s.disk
	wr.hops = s.w.hops
	if wr.Lazy && len(d.waiting) == 0 && len(d.batch) == 0 {
		wr.Persist()
		if wr.Done != nil {
			s.after(0, func() { wr.finish(s, false) })
		}
		return
	}
	d.waiting = append(d.waiting, wr)
	if len(d.batch) == 0 {
		d.startBatch(s)
	}
}

func (wr *Write) finish(s *Server, more bool) {
	s.w.hops = wr.hops
	wr.Done(more)
}

func canShareSync(w *Write) bool { return w.Kind == "log" || w.Kind == "vote" }

func (d *disk) startBatch(s *Server) {
	n, bytes, sync := 0, 0, false
	for n < len(d.waiting) {
		sharesSync := canShareSync(&d.waiting[n]) && canShareSync(&d.waiting[0])
		if n > 0 && !sharesSync {
			break
		}
		bytes += d.waiting[n].Bytes
		sync = sync || !d.waiting[n].Lazy
		n++
	}
	d.batch = append(d.batch[:0], d.waiting[:n]...)
	rest := copy(d.waiting, d.waiting[n:])
	clear(d.waiting[rest:])
	d.waiting = d.waiting[:rest]
	took := Micros(0)
	if sync {
		took = s.fsyncTime(bytes)
		last := &d.batch[n-1]
		s.w.stats.countFsync()
		s.w.record(Event{
			Kind:   Fsync,
			Dur:    took,
			Server: s.id,
			Epoch:  s.epoch,
			Index:  last.Index,
			Name:   last.Kind,
			Bytes:  bytes,
		})
	}
	s.after(took, func() { d.finishBatch(s) })
}

func (d *disk) finishBatch(s *Server) {
	batch := d.batch
	d.batch = nil
	for i := range batch {
		batch[i].Persist()
	}
	generation := s.generation
	for i := range batch {
		if batch[i].Done != nil && s.generation == generation {
			batch[i].finish(s, i+1 < len(batch))
		}
	}
	if s.generation == generation && len(d.batch) == 0 && len(d.waiting) > 0 {
		d.startBatch(s)
	}
}

// crash drops the writes that are not on the disk yet, and returns a text about them. If only the
// process was killed, the machine completes the current batch. A power failure loses at least the
// last write of that batch.
func (d *disk) crash(s *Server, power bool) string {
	kept := len(d.batch)
	if power && kept > 0 {
		kept = s.w.random.disk.IntN(kept)
	}
	for i := range kept {
		d.batch[i].Persist()
	}
	lost := 0
	for _, wr := range append(d.batch[kept:], d.waiting...) {
		if wr.Kind == "log" {
			lost++
		}
	}
	d.batch, d.waiting = nil, nil
	if lost == 0 {
		return ""
	}
	return fmt.Sprintf("; %d log writes were not yet durable", lost)
}

// fsyncTime returns a random time for a write of so many bytes and its sync.
func (s *Server) fsyncTime(bytes int) Micros {
	mean := s.w.meanTime(s.w.sc.Fsync, s.disk.delayFactor)
	jitter := Micros(s.w.random.disk.Int64N(int64(mean*2/5) + 1))
	return mean*4/5 + jitter + s.w.meanTime(Micros(bytes/diskBytesPerMicro), s.disk.delayFactor)
}
