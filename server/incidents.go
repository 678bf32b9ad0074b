package server

import (
	"fmt"
	"time"

	"zebu/conf/checklist"
	"zebu/internal/monitor/journal"
	"zebu/proto"
	"zebu/server/internal/delay"
	"zebu/server/internal/env"
)

// Journal returns the journal of what has happened on this server.
func (s *Server) Journal() *journal.Journal { return s.env.Journal }

// ID returns the id of a member, or 0 for a standalone server.
func (s *Server) ID() proto.ServerID { return proto.ServerID(reportedID(s.env.Config)) }

// ExplainEtcdCall returns the stages of a call of the etcd API that has just ended.
func (s *Server) ExplainEtcdCall(took time.Duration, writes bool) []journal.Stage {
	now, rest := s.env.Now(), delay.Read
	causes := []delay.Cause{delay.Paused, delay.Election, delay.Busy}
	if writes {
		rest, causes = delay.Queue, append(causes, delay.KeysDisk)
	}
	if writes || s.loop.isMember() { // a member's read waits for earlier writes
		causes = append(causes, delay.LogDisk, delay.Commit)
	}
	return s.env.Delays.Explain(nil, now-env.Millis(took), now, rest, causes...)
}

// recordStart records the start, and how the last run has ended. The loop does not run yet.
func (s *Server) recordStart() {
	r := s.loop.replica
	in := journal.Event{
		Kind: journal.Start,
		Text: fmt.Sprintf("zebu %s started at zxid %v, with %s", s.version.Zebu, r.Applied(),
			journal.Count(r.Sessions().Len(), "session")),
		Routine: true,
		Facts: map[string]string{
			journal.UnfitFact: checklist.Encode(checklist.Unfit(s.env.Config)),
		},
	}
	if s.loop.isMember() {
		in.Facts[journal.ServerFact] = fmt.Sprint(s.ID())
	}
	if addr := s.Addr(); addr != nil {
		in.Facts[journal.ClientPortFact] = addr.String()
	}
	if last := s.env.Journal.Latest(journal.LastRun); len(last) > 0 && last[0].Kind == in.Kind {
		in.Routine = false
		in.Text += "; the previous run, started at " + last[0].Time.Format(time.RFC3339) +
			", did not shut down cleanly: it was killed, or the process or host crashed"
	}
	s.env.Journal.Record(in)
}

// recordStop records why the server has stopped, and closes the journal.
func (s *Server) recordStop(err error) {
	s.env.Journal.RecordOutage()
	ran := journal.Span(s.env.Now())
	in := journal.Event{
		Kind:    journal.Stop,
		Text:    "shut down on request after " + ran,
		Routine: err == nil,
	}
	if err != nil {
		in.Text = "shut down after " + ran + ", because of an error: " + err.Error()
	}
	s.env.Journal.Record(in)
	s.env.Journal.Close()
}
