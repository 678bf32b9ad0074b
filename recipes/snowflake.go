package recipes

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strconv"
	"time"

	"github.com/go-zookeeper/zk"
)

// The sizes of the fields in the 63 bits of an id of [Snowflake].
const (
	workerBits   = 10
	sequenceBits = 12
	maxWorkers   = 1 << workerBits
)

// reservationTime is how much time a Snowflake reserves at once.
const reservationTime = 3 * time.Second

// ErrClock is returned by [Snowflake.Next] if the clock has gone backwards, or is behind the
// reserved time of all free workers.
var ErrClock = errors.New("recipes: the clock is behind the last id")

// SnowflakeOptions configure a [Snowflake].
type SnowflakeOptions struct {
	// Epoch is the time from which ids count milliseconds, for 69 years; zero means 2020-01-01 UTC.
	// All clients must use the same.
	Epoch time.Time
	// Clock returns the current time; nil means time.Now.
	Clock func() time.Time
}

// Snowflake creates ids without a round trip. An id has 41 bits for the milliseconds since an
// epoch, 10 for a worker number, and 12 for a counter.
//
// An ephemeral node in workers/ leases the worker number. A worker creates ids only for time that
// it has reserved in until/. The next worker with the same number starts after the reserved time.
//
// No id is created twice, even by a worker that was suspended and has lost its session without
// noticing: its remaining ids belong to time that no other worker with this number uses. The ids of
// one Snowflake increase. When the session expires, the Snowflake leases a number again by itself.
// If the clock goes backwards, Next returns [ErrClock] until the clock has caught up.
type Snowflake struct {
	c     *Client
	dir   string
	epoch time.Time
	clock func() time.Time

	lock     chan struct{} // has one element while a goroutine uses the fields below
	lease    *Lease
	worker   int64
	version  int32 // version of the node in until/
	reserved int64 // the first millisecond that is not reserved
	last     int64 // millisecond of the last id
	count    int64 // number of ids in that millisecond
}

// NewSnowflake returns a Snowflake that stores its workers below dir.
func NewSnowflake(c *Client, dir string, o SnowflakeOptions) *Snowflake {
	s := &Snowflake{
		c:     c,
		dir:   path.Clean(dir),
		epoch: o.Epoch,
		clock: o.Clock,
		lock:  make(chan struct{}, 1),
		last:  -1,
	}
	if s.epoch.IsZero() {
		s.epoch = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	}
	if s.clock == nil {
		s.clock = time.Now
	}
	return s
}

// Next returns an id. It waits for a server if there is no worker number or the reserved time is
// over. After 4096 ids in one millisecond, it waits for the next one.
func (s *Snowflake) Next(ctx context.Context) (int64, error) {
	select {
	case s.lock <- struct{}{}:
	case <-ctx.Done():
		return 0, s.c.contextError(ctx)
	}
	defer func() { <-s.lock }()
	for {
		now, err := s.now()
		if err != nil {
			return 0, err
		}
		if s.lease == nil || s.lease.Context().Err() != nil {
			err = s.leaseWorker(ctx)
		} else if now >= s.reserved {
			err = s.reserve(ctx, now)
		} else if now == s.last && s.count == 1<<sequenceBits {
			err = s.tick(ctx)
		} else {
			if now > s.last {
				s.last, s.count = now, 0
			}
			s.count++
			return now<<(workerBits+sequenceBits) | s.worker<<sequenceBits | (s.count - 1), nil
		}
		if err != nil {
			return 0, fmt.Errorf("ids %s: %w", s.dir, err)
		}
	}
}

// Worker returns the number of the worker that created an id.
func Worker(id int64) int { return int(id >> sequenceBits & (maxWorkers - 1)) }

// now returns the milliseconds since the epoch. It returns ErrClock if the clock has gone backwards
// or is outside the range of the ids.
func (s *Snowflake) now() (int64, error) {
	now := s.clock().Sub(s.epoch).Milliseconds()
	if now < s.last || now < 0 || now >= 1<<(63-workerBits-sequenceBits) {
		return 0, fmt.Errorf("ids %s: the clock is at %d ms, the last id at %d ms: %w",
			s.dir, now, s.last, ErrClock)
	}
	return now, nil
}

// tick waits for about a millisecond.
func (s *Snowflake) tick(ctx context.Context) error {
	timer := time.NewTimer(time.Millisecond)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return s.c.contextError(ctx)
	}
}

// leaseWorker leases the number of a worker whose reserved time is over.
func (s *Snowflake) leaseWorker(ctx context.Context) error {
	for _, dir := range []string{"workers", "until"} {
		if err := s.c.ensure(ctx, path.Join(s.dir, dir)); err != nil {
			return err
		}
	}
	busy, err := s.c.children(ctx, path.Join(s.dir, "workers"))
	if err != nil {
		return err
	}
	taken := map[string]bool{}
	for _, name := range busy {
		taken[name] = true
	}
	behind := false
	for n := range int64(maxWorkers) {
		name := strconv.FormatInt(n, 10)
		if taken[name] {
			continue
		}
		ok, late, err := s.tryLease(ctx, name)
		if err != nil {
			return err
		}
		if ok {
			s.worker = n
			return nil
		}
		behind = behind || late
	}
	if behind {
		return ErrClock
	}
	return fmt.Errorf("all %d workers are in use: %w", maxWorkers, ErrNotAcquired)
}

// tryLease leases one number if it is free. late means that the reserved time of the number is not
// over.
func (s *Snowflake) tryLease(ctx context.Context, name string) (ok, late bool, err error) {
	c := contender{dir: path.Join(s.dir, "workers"), name: name}
	until := path.Join(s.dir, "until", name)
	n, err := s.c.get(ctx, until)
	if errors.Is(err, zk.ErrNoNode) {
		if err = s.c.ensure(ctx, until); err == nil {
			n, err = s.c.get(ctx, until)
		}
	}
	if err != nil {
		return false, false, err
	}
	used, _ := strconv.ParseInt(string(n.data), 10, 64) // 0 if the number has never been used
	now, err := s.now()
	if err != nil {
		return false, false, err
	}
	if now < used {
		return false, true, nil
	}
	mine := []byte(uuid())
	_, err = s.c.createWithCleanup(ctx, c.path(), mine, zk.FlagEphemeral, func(_ string, err error) {
		if err == nil {
			s.c.removeAsync(c.path())
		}
	})
	if transient(err) {
		if err := s.c.sync(ctx, c.path()); err != nil {
			return false, false, err
		}
	}
	if err != nil && !transient(err) && !errors.Is(err, zk.ErrNodeExists) {
		return false, false, err
	}
	there, err := s.c.get(ctx, c.path())
	takenByOther := err == nil && string(there.data) != string(mine)
	if errors.Is(err, zk.ErrNoNode) || takenByOther {
		return false, false, nil
	}
	if err != nil {
		return false, false, err
	}
	c.owner, c.czxid = s.c.sessionByID(there.stat.EphemeralOwner), there.stat.Czxid
	if c.owner == nil {
		return false, false, nil
	}
	s.lease = s.c.newLease(ctx, c, nil)
	s.version, s.reserved = n.stat.Version, 0
	if err := s.reserve(ctx, now); err != nil {
		return false, false, err
	}
	return s.reserved > 0, false, nil
}

// reserve extends the reserved time. If the node has changed since, another worker may have the
// number, so reserve releases it.
func (s *Snowflake) reserve(ctx context.Context, now int64) error {
	until := now + reservationTime.Milliseconds()
	untilPath := path.Join(s.dir, "until", path.Base(s.lease.Path()))
	stat, err := s.c.compareAndSet(ctx, untilPath, strconv.AppendInt(nil, until, 10), s.version)
	switch {
	case err == nil:
		s.version, s.reserved = stat.Version, until
		return nil
	// This worker may have changed it itself, but another lease is always safe.
	case errors.Is(err, zk.ErrBadVersion) || transient(err):
		_ = s.lease.Release(ctx) // nodes that remain are deleted in the background
		s.lease, s.reserved = nil, 0
		return nil
	}
	return err
}

// Close releases the worker number.
func (s *Snowflake) Close(ctx context.Context) error {
	select {
	case s.lock <- struct{}{}:
	case <-ctx.Done():
		return s.c.contextError(ctx)
	}
	defer func() { <-s.lock }()
	if s.lease == nil {
		return nil
	}
	err := s.lease.Release(ctx)
	s.lease = nil
	if errors.Is(err, ErrLost) {
		return nil
	}
	return err
}
