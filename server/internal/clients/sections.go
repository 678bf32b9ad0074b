package clients

import (
	"slices"

	"zebu/replica"
)

// section is a part of the output of a connection: frames, followed by shared watch events. An
// outbox has sections only while much is unsent. The caller of each method holds o.mu.
type section struct {
	frames []byte
	shared []sharedReply // the frames that lack a part
	events []*replica.EventRun
}

// lastSection returns the section whose events follow all other output.
func (o *outbox) lastSection() *section {
	if len(o.out) > 0 || len(o.sections) == 0 {
		frames := o.out
		if len(frames) < busyReadBuffer/2 { // each small reply would keep a large buffer
			frames = slices.Clone(frames)
			putBuffer(o.out)
		}
		o.sections = append(o.sections, section{frames: frames, shared: o.shared})
		o.out, o.shared = nil, nil
	}
	return &o.sections[len(o.sections)-1]
}

// prepend puts back what the socket has not accepted.
func (o *outbox) prepend(left []byte) {
	o.sections = slices.Insert(o.sections, 0, section{frames: left})
}

// takeNext removes the output for one write, of which there must be some.
func (o *outbox) takeNext() (frames []byte, shared []sharedReply) {
	if len(o.sections) == 0 {
		frames, shared, o.out, o.shared = o.out, o.shared, nil, nil
		return frames, shared
	}
	first := &o.sections[0]
	frames, shared, first.frames, first.shared = first.frames, first.shared, nil, nil
	if len(frames) == 0 {
		frames, shared = o.takeEvents(first)
	}
	if len(first.events) == 0 {
		first.events, o.sections = nil, o.sections[1:]
	}
	if len(o.sections) == 0 {
		o.sections = nil
	}
	return frames, shared
}

// dropSections discards the sections of a connection that has ended.
func (o *outbox) dropSections() {
	for _, s := range o.sections {
		o.sender.events.count(s.events, -1)
	}
	o.sections, o.eventBytes = nil, 0
}
