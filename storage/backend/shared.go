package backend

import (
	"sync"
	"time"

	"zebu/mvcc"
)

// Shared is a Backend for many concurrent readers. They share views, and a cache of
// values. Import must not be called after the first View, because it does not clear the cache.
type Shared struct {
	*Backend
	users sync.WaitGroup // open views, and callers of Retain
	cache valueCache
	// clientReads has an element for each slot that is taken; see [readSlots]. View creates it.
	clientReads chan struct{}

	mu sync.Mutex // guards latest and its users
	// latest is the view with all batches. It is nil if there has been no reader since the last
	// batch.
	latest *sharedView
	expiry *time.Timer // calls Refresh
}

// viewLifetime limits how long a view is shared. It keeps the files from which values have been
// moved, and there may be no batch for a long time.
const viewLifetime = time.Second

// Commit writes a batch; see [Backend.Commit].
func (s *Shared) Commit(b *mvcc.Batch) error {
	defer s.Refresh()
	return s.Backend.Commit(b)
}

// Retain makes Close wait until release is called.
func (s *Shared) Retain() (release func()) {
	s.users.Add(1)
	return s.users.Done
}

// Close closes the directory after all views have been closed.
func (s *Shared) Close() error {
	s.Refresh()
	s.users.Wait()
	s.cache.close()
	return s.Backend.Close()
}

// sharedView is a view that all readers between two batches share. To open a view of Badger takes
// two messages to another goroutine.
type sharedView struct {
	mvcc.View
	users int // guarded by Shared.mu
	// fitsCache reports whether the whole store does. Caching a range then displaces nothing.
	fitsCache func() bool
}

// View implements [mvcc.Storage].
func (s *Shared) View() mvcc.View {
	s.users.Add(1)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.clientReads == nil {
		s.clientReads = make(chan struct{}, maxClientReads)
	}
	if s.latest == nil {
		s.latest = &sharedView{View: s.Backend.View(), users: 1}
		s.latest.fitsCache = sync.OnceValue(func() bool {
			return s.segments.liveBytes()+s.tableBytes() <= chunkLimit()*chunkBytes
		})
		s.users.Add(1)
		s.expiry = time.AfterFunc(viewLifetime, s.Refresh)
	}
	s.latest.users++
	return &viewUser{View: s.latest.View, source: s.latest, shared: s}
}

// release removes a user of a view. The last one closes it.
func (s *Shared) release(v *sharedView) {
	s.mu.Lock()
	v.users--
	last := v.users == 0
	s.mu.Unlock()
	if last {
		v.Close()
		s.users.Done()
	}
}

// Refresh makes the next call of View open a new view.
func (s *Shared) Refresh() {
	s.mu.Lock()
	v := s.latest
	s.latest = nil
	if v != nil {
		s.expiry.Stop()
	}
	s.mu.Unlock()
	if v != nil {
		s.release(v)
	}
}

// viewUser is one user of a shared view. Its Close may be called twice.
type viewUser struct {
	mvcc.View // that of source, or a copy with a limit
	source    *sharedView
	shared    *Shared
	reads     int
}

// LimitReads implements [mvcc.View].
func (v *viewUser) LimitReads(cancel <-chan struct{}) {
	if cancel != nil {
		limited := *v.source.View.(*view)
		limited.slots = readSlots{v.shared.clientReads, cancel}
		v.View = &limited
	}
}

// Get implements [mvcc.View].
func (v *viewUser) Get(key []byte, visit func([]byte) error) (bool, error) {
	id, ok := parseChangeID(key)
	if !ok {
		return v.View.Get(key, visit)
	}
	v.reads++
	if value, found := v.shared.cache.get(id); found {
		return true, visit(value)
	}
	return v.View.Get(key, func(value []byte) error {
		v.shared.cache.offer(id, value, v.reads == 1)
		return visit(value)
	})
}

// GetMany implements [mvcc.View].
func (v *viewUser) GetMany(keys [][]byte, use func(int, []byte) error) error {
	v.reads += len(keys)
	var missing [][]byte
	var positions []int // of missing in keys
	for i, key := range keys {
		if id, ok := parseChangeID(key); ok {
			if value, found := v.shared.cache.get(id); found {
				if err := use(i, value); err != nil {
					return err
				}
				continue
			}
		}
		if missing == nil {
			missing, positions = make([][]byte, 0, len(keys)-i), make([]int, 0, len(keys)-i)
		}
		missing, positions = append(missing, key), append(positions, i)
	}
	if len(missing) == 0 {
		return nil
	}
	first, _ := parseChangeID(missing[0])
	isAdmitted := v.shared.cache.admit(first, v.reads == 1) || (v.reads > 1 && v.source.fitsCache())
	return v.View.GetMany(missing, func(i int, value []byte) error {
		if id, ok := parseChangeID(missing[i]); ok && isAdmitted {
			v.shared.cache.offer(id, value, false)
		}
		return use(positions[i], value)
	})
}

// Close implements [mvcc.View].
func (v *viewUser) Close() {
	if v.shared != nil {
		v.shared.release(v.source)
		v.shared.users.Done()
		v.shared = nil
	}
}
