package keyspace

import (
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"zebu/mvcc"
	"zebu/server/internal/env"
)

// Small writes can have large previous values. So the server reads them for watches only as fast as
// the streams pass them on to the gateway, which has its own limit.

// bytesWithPrevious returns the size of the response at i if it has previous values, unless it
// shares its events with the response before it.
func bytesWithPrevious(out []mvcc.WatchResponse, i int) int64 {
	events := out[i].Events
	isShared := i > 0 && len(events) > 0 && len(out[i-1].Events) > 0 &&
		&events[0] == &out[i-1].Events[0]
	hasPrevious := func(e *mvccpb.Event) bool { return e.PrevKv != nil }
	if isShared || !slices.ContainsFunc(events, hasPrevious) {
		return 0
	}
	return int64(out[i].Bytes)
}

func (s *Service) roomForPrevious() int64 {
	return s.env.Memory.ForResponses()/2 - s.unsentPrevious.Load()
}

func (s *Service) releasePrevious(bytes int64) {
	if bytes > 0 {
		s.unsentPrevious.Add(-bytes)
		env.Signal(s.sentPrevious)
	}
}

// awaitRoomForPrevious waits until more previous values may be read. After RequestTimeout it stops
// counting the unsent ones, so that clients that read nothing do not hold up other watches forever.
func (s *Service) awaitRoomForPrevious() {
	if s.roomForPrevious() > 0 {
		return
	}
	timeout := time.NewTimer(RequestTimeout)
	defer timeout.Stop()
	for s.roomForPrevious() <= 0 {
		select {
		case <-s.sentPrevious:
		case <-s.env.Stopped():
			return
		case <-timeout.C:
			s.mu.Lock()
			defer s.mu.Unlock()
			for _, w := range s.streams {
				w.forgetPrevious()
			}
			return
		}
	}
}

func (w *WatchStream) forgetPrevious() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.service.releasePrevious(w.waitingPrevious + w.givenPrevious)
	w.waitingPrevious, w.givenPrevious = 0, 0
}
