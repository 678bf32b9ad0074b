package habits

import (
	"encoding/json"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// acceptLoss begins the command that leads out.
const acceptLoss = "zebu recover --accept-loss"

// No event shows that an election will not happen. So these times count from the moment at which
// all members have started.
const (
	// grace is the time after which the operator asks why no member serves.
	grace = 3 * time.Second
	// peerPatience is the time after which a member of the peer counts as one that does not serve.
	peerPatience = 10 * time.Second
	// zebuPatience is longer, because a slow machine must not fail a row.
	zebuPatience = peertest.RecoveryLimit
)

// advice is a printed command, and the member on which to run it.
type advice struct {
	at      *member
	command string
}

// listens reports whether a member has read its files, and opened its port for clients.
func (s *site) listens(m *member) bool {
	if !s.etcd {
		return peers.Srvr(m.Addr()) != ""
	}
	c, err := net.DialTimeout("tcp", m.Addr(), callLimit)
	if err == nil {
		c.Close()
	}
	return err == nil
}

// awaitStart waits until each member listens or has ended. It gives up on one that does neither.
func (s *site) awaitStart(members []*member) {
	deadline := time.Now().Add(peertest.RecoveryLimit)
	for _, m := range members {
		wait.Until(s.T, "the start of a member", func() bool {
			return hasEnded(m) || s.listens(m) || time.Now().After(deadline)
		})
	}
}

func (s *site) serves(m *member) bool {
	if hasEnded(m) {
		return false
	}
	if !s.etcd {
		return strings.Contains(peers.Srvr(m.Addr()), "Mode: ")
	}
	_, err := s.read(m)
	return err == nil
}

func (s *site) patience() time.Duration {
	if s.isZebu {
		return zebuPatience
	}
	return peerPatience
}

// settle waits until each member serves or has ended, or until zebu prints the way out.
func (s *site) settle() (wayOut *advice) {
	s.awaitStart(started(s))
	begin := time.Now()
	nextQuestion := begin.Add(grace)
	wait.Within(s.T, 2*wait.Limit, "an outcome", func() error {
		idle := slices.DeleteFunc(started(s), s.serves)
		isFinal := !slices.ContainsFunc(idle, func(m *member) bool { return !hasEnded(m) })
		isAsked := isFinal || time.Now().After(nextQuestion)
		if s.isZebu && isAsked && len(idle) == len(started(s)) {
			wayOut, nextQuestion = s.findAdvice(), time.Now().Add(grace)
		}
		if isFinal || wayOut != nil || time.Since(begin) > s.patience() {
			return nil
		}
		return assert.AnError
	})
	return wayOut
}

// status returns what "zebu status" prints. Its exit code is 1 for an ensemble that waits.
func (s *site) status() string {
	var addresses []string
	for _, m := range started(s) {
		addresses = append(addresses, s.address(m))
	}
	text, _ := s.shell(s.leader, "zebu status --server "+strings.Join(addresses, ","))
	return text
}

// findAdvice looks for the command in "zebu status", and then in the last lines of the servers
// that do not start.
func (s *site) findAdvice() *advice {
	text := s.status()
	lines := slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool {
		return !strings.Contains(line, acceptLoss) || strings.Contains(line, "it cannot lead")
	})
	if len(lines) > 0 {
		s.T.Logf("zebu status:\n%s", text)
		require.Len(s.T, lines, 1, "lines with the command")
		for _, m := range started(s) {
			if strings.HasPrefix(strings.TrimPrefix(lines[0], "http://"), m.Addr()) {
				return &advice{m, commandIn(lines[0])}
			}
		}
		require.Fail(s.T, "the line does not begin with the address of a member", lines[0])
	}
	for _, m := range started(s) {
		if line := m.Server.LogTail(1); hasEnded(m) && strings.Contains(line, acceptLoss) {
			s.T.Logf("member %v ends with: %s", m, line)
			return &advice{m, commandIn(line)}
		}
	}
	return nil
}

func commandIn(line string) string { return line[strings.LastIndex(line, acceptLoss):] }

// follow stops one server, runs the command as it was printed, and starts the server. Like a
// supervisor, it also starts the members that have ended by themselves.
func (s *site) follow(a advice) {
	lacksConsent := strings.Contains(a.at.LogSinceStart(), "it cannot lead") // only it knows that
	for _, m := range started(s) {
		logsIt := strings.Contains(m.LogSinceStart(), acceptLoss) || (lacksConsent && m != a.at)
		assert.True(s.T, logsIt || hasEnded(m), "member %v waits, and does not log the command", m)
	}
	require.Contains(s.T, a.command, a.at.Dir, "the command must name the files of its server")
	s.stop(a.at)
	out, err := s.shell(a.at, "cd \"$shared\"; "+a.command)
	s.launch(a.at) // also after a failure, because the test prints the logs of started members
	require.NoError(s.T, err)
	s.T.Logf("%s\n%s", a.command, out)
	for _, m := range started(s) {
		if m != a.at && hasEnded(m) {
			s.launch(m)
		}
	}
}

// followEdit waits until "zebu status" prints an advice about the server lines before the recovery
// command, and does what it says. The pattern captures the ids. A peer gives no advice.
func followEdit(pattern string) step {
	advice := regexp.MustCompile(pattern)
	return func(s *site) {
		if !s.isZebu {
			return
		}
		var match []string
		wait.Until(s.T, "the advice "+pattern, func() bool {
			first, _, _ := strings.Cut(s.status(), "zebu recover")
			match = advice.FindStringSubmatch(first)
			return match != nil
		})
		var named []int
		require.NoError(s.T, json.Unmarshal([]byte("["+match[1]+"]"), &named))
		awaitLog := func(s *site, m *member) {
			wait.Until(s.T, fmt.Sprint("that advice in the log of member ", m), func() bool {
				return advice.MatchString(m.LogSinceStart())
			})
		}
		switch {
		case strings.Contains(pattern, "only copy"):
			sequence(each(started, awaitLog), launch(ids(named...)))(s)
		default:
			sequence(stop(started), servers(ids(named...), named...), launch(ids(named...)))(s)
		}
	}
}

// observe returns what the members serve. First one of them takes a write, so members that serve
// in separate ensembles differ.
func (s *site) observe() outcome {
	o := outcome{members: len(started(s)), written: s.written}
	serving := slices.DeleteFunc(started(s), func(m *member) bool { return !s.serves(m) })
	probe := func() error { return s.put(serving[0], writes{prefix + "probe": "probe"}) }
	if len(serving) > 0 && !s.succeeds(serving[0], probe) {
		serving = serving[1:]
	}
	for _, m := range serving {
		var got writes
		read := func() (err error) {
			got, err = s.read(m)
			return err
		}
		if s.succeeds(m, read) {
			o.held = append(o.held, got)
		}
	}
	for _, m := range started(s) {
		if !hasEnded(m) {
			o.running++
		}
		if !s.isZebu && !slices.Contains(serving, m) {
			s.T.Logf("member %v does not serve:\n%s", m, peertest.LogTail(m.Server.Log(), 12))
		}
	}
	if s.isZebu && len(o.held) < o.members {
		s.T.Logf("zebu status:\n%s", s.status())
	}
	return o
}

// succeeds repeats a call to a member until it succeeds, the member ends, or the time is over.
func (s *site) succeeds(m *member, call func() error) bool {
	var err error
	deadline := time.Now().Add(s.patience())
	wait.Until(s.T, "an answer", func() bool {
		err = call()
		return err == nil || hasEnded(m) || time.Now().After(deadline)
	})
	return err == nil
}

// checkRestart checks that a good outcome lasts: after a crash of all members, they serve the same
// writes without a command.
func (s *site) checkRestart(before outcome) {
	if s.T.Failed() || len(before.held) < before.members {
		return
	}
	members := started(s)
	kill(started)(s)
	for _, m := range members {
		s.launch(m)
	}
	require.Nil(s.T, s.settle(), "the members wait after a further restart")
	after := s.observe()
	assert.Equal(s.T, before.held, after.held, "the writes after a further restart")
}
