package server

import "zebu/internal/monitor/journal"

// reportUninherited reports the open znodes that an older leader has created below a marker.
func (l *loop) reportUninherited() {
	open := l.replica.TakeUninherited()
	if open.Count == 0 {
		return
	}
	l.env.Metrics.Uninherited.Add(open.Count)
	l.env.Journal.RecordRepeated(journal.OpenZnode, "", "", func() journal.Event {
		return journal.Event{
			Paths: []string{open.Path},
			Text: journal.Quote(open.Path) + " is open to anyone, because its leader does not " +
				"support inherit: upgrade all voters, and set the subtree's ACLs again " +
				"(docs/protocol/authentication.md#inheritance)",
		}
	})
}
