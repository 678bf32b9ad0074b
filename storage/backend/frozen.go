package backend

import (
	"sync"

	"zebu/mvcc"
)

// frozenView is the view that all readers get while Badger has only some pieces of a batch.
type frozenView struct {
	mu   sync.RWMutex
	view *view // from before the batch; nil at other times
}

// set replaces the view. v may be nil.
func (f *frozenView) set(v *view) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.view != nil {
		f.view.Close()
	}
	f.view = v
}

// View implements mvcc.Storage.
func (b *Backend) View() mvcc.View {
	b.frozen.mu.RLock()
	defer b.frozen.mu.RUnlock()
	if v := b.frozen.view; v != nil {
		return v.clone()
	}
	return b.newView()
}
