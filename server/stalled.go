package server

import (
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	"zebu/proto"
)

// This file has what health checks need. Nothing in it waits for a loop that hangs.

const (
	// resumeTime is how long a health check waits for a loop that seems stalled. If the whole
	// process was suspended, the check may only have been faster than the loop.
	resumeTime proto.Millis = 200
	// healthPoll is the interval at which a health check looks again.
	healthPoll = time.Millisecond
)

// errStalled makes etcd clients continue at another server.
var errStalled = grpcstatus.Error(codes.Unavailable, "etcdserver: server makes no progress")

// Stalled reports whether the server has made no progress for two ticks, or for two seconds if that
// is longer. It then serves no clients.
func (s *Server) Stalled() bool {
	p := s.progress
	for now := s.now(); p.stalled(now) && !s.ending.Load(); now = s.now() {
		noticed := p.noticed.Load()
		if noticed <= p.last.Load() {
			p.noticed.CompareAndSwap(noticed, int64(now))
		} else if now-proto.Millis(noticed) >= resumeTime {
			return true
		}
		time.Sleep(healthPoll)
	}
	return false
}

// Hangs reports whether the server is stalled, or a write does not finish. Unlike Stalled, it also
// works while the server stops.
func (s *Server) Hangs() bool { return len(s.hangProblems(s.Stalled())) > 0 }

// Responsive reports whether the server is not stalled, its state can be read, and no disk holds up
// all writes of its etcd clients.
func (s *Server) Responsive() bool {
	if s.etcdWritesHang() || !s.lockForReport() {
		return false
	}
	s.state.RUnlock()
	return !s.Stalled()
}

// etcdWritesHang reports whether the writes of etcd clients wait for something that the loop does
// not wait for.
func (s *Server) etcdWritesHang() bool {
	if s.etcd == nil {
		return false
	}
	limit := s.progress.limit
	keysHang := s.etcd.committer.writing.elapsed(s.now()) > limit && !s.etcd.queue.isShort()
	return keysHang || millis(s.audit.Blocked()) > limit
}

// lockForReport takes the state lock for reading. It gives up and returns false if the server is
// stalled, or if the lock is not free for as long as a stall takes.
func (s *Server) lockForReport() bool {
	deadline := s.now() + s.progress.limit + resumeTime
	for !s.state.TryRLock() {
		if s.Stalled() || s.now() > deadline {
			return false
		}
		time.Sleep(healthPoll)
	}
	return true
}

// stallReason describes a stall for the operator.
func (s *Server) stallReason() string {
	now := s.now()
	cause := "a disk may hang"
	switch {
	case s.loop.log.appending.elapsed(now) > s.progress.limit:
		cause = "a write to its transaction log does not finish; check the disk of dataLogDir"
	case s.loop.log.calling.elapsed(now) > s.progress.limit:
		cause = "a write of an epoch or a configuration does not finish; check its disks"
	case s.loop.audits.full():
		cause = "its audit log cannot be written"
	case s.etcd.isBacklogFull():
		cause = "its etcd keys cannot be written; check the disk of dataDir"
	}
	return fmt.Sprintf("it has made no progress for %d s: %s", s.progress.gap(now)/1000, cause)
}

// hangProblems returns the problem of a server that is stalled, or that continues although its disk
// hangs.
func (s *Server) hangProblems(stalled bool) []string {
	if stalled {
		return []string{s.stallReason()}
	}
	var problems []string
	add := func(took proto.Millis, file, advice string) {
		if took > s.progress.limit {
			problems = append(problems,
				fmt.Sprintf("a write to %s has not finished for %d s; check %s",
					file, took/1000, advice))
		}
	}
	now := s.now()
	add(s.loop.log.appending.elapsed(now), "its transaction log", "the disk of dataLogDir")
	add(s.loop.log.calling.elapsed(now), "an epoch or configuration file", "its disks")
	add(millis(s.audit.Blocked()), "its audit log", "the file or pipe")
	if s.etcd != nil {
		add(s.etcd.committer.writing.elapsed(now), "its etcd keys", "the disk of dataDir")
	}
	return problems
}
