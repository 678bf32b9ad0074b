package server

import (
	"strings"
	"testing"
	"time"

	"zebu/internal/dev/wait"
	"zebu/internal/incident"
	"zebu/proto"
	"zebu/server/internal/env"
	"zebu/server/internal/zktest"
)

// awaitIncident waits for an incident of a kind whose text contains all parts.
func awaitIncident(t *testing.T, s *Server, k incident.Kind, parts ...string) incident.Incident {
	t.Helper()
	var found incident.Incident
	wait.Until(t, string(k)+" with "+strings.Join(parts, ", "), func() bool {
	next:
		for _, found = range s.Incidents().Latest(incident.Query{Kinds: []incident.Kind{k}}) {
			for _, part := range parts {
				if !strings.Contains(found.Text, part) {
					continue next
				}
			}
			return true
		}
		return false
	})
	return found
}

func TestSlowWriteNamesTheDisk(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Log.SlowRequest, cfg.Log.FsyncWarn = 100*time.Millisecond, 100*time.Millisecond
	h := startHanging(t, cfg)
	c := newClient(t, h.Server)
	c.Auth("digest", "ann:secret")
	open := h.syncs.Close(t)
	c.Send(zktest.Request(1, proto.OpCreate, zktest.Create("/slow", 0)))
	wait.Until(t, "a long write", func() bool {
		return h.loop.log.appending.Elapsed(h.env.Now()) > 250
	})
	open()
	c.Reply()
	in := awaitIncident(t, h.Server, incident.SlowRequest, "create /slow from 127.0.0.1:", "(ann)")
	if in.Facts["stage"] != "disk" || in.Millis < 250 || in.Paths[0] != "/slow" {
		t.Errorf("%+v", in)
	}
	awaitIncident(t, h.Server, incident.SlowDisk, "the transaction log", "dataLogDir")
}

func TestOnlyExpiredSessionsAreRecorded(t *testing.T) {
	cfg := zktest.Config(t)
	s, stop := startServer(t, cfg)
	closed := newClient(t, s)
	closed.Must(0, proto.OpCloseSession, nil) // the leader's own request has the same xid
	c := zktest.Dial(t, s)
	id := c.Connect(1).SessionID.String()
	c.Auth("digest", "ann:secret")
	awaitIncident(t, s, incident.SessionExpired, id, "(ann)", "timeout is 400 ms", "open but silent")
	if err := stop(); err != nil {
		t.Fatal(err)
	}

	s, _ = startServer(t, cfg)
	awaitServing(t, s)
	wait.Until(t, "the start", func() bool {
		return s.Incidents().Latest(incident.LastRun)[0].Kind == incident.Start
	})
	var kinds []string
	q := incident.Query{Kinds: []incident.Kind{incident.Start, incident.Stop, incident.SessionExpired}}
	for _, in := range s.Incidents().Latest(q) {
		kinds = append(kinds, string(in.Kind))
		if in.IsProblem() != (in.Kind == incident.SessionExpired) {
			t.Errorf("%+v", in)
		}
	}
	if got := strings.Join(kinds, " "); got != "start session-expired stop start" {
		t.Error(got)
	}
}

func TestMissedTimerIsTheServersOwnFault(t *testing.T) {
	e := &ensemble{loop: &loop{env: env.New(zktest.Config(t), nil, nil)}}
	e.wakeAt, e.now = 0, 1000
	e.noteMissedTimer(100)
	if text := e.env.Delays.OwnFault(0, 1000); text != "" {
		t.Errorf("without a timer: %q", text)
	}
	e.wakeAt, e.now = 1100, 1700
	e.noteMissedTimer(1000)
	if text := e.env.Delays.OwnFault(1000, 1700); !strings.Contains(text, "no progress for 600 ms") {
		t.Errorf("after a missed timer: %q", text)
	}
}
