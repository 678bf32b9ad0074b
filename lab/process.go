package lab

import (
	"cmp"
	"errors"
	"slices"
)

// This file has the steps that suspend a process, or stop it gracefully.

// defaultDowntime is the time between the exit and the start of a restarted process.
const defaultDowntime = Second

// parseLength parses "for TIME" among the arguments of a step. It returns 0 if there is none.
func parseLength(words []string) (Micros, error) {
	at := slices.Index(words, "for")
	if at < 0 {
		return 0, nil
	}
	if at+1 < len(words) {
		if d, err := parseTime(words[at+1]); err != nil || d > 0 {
			return d, err
		}
	}
	return 0, errors.New("expected a time above 0 after for")
}

func pauseServers(w *world, a *args) string {
	length, _ := parseLength(a.words)
	w.stats.countFault(w, w.anyRuns(a.left))
	for _, id := range a.left {
		w.servers[id-1].pause(length)
	}
	return formatServers(a.left)
}

// pause suspends the process. Its clock runs on, and its kernel accepts connections and data.
func (s *Server) pause(length Micros) {
	if !s.up {
		return
	}
	w := s.w
	w.record(Event{Kind: Pause, Dur: length, Server: s.id, Epoch: s.epoch, Index: -1})
	s.resumeAt = max(s.resumeAt, w.now+length)
	w.after(length, func() {
		if s.resumeAt == w.now {
			s.resume()
			w.faultEnded()
		}
	})
}

func (s *Server) paused() bool { return s.resumeAt != 0 }

func (s *Server) resume() {
	backlog := s.backlog
	s.resumeAt, s.backlog = 0, nil
	for _, do := range backlog {
		do()
	}
}

// unpaused calls do now, or when the pause ends. A crash also ends it.
func (s *Server) unpaused(do func()) {
	if s.paused() {
		s.backlog = append(s.backlog, do)
		return
	}
	do()
}

// run calls do as soon as the process is not paused, unless it has ended by then.
func (s *Server) run(do func()) {
	s.unpaused(func() {
		if s.up {
			do()
		}
	})
}

// graceful is a node that prepares for its exit, as after SIGTERM. Other nodes exit immediately.
type graceful interface {
	// handOver transfers the leadership, if the server has it. Then it calls exit.
	handOver(exit func())
}

func restartServers(w *world, a *args) string {
	downtime, _ := parseLength(a.words)
	w.stats.countFault(w, w.anyRuns(a.left))
	for _, id := range a.left {
		s, step := w.servers[id-1], w.currentStep
		exit := func() {
			w.currentStep = step
			w.stats.countFault(w, false)
			s.exit(false, "graceful shutdown")
			w.after(cmp.Or(downtime, defaultDowntime), s.start)
		}
		s.run(func() {
			if n, ok := s.node.(graceful); ok {
				n.handOver(exit)
			} else {
				exit()
			}
		})
	}
	return formatServers(a.left)
}

// poll checks a condition at intervals. It calls do when that holds, or after a timeout.
func (s *Server) poll(interval, timeout Micros, holds func() bool, do func()) {
	if timeout <= 0 || holds() {
		do()
		return
	}
	s.At(s.Clock()+interval, func() { s.poll(interval, timeout-interval, holds, do) })
}
