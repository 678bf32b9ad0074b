package server

import (
	"zebu/election"
	"zebu/quorum"
	"zebu/replica"
	"zebu/zab"
)

// memberIO is the [replica.MemberIO] of a server.
type memberIO struct{ e *ensemble }

func (m memberIO) Deliver() error { return m.e.deliver() }

func (m memberIO) Write(writes []zab.Write) error {
	m.e.voting.saveLineage(m.e)
	m.e.write(writes)
	return nil
}

func (m memberIO) SendNotifications(notifications []election.Message) error {
	m.e.links.SendNotifications(notifications)
	return nil
}

func (m memberIO) SendMessages(messages []zab.Message) error {
	m.e.voting.saveHolders(m.e)
	m.e.links.Send(messages)
	return nil
}

func (m memberIO) CloseLink(d zab.Drop) error {
	m.e.links.Drop(d.ID, d.Err)
	return nil
}

func (m memberIO) QueryLog(q zab.LogQuery) error {
	m.e.links.QueryLog(q)
	return nil
}

func (m memberIO) SetConfig(c *quorum.Config) error {
	return m.e.setConfig(c)
}

func (m memberIO) SetRole(r *replica.Role) error {
	m.e.setRole(r)
	return nil
}

func (m memberIO) ServeObservers() error {
	m.e.links.ListenForObservers()
	return nil
}
