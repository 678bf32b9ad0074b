package mvcc

import "fmt"

// load fills the Store from a view. s.meta must already be that of the view.
func (s *Store) load(view View, o Options) error {
	steps := []struct {
		prefix byte
		visit  func(key, value []byte) error
	}{
		{prefixLease, s.loadLease},
		{prefixAlarm, s.loadAlarm},
		{prefixAuth, s.loadAuth},
	}
	for _, step := range steps {
		if err := view.Scan([]byte{step.prefix}, []byte{step.prefix + 1}, step.visit); err != nil {
			return err
		}
	}
	if o.Background == nil {
		o.Background = func(task func()) (wait func()) {
			task()
			return func() {}
		}
	}
	if err := s.loadChanges(view, o.Background); err != nil {
		return err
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
