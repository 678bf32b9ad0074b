package search

import (
	"errors"
	"fmt"

	"zebu/quorum/recovery"
)

// Disaster is a search through the faults that ZAB does not survive. It tries every sequence of
// events up to a length, lets the ensemble settle after each event, and follows the advice there.
type Disaster struct {
	Events  int
	Prepare func(*Script) // [Script.Copy] makes the copies to which disks can return
}

// scene is a settled state, with the events that have led to it.
type scene struct {
	state
	story string
	// restored says that a disk has returned to its copy. A history can then diverge unnoticed.
	restored bool
}

// event is one thing that happens to a stopped or running server, or that its operator does.
type event struct {
	name  string
	apply func(*scene) error
}

// Run returns the number of the states. If a check fails, the error has the shortest story.
func (c Disaster) Run() (states int, err error) {
	w, first, err := Search{Order: VotesOnly, Prepare: c.Prepare}.prepare()
	if err != nil {
		return 0, err
	}
	first.record.isVoid, first.record.committed = true, 0
	seen, level := map[string]bool{}, []scene{{state: first}}
	for depth := 0; len(level) > 0; depth++ {
		var next []scene
		for _, s := range level {
			err := w.settle(&s.state)
			key := fmt.Sprint(w.describe(&s.state), s.restored)
			if err == nil && seen[key] {
				continue
			}
			seen[key] = true
			if err == nil {
				err = w.checkAdvice(s.state, !s.restored)
			}
			if err == nil && depth < c.Events {
				next, err = w.appendScenes(next, &s)
			}
			if err != nil {
				return len(seen), fmt.Errorf("%w\nAfter: %s\n%s", err, s.story, w.describe(&s.state))
			}
		}
		level = next
	}
	return len(seen), nil
}

func (w *world) appendScenes(scenes []scene, s *scene) ([]scene, error) {
	var events []event
	for n := range node(members) {
		events = append(events, w.eventsOn(s, n)...)
	}
	for _, st := range recovery.Next(w.reports(&s.state)) {
		events = append(events, event{stepText(st), func(s *scene) error {
			return w.runCommand(&s.state, st)
		}})
	}
	for _, e := range events {
		next := *s
		next.story += e.name + "; "
		if err := e.apply(&next); err != nil {
			return nil, fmt.Errorf("%s: %w", e.name, err)
		}
		scenes = append(scenes, next)
	}
	return scenes, nil
}

func (w *world) eventsOn(s *scene, n node) (events []event) {
	server := w.server(&s.state, n)
	add := func(name string, apply func(*scene) error) {
		events = append(events, event{fmt.Sprint(name, " ", n), apply})
	}
	restartAfter := func(fault inputKind) func(*scene) error {
		return func(s *scene) error {
			return errors.Join(w.stop(&s.state, n, fault), w.start(&s.state, n))
		}
	}
	if server.up {
		add("stop", func(s *scene) error { return w.turnOff(&s.state, n.set()) })
	} else {
		add("start", func(s *scene) error { return w.start(&s.state, n) })
	}
	if leads(server) && server.onDisk != 0 && s.record.writes < maxWrites {
		add("write on", func(s *scene) error { return w.write(&s.state, n) })
	}
	if server.disk.last() == 0 || server.disk.committed.voters == n.set() {
		return events // a single member does not start without its data
	}
	add("wipe and start", restartAfter(wipe))
	add("damage and start", restartAfter(damage))
	if w.copies != nil {
		add("restore and start", func(s *scene) error {
			err := w.turnOff(&s.state, n.set())
			w.setDisk(&s.state, n, w.copies[n])
			s.restored = true
			return errors.Join(err, w.start(&s.state, n))
		})
	}
	return events
}
