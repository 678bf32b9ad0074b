package discovery

import "sync"

// maxCachedBodies is the capacity of a bodyCache. Further answers are encoded for each request.
const maxCachedBodies = 16

// bodyCache keeps encoded answers about one state, so that many clients with the same query cost
// one encoding.
type bodyCache struct {
	mu  sync.Mutex
	all map[string][]byte
}

// get returns the cached answer for key. It calls encode if there is none.
func (b *bodyCache) get(key string, encode func() []byte) []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	if body, known := b.all[key]; known {
		return body
	}
	body := encode()
	if b.all == nil {
		b.all = map[string][]byte{}
	}
	if len(b.all) < maxCachedBodies {
		b.all[key] = body
	}
	return body
}
