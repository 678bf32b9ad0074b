package sim

import (
	"errors"

	"zebu/election"
	"zebu/quorum"
	"zebu/replica"
	"zebu/zab"
)

// errHostEnded ends a member's run: its process has ended, or the simulation has failed.
var errHostEnded = errors.New("the simulated process has ended")

// memberIO is the [replica.MemberIO] of a simulated server.
type memberIO struct{ h *Host }

func (io memberIO) ended() error {
	if !io.h.up || io.h.w.failure != "" {
		return errHostEnded
	}
	return nil
}

func (io memberIO) Deliver() error {
	io.h.deliver()
	return io.ended()
}

func (io memberIO) Write(writes []zab.Write) error {
	io.h.queue(writes)
	return io.ended()
}

func (io memberIO) SendNotifications(notifications []election.Message) error {
	for i := range notifications {
		n := &notifications[i]
		if n.Heartbeat != nil {
			io.h.sendHeartbeat(n.To, n.Heartbeat)
		} else {
			io.h.notify(n.To, n.Notification)
		}
	}
	return io.ended()
}

func (io memberIO) SendMessages(messages []zab.Message) error {
	for i := range messages {
		io.h.sendMessage(&messages[i])
	}
	return io.ended()
}

func (io memberIO) CloseLink(d zab.Drop) error {
	io.h.drop(d.ID, d.Err)
	return io.ended()
}

func (io memberIO) QueryLog(q zab.LogQuery) error {
	io.h.queryLog(q)
	return io.ended()
}

func (io memberIO) SetConfig(c *quorum.Config) error {
	io.h.configure(c)
	return io.ended()
}

func (io memberIO) SetRole(r *replica.Role) error {
	io.h.setRole(r)
	return io.ended()
}

// ServeObservers does nothing: links between simulated servers need no port.
func (io memberIO) ServeObservers() error { return nil }
