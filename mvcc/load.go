package mvcc

import (
	"fmt"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// load fills the Store from a view. s.meta must already be that of the view.
func (s *Store) load(view View) error {
	steps := []struct {
		prefix byte
		visit  func(key, value []byte) error
	}{
		{prefixLease, s.loadLease},
		{prefixAlarm, s.loadAlarm},
		{prefixAuth, s.loadAuth},
		{prefixChange, (&changeLoader{s: s, gaps: newGapChecker(s.meta.Scheduled)}).load},
	}
	for _, step := range steps {
		if err := view.Scan([]byte{step.prefix}, []byte{step.prefix + 1}, step.visit); err != nil {
			return err
		}
	}
	return s.checkLast(view)
}

// checkLast checks that the last revision exists. No later revision could show that it is missing.
func (s *Store) checkLast(view View) error {
	rev := s.meta.Revision
	if rev <= max(s.meta.Scheduled, 1) {
		return nil
	}
	found := false
	err := view.Scan(mainBound(rev), mainBound(rev+1), func(_, _ []byte) error {
		found = true
		return nil
	})
	if err == nil && !found {
		err = fmt.Errorf("%w: revision %d is missing", ErrDamaged, rev)
	}
	return err
}

func (s *Store) loadLease(key, value []byte) error {
	l, err := parseLease(key, value)
	if err != nil {
		return err
	}
	s.leases[l.ID] = lease{ttl: l.TTL, remaining: l.Remaining}
	s.size += leaseRecordLen
	s.digest.add(key, value)
	return nil
}

func (s *Store) loadAlarm(key, _ []byte) error {
	a, err := parseAlarm(key)
	if err != nil {
		return err
	}
	s.alarms[a] = struct{}{}
	s.size += alarmRecordLen
	s.digest.add(key, nil)
	return nil
}

func (s *Store) loadAuth(key, value []byte) error {
	s.auth.records.Set(string(key[1:]), append([]byte(nil), value...))
	s.size += int64(len(key) + len(value))
	s.digest.add(key, value)
	return nil
}

// changeLoader adds changes to the index, in the order in which they were made.
type changeLoader struct {
	s    *Store
	gaps gapChecker
	kv   mvccpb.KeyValue
}

// gapChecker checks a sequence of changes for gaps. A storage may mistake a damaged page for the
// end of its data. Changes at or before a compaction may be missing.
type gapChecker struct {
	floor int64
	last  Revision
}

func newGapChecker(rev int64) gapChecker {
	rev = max(rev, 1)
	return gapChecker{rev, Revision{Main: rev, Sub: -1}}
}

func (c *gapChecker) add(r Revision) error {
	if r.Main <= c.floor {
		return nil
	}
	if r != (Revision{c.last.Main, c.last.Sub + 1}) && r != (Revision{c.last.Main + 1, 0}) {
		return fmt.Errorf("%w: change %d.%d is followed by %d.%d", ErrDamaged, c.last.Main,
			c.last.Sub, r.Main, r.Sub)
	}
	c.last = r
	return nil
}

// end checks that the changes reach revision rev.
func (c *gapChecker) end(rev int64) error {
	if rev > c.last.Main {
		return fmt.Errorf("%w: revision %d is missing", ErrDamaged, c.last.Main+1)
	}
	return nil
}

func (l *changeLoader) load(key, value []byte) error {
	r, tombstone, ok := parseChangeKey(key)
	if !ok {
		return fmt.Errorf("%w: key %x of a change", ErrDamaged, key)
	}
	if r.Main > l.s.meta.Revision {
		return fmt.Errorf("%w: change %d.%d is above the revision", ErrDamaged, r.Main, r.Sub)
	}
	if err := l.gaps.add(r); err != nil {
		return err
	}
	l.kv = mvccpb.KeyValue{Key: l.kv.Key[:0], Value: l.kv.Value[:0]} // Unmarshal reuses both
	if err := l.kv.Unmarshal(value); err != nil {
		return fmt.Errorf("%w: change %d.%d: %w", ErrDamaged, r.Main, r.Sub, err)
	}
	size := len(key) + len(value)
	l.s.size += int64(size)
	v := version{main: r.Main, sub: uint32(r.Sub), size: uint32(size)}
	var err error
	l.s.index.keys.update(l.kv.Key, r.Main, func(e *entry) {
		l.s.digest.addChange(e, r.Main, key, value, tombstone)
		err = l.add(e, v, tombstone)
	})
	return err
}

// add adds the change in l.kv to the entry of its key.
func (l *changeLoader) add(e *entry, v version, tombstone bool) error {
	compacted := v.main <= l.s.meta.Scheduled
	if tombstone {
		if !e.live && !compacted {
			return fmt.Errorf("%w: change %d.%d deletes what does not exist",
				ErrDamaged, v.main, v.sub)
		}
		l.s.index.end(l.kv.Key, e, v)
		l.s.attach(l.kv.Key, e, 0)
		return nil
	}
	l.s.index.put(e, v)
	if compacted {
		// Earlier changes may have been deleted.
		e.created, e.number = l.kv.CreateRevision, l.kv.Version
	}
	if e.created != l.kv.CreateRevision || e.number != l.kv.Version {
		return fmt.Errorf("%w: change %d.%d has version %d of its key instead of %d", ErrDamaged,
			v.main, v.sub, l.kv.Version, e.number)
	}
	l.s.attach(l.kv.Key, e, LeaseID(l.kv.Lease))
	return nil
}
