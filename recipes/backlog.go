package recipes

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/go-zookeeper/zk"
)

// locksPerTake is the number of locks that a take may read on average. A longer list of locks is
// not read for each take.
const locksPerTake = 100

// backlog is what a consumer remembers of a queue, so that it need not list the items for each
// take. It may be out of date: only a lock gives the right to an item.
type backlog struct {
	compare func(a, b string) int // sorts the items, the next one first
	listed  zk.Stat               // of the directory, when the items were listed
	free    []string              // the next item last
	taken   map[string]bool       // true while this consumer has the item, or tries to take it
	deleted int32                 // deletions in the directory that free and taken reflect
	skip    int                   // takes until the locks are read again
}

// deletions returns how many children a directory has lost. Its cversion also counts creations.
func deletions(dir *zk.Stat) int32 { return int32(uint32(dir.Cversion-dir.NumChildren) / 2) }

// mayHaveGrown reports whether a directory may have got children between two stats.
func mayHaveGrown(before, now *zk.Stat) bool {
	return now.Cversion+now.NumChildren != before.Cversion+before.NumChildren || isExhausted(now)
}

// isSameNode also compares the time, because zxids repeat after the servers were wiped.
func isSameNode(a, b *zk.Stat) bool { return a.Czxid == b.Czxid && a.Ctime == b.Ctime }

func (b *backlog) find(name string) (int, bool) {
	return slices.BinarySearchFunc(b.free, name, func(x, y string) int { return b.compare(y, x) })
}

// forget removes an item.
func (b *backlog) forget(name string) {
	delete(b.taken, name)
	if i, found := b.find(name); found {
		b.free = slices.Delete(b.free, i, i+1)
	}
}

// putBack makes a taken item free.
func (b *backlog) putBack(name string) {
	if _, isTaken := b.taken[name]; isTaken {
		delete(b.taken, name)
		i, _ := b.find(name)
		b.free = slices.Insert(b.free, i, name)
	}
}

// disown notes that only the locks can show whether an item is still taken.
func (b *backlog) disown(name string) {
	if b.taken[name] {
		b.taken[name] = false
	}
}

// setLocks applies a list of the locks. It returns the number of items that have lost their lock.
// They were acknowledged or returned.
func (b *backlog) setLocks(names []string) (unlocked int) {
	locked := make(map[string]bool, len(names))
	for _, name := range names {
		locked[name] = true
		if _, isFree := b.find(name); isFree {
			b.forget(name)
			b.taken[name] = false
		}
	}
	for name, isOwn := range b.taken {
		if !isOwn && !locked[name] {
			b.putBack(name)
			unlocked++
		}
	}
	b.skip = len(names) / locksPerTake
	return unlocked
}

// claim returns the next free item, and marks it as taken. If that is not due, it returns only the
// time. ready is that of [queue].
func (b *backlog) claim(ready func(string) time.Time) (name string, at time.Time) {
	if len(b.free) == 0 {
		return "", time.Time{}
	}
	name = b.free[len(b.free)-1]
	if ready != nil && time.Until(ready(name)) > 0 {
		return "", ready(name)
	}
	b.free, b.taken[name] = b.free[:len(b.free)-1], true
	return name, time.Time{}
}

// withBacklog calls f under the lock.
func (q *queue) withBacklog(f func(*backlog)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	f(&q.backlog)
}

// claimFromListing lists the items, and claims the first that is free and due. If there is none, it
// returns "", and with watch also the events to wait for.
func (q *queue) claimFromListing(ctx context.Context, watch bool) (string, queueEvents, error) {
	var events queueEvents
	var entries, locks listing
	var err error
	entries, events.entries, err = q.list(ctx, q.entries, watch)
	if err == nil && len(entries.names) > 0 {
		locks, events.locks, err = q.list(ctx, q.locks, watch)
	}
	if err != nil {
		return "", events, err
	}
	b := &backlog{
		compare: q.compare,
		listed:  *entries.stat,
		free:    entries.names,
		taken:   map[string]bool{},
		deleted: deletions(entries.stat),
	}
	b.free = slices.DeleteFunc(b.free, func(s string) bool { return !strings.HasPrefix(s, q.prefix) })
	slices.SortFunc(b.free, func(x, y string) int { return q.compare(y, x) })
	b.setLocks(locks.names)
	var name string
	name, events.at = b.claim(q.ready)
	q.withBacklog(func(old *backlog) { // another goroutine may have a later listing
		if !isSameNode(&old.listed, &b.listed) || old.listed.Pzxid <= b.listed.Pzxid {
			*old = *b
		}
	})
	return name, events, nil
}

// list returns the children of a directory, which it creates if necessary.
func (q *queue) list(ctx context.Context, dir string, watch bool) (listing, <-chan struct{}, error) {
	for {
		w, err := watched[listing]{watch: &noWatch}, error(nil)
		if watch {
			w, err = q.c.watchListing(ctx, dir)
		} else {
			w.value, err = retry(ctx, q.c, readListing(dir))
		}
		if err == nil {
			return w.value, w.triggered, nil
		}
		if errors.Is(err, zk.ErrNoNode) {
			err = q.c.ensure(ctx, dir)
		}
		if err != nil {
			return listing{}, nil, err
		}
	}
}

// noWatch never fires.
var noWatch watch

// reviseBacklog applies what other clients have done, with reads whose size does not depend on the
// queue's length. It returns false if the items must be listed instead.
func (q *queue) reviseBacklog(ctx context.Context) bool {
	var isEmpty, readsLocks bool
	q.withBacklog(func(b *backlog) {
		b.skip--
		isEmpty, readsLocks = len(b.free) == 0, b.skip < 0
	})
	if isEmpty {
		return false
	}
	readDir := readAhead(func() (*zk.Stat, error) { return q.c.exists(ctx, q.entries) })
	var locks []string
	var locksErr error
	if readsLocks {
		locks, locksErr = q.c.children(ctx, q.locks)
	}
	dir, err := readDir()
	if err != nil || locksErr != nil || dir == nil {
		return false // the listing reports the error
	}
	var isValid bool
	var doubtful []string
	q.withBacklog(func(b *backlog) {
		unlocked := 0
		if readsLocks {
			unlocked = b.setLocks(locks)
		}
		// Consumers take items in order, so those that others have deleted are among the first.
		gone := max(0, int(deletions(dir)-b.deleted))
		isValid = isSameNode(&b.listed, dir) && (q.fifo || !mayHaveGrown(&b.listed, dir)) &&
			gone <= len(b.free)/4
		if isValid {
			b.deleted += int32(gone)
			doubtful = slices.Clone(b.free[max(0, len(b.free)-gone-unlocked):])
		}
	})
	return isValid && q.forgetDeleted(ctx, doubtful) == nil
}

// forgetDeleted removes those of the given items from the backlog that no longer exist.
func (q *queue) forgetDeleted(ctx context.Context, names []string) error {
	if len(names) == 0 {
		return nil
	}
	stats, err := readAll(ctx, q.c, names, func(conn *zk.Conn, name string) (*zk.Stat, error) {
		return readStat(path.Join(q.entries, name))(conn)
	})
	q.withBacklog(func(b *backlog) {
		for i, o := range slices.Backward(stats) {
			if o.value == nil && o.err == nil {
				b.forget(names[i])
			}
		}
	})
	return err
}
