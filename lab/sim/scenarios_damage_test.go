package sim

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The scenarios in this file damage the only server that is left with an acknowledged write.

func init() {
	scenarios = append(scenarios, []scenario{
		{"the last log is unreadable", lastCopyIsDamaged(unreadableLog), nil},
		{"the last log is junk", lastCopyIsDamaged(destroyedLog(junkEnd)), nil},
		{"the last log has a block of zeros", lastCopyIsDamaged(destroyedLog(zeroedBlock)), nil},
		{"the last log is empty", lastCopyIsDamaged(destroyedLog(emptyFile)), []string{"MarkNotRaised"}},
		{"the last log is missing", lastCopyIsDamaged(destroyedLog(missingFile)), []string{"MarkNotRaised"}},
		{"the last log of an epoch is missing", logBetweenEpochsIsMissing, []string{"LogsNotLinked"}},
	}...)
}

func lastLog(h *Host) string {
	logs := h.files("log.")
	return logs[len(logs)-1]
}

func unreadableLog(h *Host) { h.makeUnreadable(lastLog(h)) }

func destroyedLog(kind destruction) func(*Host) {
	return func(h *Host) { h.destroy(kind, lastLog(h), 0) }
}

// lastCopyIsDamaged lets two of three servers acknowledge a write. One of them fails, and the other
// one is damaged. There must be no leader until the first is back, and no need for an operator.
func lastCopyIsDamaged(damage func(*Host)) func(testing.TB) {
	return func(t testing.TB) {
		s := newScript(t, 1, longSessions)
		c, leader := s.clients[0], s.currentLeader()
		behind, damaged := s.others(leader)[0], s.others(leader)[1]
		s.move(c, leader)
		s.write(c, 0)
		behind.Crash(true)
		s.write(c, 0)
		leader.Crash(true)
		damaged.Crash(false)
		damage(damaged)
		behind.start()
		for range 2 {
			damaged.start()
			s.RunUntil(s.now + 20*Second)
			if s.Err() != nil || behind.m.Serving() || votes(damaged) || damaged.diskReplaced {
				t.Fatalf("want no service, and the damaged server to keep its disk and not vote: "+
					"%v: %s", s.Err(), s.describe())
			}
			damaged.Crash(true)
		}
		damaged.start()
		leader.start()
		s.await("service", s.allServing)
		s.finish()
	}
}

// Each restart of all servers begins an epoch and a log. So no zxid shows that a log is missing.
func logBetweenEpochsIsMissing(t testing.TB) {
	s := newScript(t, 1, func(o *Options) { o.LogSize, o.SessionTimeout = 1<<20, 30_000 })
	for range 3 {
		s.write(s.clients[0], 0)
		s.RunUntil(s.now + Second)
		for _, h := range s.hosts {
			h.Crash(false)
		}
		for _, h := range s.hosts {
			h.start()
		}
		s.await("service", s.allServing)
	}
	h := s.currentLeader()
	h.Crash(false)
	for _, name := range h.files("snapshot.")[1:] { // a real server writes fewer
		require.NoError(t, h.disk.Remove(name))
	}
	h.destroy(missingFile, h.files("log.")[1], 0)
	h.start()
	if !h.up || votes(h) || h.diskReplaced {
		t.Fatalf("want it to run, keep its disk and not vote: %v: %s", s.Err(), s.describe())
	}
	s.await("service", s.allServing)
	s.finish()
}
