package journal

import (
	"maps"
	"time"
)

// rate configures a token bucket. The zero value allows everything.
type rate struct{ burst, perSecond float64 }

// bucket is a token bucket. It counts the tokens that are used, so the zero value is full.
type bucket struct {
	used float64
	at   time.Time
}

// advance returns the bucket as it is at a later time.
func (b bucket) advance(r rate, now time.Time) bucket {
	return bucket{used: max(0, b.used-now.Sub(b.at).Seconds()*r.perSecond), at: now}
}

func (b bucket) allows(r rate) bool { return r == rate{} || b.used+1 <= r.burst }

// maxBuckets is the number of clients, and of hosts, that a limiter tells apart. Only the rate of
// the kind applies to further ones.
const maxBuckets = 1000

// buckets has a bucket for each of several names.
type buckets struct {
	byName  map[string]bucket
	sweptAt time.Time
}

// use stores a bucket, with one more event counted.
func (bs *buckets) use(name string, b bucket, r rate) {
	if name == "" || r == (rate{}) {
		return
	}
	if bs.byName == nil {
		bs.byName = map[string]bucket{}
	}
	if len(bs.byName) >= maxBuckets && b.at.Sub(bs.sweptAt) > time.Second {
		bs.sweptAt = b.at
		maps.DeleteFunc(bs.byName, func(_ string, old bucket) bool {
			return old.advance(r, b.at).used == 0
		})
	}
	if _, known := bs.byName[name]; known || len(bs.byName) < maxBuckets {
		b.used++
		bs.byName[name] = b
	}
}

// limiter applies the rates of one kind.
type limiter struct {
	all            bucket
	hosts, clients buckets
}

// allow reports whether an event may be recorded now, and counts it if so.
func (l *limiter) allow(r *rules, client, host string, now time.Time) bool {
	all := l.all.advance(r.rate, now)
	ofHost := l.hosts.byName[host].advance(r.perHost, now)
	ofClient := l.clients.byName[client].advance(r.perClient, now)
	if !all.allows(r.rate) || !ofHost.allows(r.perHost) || !ofClient.allows(r.perClient) {
		return false
	}
	all.used++
	l.all = all
	l.hosts.use(host, ofHost, r.perHost)
	l.clients.use(client, ofClient, r.perClient)
	return true
}
