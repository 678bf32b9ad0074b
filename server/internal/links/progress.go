package links

import (
	"maps"
	"sync/atomic"
	"time"

	"zebu/proto"
	"zebu/transport"
)

// The member's time limits measure progress. This file reports the progress that is no packet and
// no completed write: parts of large packets, and work on the disk.

const (
	// maxPollInterval is the longest time between two checks for progress.
	maxPollInterval = 250 * time.Millisecond
	// minBacklogLimit is the size up to which a backlog is sent, however small a snapshot would be.
	minBacklogLimit = 128 << 20
)

// progressState has what was known at the last check for progress.
type progressState struct {
	links   map[*transport.Link]*linkProgress
	disk    int64 // see [storage.Store.Progress]
	polling bool  // the next check is scheduled
}

type linkProgress struct {
	received int64 // bytes, plus indexed
	packets  bool  // packets have arrived since the last check
	streams  int   // the streams that have not been sent completely
	// indexed counts the etcd records of a snapshot from this link that have been indexed.
	indexed atomic.Int64
}

// progressOf returns the state of an open link, and ensures that it is checked.
func (s *Set) progressOf(link *transport.Link) *linkProgress {
	p := s.progress.links[link]
	if p == nil {
		p = new(linkProgress)
		s.progress.links[link] = p
		s.schedulePoll()
	}
	return p
}

func (s *Set) schedulePoll() {
	if s.progress.polling {
		return
	}
	s.progress.polling = true
	timer := time.NewTimer(min(maxPollInterval, s.ticks(1)/2))
	s.closing.Go(func() {
		defer timer.Stop()
		select {
		case <-timer.C:
			s.results <- Result{Handle: s.poll}
		case <-s.stopped:
		}
	})
}

// poll checks for progress. It runs at intervals while there are links.
func (s *Set) poll() {
	maps.DeleteFunc(s.progress.links, func(link *transport.Link, _ *linkProgress) bool {
		_, open := s.peers[link]
		return !open
	})
	for link, p := range s.progress.links {
		received := link.BytesReceived() + p.indexed.Load()
		if received != p.received && !p.packets {
			s.member.Receiving(s.peers[link])
		}
		p.received, p.packets = received, false
	}
	if disk := s.history.Store.Progress(); disk != s.progress.disk {
		s.progress.disk = disk
		s.member.DiskWriteAdvanced()
	}
	if _, catchingUp := s.member.NeededLog(); catchingUp {
		s.member.LimitBacklogs(max(minBacklogLimit, 2*s.snapshotBytes()))
	}
	s.keepLog()
	s.progress.polling = false
	if len(s.progress.links) > 0 {
		s.schedulePoll()
	}
}

// keepLog keeps the logs that learners need from being purged.
func (s *Set) keepLog() { s.history.Store.RetainLogsAfter(s.member.NeededLog()) }

// recordProgress is called for each event of an open link, before the member gets its packets.
func (s *Set) recordProgress(id proto.ServerID, ev *transport.LinkEvent) {
	p := s.progressOf(ev.Link)
	if ev.Sent {
		p.streams--
		if p.streams == 0 {
			s.member.BatchSent(id)
		}
		return
	}
	p.packets = true
	// A learner that has acknowledged NEWLEADER is silent until a quorum has done so, which may
	// take long. The member limits that time, and UPTODATE sets the next timeout.
	if s.role == proto.Leading && !s.member.Serving() {
		for i := range ev.Packets {
			if q := &ev.Packets[i]; q.Type == proto.PacketAck && q.Zxid.Counter() == 0 {
				ev.Link.SetTimeout(0)
			}
		}
	}
}
