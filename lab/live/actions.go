package live

import (
	"fmt"
	"slices"
	"strings"

	"zebu/lab"
)

// oldLeader stands for the last leader that a fault has hit. That is another server in each
// protocol.
const oldLeader = -1

// action is something that a user can do to a session.
type action struct {
	do func(s *lab.Session, ua userAction) error
	// message completes a sentence about the server, or about the protocol if the action is global.
	message string
	// idle replaces it if the action has caused no event.
	idle   string
	global bool
	fault  bool
}

var actions = map[string]action{
	"crash": {
		message: "crashed",
		idle:    "is already down",
		fault:   true,
		do:      func(s *lab.Session, ua userAction) error { return s.Crash(ua.Server, false) },
	},
	"power": {
		message: "lost power",
		idle:    "is already down",
		fault:   true,
		do:      func(s *lab.Session, ua userAction) error { return s.Crash(ua.Server, true) },
	},
	"isolate": {
		message: "is partitioned from the other servers",
		fault:   true,
		do:      func(s *lab.Session, ua userAction) error { return s.Isolate(ua.Server) },
	},
	"disk": {
		message: "has a disk that is {factor} times as slow",
		fault:   true,
		do: func(s *lab.Session, ua userAction) error {
			return s.SlowDisk(ua.Server, ua.Factor)
		},
	},
	"equivocate": {
		message: "will send different writes to different servers",
		fault:   true,
		do:      makeByzantine,
	},
	"forge": {message: "will forge writes", fault: true, do: makeByzantine},
	"mute":  {message: "stops sending messages", fault: true, do: makeByzantine},
	"start": {
		message: "started",
		idle:    "is already running",
		do:      func(s *lab.Session, ua userAction) error { return s.Restart(ua.Server) },
	},
	"cut": {
		message: "cannot send to S{to}",
		do:      func(s *lab.Session, ua userAction) error { return s.Cut(ua.Server, ua.To) },
	},
	"heal": {
		message: "can send to S{to} again",
		do:      func(s *lab.Session, ua userAction) error { return s.Heal(ua.Server, ua.To) },
	},
	"write": {
		message: "was sent a write",
		do: func(s *lab.Session, ua userAction) error {
			_, err := s.ClientWrite(ua.Server)
			return err
		},
	},
	"read": {
		message: "was sent a read",
		do: func(s *lab.Session, ua userAction) error {
			_, err := s.ClientRead(ua.Server, ua.How)
			return err
		},
	},
	"whole": {
		message: "has all links restored",
		global:  true,
		do:      func(s *lab.Session, _ userAction) error { return s.Heal(0, 0) },
	},
	"start-all": {
		message: "started {down}",
		global:  true,
		do: func(s *lab.Session, _ userAction) error {
			for _, st := range s.State() {
				if err := s.Restart(st.ID); err != nil {
					return err
				}
			}
			return nil
		},
	},
}

func makeByzantine(s *lab.Session, ua userAction) error {
	return s.MakeByzantine(ua.Server, lab.ByzantineFault(ua.Do))
}

// applyAction applies an action to the chosen sessions, and adds a note about it. If the action
// needs a leader and one session has none, it changes no session.
func (sim *simulation) applyAction(ua userAction) error {
	a, ok := actions[ua.Do]
	if !ok {
		return fmt.Errorf("unknown action %q", ua.Do)
	}
	if sim.now() == sim.scenario.Duration {
		sim.addNote("The scenario has ended, so nothing was done.")
		return nil
	}
	var chosen []int
	var missing []string
	for i := range sim.sessions {
		if len(ua.Protocols) == 0 || slices.Contains(ua.Protocols, i) {
			chosen = append(chosen, i)
			if server, _ := sim.resolve(i, ua.Server); server == 0 {
				missing = append(missing, sim.names[i])
			}
		}
	}
	if len(chosen) == 0 {
		return fmt.Errorf("there is no protocol with an index in %v", ua.Protocols)
	}
	// A client can write without knowing a leader.
	if len(missing) > 0 && !a.global && (ua.Do != "write" || ua.Server != 0) {
		sim.addNote(noLeaderMessage(ua, missing))
		return nil
	}
	var clauses []string
	for _, i := range chosen {
		resolved := ua
		var subject string
		resolved.Server, subject = sim.resolve(i, ua.Server)
		if a.global {
			subject = sim.names[i]
		}
		values := strings.NewReplacer("{to}", fmt.Sprint(ua.To), "{factor}", fmt.Sprint(ua.Factor),
			"{down}", downServers(sim.sessions[i]))
		if a.fault && resolved.Server == leader(sim.sessions[i]) {
			sim.oldLeaders[i] = resolved.Server
		}
		_, before := sim.sessions[i].Events(0)
		if err := a.do(sim.sessions[i], resolved); err != nil {
			return err
		}
		message := a.message
		if _, after := sim.sessions[i].Events(0); after == before && a.idle != "" {
			message = a.idle
		} else if a.fault && a.idle == "" && !sim.sessions[i].State()[resolved.Server-1].Up {
			message = "is down. Once started, it " + message
		}
		clauses = append(clauses, subject+" "+values.Replace(message))
	}
	sim.addNote(strings.Join(clauses, "; ") + ".")
	return nil
}

func noLeaderMessage(ua userAction, protocols []string) string {
	names := strings.Join(protocols, " and ")
	if ua.Server == oldLeader {
		return "No fault has hit a leader in " + names + " yet, so nothing was done."
	}
	text := "There is no leader in " + names + ". Nothing was done in any protocol, to keep the " +
		"comparison fair."
	if slices.Contains(protocols, "PBFT") {
		text += " PBFT replaces a primary only when a write is pending."
	}
	return text
}

// resolve returns the server that an action means in a session, or 0, and its name for a sentence.
func (sim *simulation) resolve(session, server int) (int, string) {
	role := ""
	switch server {
	case 0:
		server, role = leader(sim.sessions[session]), "leader "
	case oldLeader:
		server, role = sim.oldLeaders[session], "old leader "
	}
	if server == 0 {
		return 0, sim.names[session] + ", which has no leader,"
	}
	return server, fmt.Sprintf("%s's %sS%d", sim.names[session], role, server)
}

func (sim *simulation) addNote(text string) {
	sim.notes = append(sim.notes, lab.Mark{At: sim.now(), Text: text})
}

// leader returns the leader with the highest epoch, or 0.
func leader(s *lab.Session) int {
	found, epoch := 0, int64(-1)
	for _, st := range s.State() {
		leads := st.Role == "leading" || st.Role == "leader" || (st.Role == "primary" && st.Serving)
		if st.Up && leads && st.Epoch > epoch {
			found, epoch = st.ID, st.Epoch
		}
	}
	return found
}

func downServers(s *lab.Session) string {
	var names []string
	for _, st := range s.State() {
		if !st.Up {
			names = append(names, fmt.Sprintf("S%d", st.ID))
		}
	}
	if len(names) == 0 {
		return "no server, because all are running"
	}
	return strings.Join(names, ", ")
}
