package kerberos

import (
	"crypto/sha256"
	"time"
)

// requestID identifies a client's request. It is a hash of the encrypted authenticator, which is
// different in each request, also if a client makes two in the same microsecond.
type requestID [16]byte

func newRequestID(authenticator []byte) requestID {
	sum := sha256.Sum256(authenticator)
	return requestID(sum[:16])
}

// MaxRequests is the number of requests that are remembered at least, if they are not too old. It
// is enough for 400 new connections per second.
const MaxRequests = 1 << 18

// replayCache remembers the requests of the last window, so that a recorded one cannot be used
// again. It has two generations. When the newer one is a window old or full, it replaces the older
// one.
type replayCache struct {
	newer, previous map[requestID]struct{}
	startTime       time.Time // when the newer generation began
	limit           int       // how many requests a generation can hold
	// window is the time in which a request stays valid. Its time may be in the future.
	window time.Duration
}

func newReplayCache(limit int, maxSkew time.Duration) *replayCache {
	return &replayCache{newer: make(map[requestID]struct{}), limit: limit, window: 2 * maxSkew}
}

// add adds a request. It returns false if the cache has it already.
func (c *replayCache) add(id requestID, now time.Time) bool {
	if age := now.Sub(c.startTime); age >= c.window || len(c.newer) >= c.limit {
		c.previous = c.newer
		if age >= 2*c.window {
			c.previous = nil
		}
		c.newer, c.startTime = make(map[requestID]struct{}), now
	}
	_, inNewer := c.newer[id]
	_, inPrevious := c.previous[id]
	if inNewer || inPrevious {
		return false
	}
	c.newer[id] = struct{}{}
	return true
}
