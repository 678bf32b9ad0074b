package zab

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/test/harness/story"
)

// TestStories runs testdata/*.txt. Package story describes their form. The output shows packets as
// they arrive (1>2), writes as they become durable (disk), and what is applied. Zxids are
// EPOCH:COUNTER in decimal, and ranges 1:1..1:3. Commands:
//
//	ensemble voters=1,2,3 [observers=4] [keep=N] [window=N] [reconfig] [oracle]
//	                           start a new story; committed logs keep N transactions
//	plain ID...                these servers do not report their progress
//	receiving ID, writing ID   a learner gets a part of a large packet, or writes a snapshot
//	limit ID N                 close the links of learners with more than N bytes of backlog
//	congested A B              much waits for the link from A to B
//	quiet COMMAND...           run a command without its output
//	fake ID...                 these servers are fakes; messages to them are shown at once
//	disk ID [accepted=N] [current=N] [snap=ZXIDS] [log=ZXIDS]
//	                           what a server finds on its disk when it starts
//	lead ID, follow A>B...     an election has ended
//	run                        carry all packets and perform all writes until none are left
//	carry A>B [N], write ID [N]
//	                           carry N packets, perform N writes; all without N
//	hold ID|A>B..., free ...   run leaves these writes or packets alone, or no longer
//	skip ID N                  the leader skips N zxids
//	propose ID DATA...         propose on the leader; reconfig ID voters=... proposes a
//	                           configuration
//	inject A>B TYPE [ZXID] [current=N] [leader=N] [config=N] [state=ZXIDS] [old]
//	                           send a fake server's packet
//	cut A>B..., crash ID..., start ID...
//	                           close a link, stop a server, start it again
//	damage ID                  delete the history of a stopped server, which records that
//	snapshot ID                write a snapshot of a serving server and delete its log
//	sync A                     the leader handles a sync of server A
//	observers ID               a serving follower starts to serve observers, which "follow" it
//	ask A sync|write|SESSION   server A forwards a client's request, or asks for a session
//	oracle ID grants|denies    the answer of a leader's oracle
//	confirm ID                 ask a leader whether it still leads
//	transfer A B               leader A transfers leadership to B
//	pass N                     let N ms pass
//	show                       show all servers
func TestStories(t *testing.T) {
	story.Run(t, "testdata/*.txt", func(t *testing.T) func([]string) string {
		s := &scriptRunner{T: t}
		return func(words []string) string {
			s.out.Reset()
			s.run(words)
			if s.world.failure != "" {
				t.Fatalf("%s: a check failed: %s\n%s",
					strings.Join(words, " "), s.world.failure, s.out.String())
			}
			return s.out.String()
		}
	})
}

type scriptRunner struct {
	*testing.T
	*world
	out  strings.Builder
	held map[string]bool
}

type arguments struct {
	s     *scriptRunner
	words []string
	keys  map[string]string
}

func (s *scriptRunner) parse(fields []string) arguments {
	a := arguments{s, nil, map[string]string{}}
	for _, f := range fields {
		if key, value, ok := strings.Cut(f, "="); ok {
			a.keys[key] = value
		} else {
			a.words = append(a.words, f)
		}
	}
	return a
}

func (s *scriptRunner) number(text string) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	require.NoError(s, err)
	return n
}

func (s *scriptRunner) ids(text string) []proto.ServerID {
	var ids []proto.ServerID
	for f := range strings.SplitSeq(text, ",") {
		if f != "" {
			ids = append(ids, proto.ServerID(s.number(f)))
		}
	}
	return ids
}

func (s *scriptRunner) zxid(text string) proto.Zxid {
	epoch, counter, ok := strings.Cut(text, ":")
	require.True(s, ok, "%q is no zxid", text)
	return proto.MakeZxid(proto.Epoch(s.number(epoch)), uint32(s.number(counter)))
}

// txns parses "1:1..1:3,2:1".
func (s *scriptRunner) txns(text string) []Txn {
	var txns []Txn
	for f := range strings.SplitSeq(text, ",") {
		if f == "" {
			continue
		}
		from, to, ok := strings.Cut(f, "..")
		if !ok {
			to = from
		}
		for z := s.zxid(from); z <= s.zxid(to); z++ {
			txns = append(txns, Txn{z, []byte(zx(z))})
		}
	}
	return txns
}

func (s *scriptRunner) pair(text string) (from, to *host) {
	a, b, ok := strings.Cut(text, ">")
	require.True(s, ok, "%q: expected A>B", text)
	return s.host(proto.ServerID(s.number(a))), s.host(proto.ServerID(s.number(b)))
}

func (s *scriptRunner) link(text string) (l *link, down bool) {
	a, b := s.pair(text)
	for _, l := range s.links {
		if (l.leader == a && l.learner == b) || (l.leader == b && l.learner == a) {
			return l, l.leader == a
		}
	}
	s.Fatalf("no link %s", text)
	return nil, false
}

func (s *scriptRunner) run(c []string) {
	a := s.parse(c[1:])
	switch c[0] {
	case "ensemble":
		s.begin(&a)
	case "run":
		s.runUntilIdle()
	case "carry":
		s.deliverAll(&a)
	case "hold", "free":
		for _, w := range a.words {
			s.held[w] = c[0] == "hold"
		}
	case "pass":
		s.advanceTime(proto.Millis(s.number(a.words[0])))
	case "inject":
		s.inject(&a)
	case "follow":
		for _, w := range a.words {
			h, leader := s.pair(w)
			s.follow(h, leader)
		}
	case "cut":
		for _, w := range a.words {
			l, _ := s.link(w)
			s.close(l)
		}
	case "quiet":
		s.run(c[1:])
		s.out.Reset()
	case "show":
		s.show()
	case "propose", "reconfig", "write", "disk", "skip", "ask", "oracle", "transfer", "limit",
		"congested":
		s.one(c[0], &a)
	default:
		for _, w := range a.words {
			s.each(c[0], s.host(proto.ServerID(s.number(w))))
		}
	}
}

func (s *scriptRunner) begin(a *arguments) {
	s.world = newWorld(s.ids(a.keys["voters"]), s.ids(a.keys["observers"]))
	s.held = map[string]bool{}
	s.reconfig = slices.Contains(a.words, "reconfig")
	s.oracle = slices.Contains(a.words, "oracle")
	s.size = 500
	if n := a.keys["keep"]; n != "" {
		s.size = int(s.number(n))
	}
	if n := a.keys["window"]; n != "" {
		s.window = int(s.number(n))
	}
	s.trace = func(format string, args ...any) { fmt.Fprintf(&s.out, format+"\n", args...) }
}

// one runs a command for its first argument, a server.
func (s *scriptRunner) one(command string, a *arguments) {
	h := s.host(proto.ServerID(s.number(a.words[0])))
	switch command {
	case "propose":
		for _, data := range a.words[1:] {
			if err := s.propose(h, data); err != nil {
				s.trace("%d: %v", h.id, err)
			}
		}
	case "skip":
		// This has the same effect as zookeeper.testingonly.initialZxid.
		h.leader.lastProposed += proto.Zxid(s.number(a.words[1]))
	case "reconfig":
		z := h.leader.NextZxid()
		config := testConfig(s.ids(a.keys["voters"]), s.ids(a.keys["observers"]), z)
		if err := h.leader.Propose(Proposal{Txn: Txn{z, []byte("reconfig")}, Config: config}); err != nil {
			s.trace("%d: %v", h.id, err)
		}
		s.flush(h)
	case "limit":
		h.learnerMaster().LimitBacklogs(s.number(a.words[1]))
		s.flush(h)
	case "congested":
		h.learnerMaster().Congested(proto.ServerID(s.number(a.words[1])))
		s.flush(h)
	case "ask":
		s.ask(h, a.words[1])
	case "transfer":
		if err := h.leader.TransferLeadership(proto.ServerID(s.number(a.words[1]))); err != nil {
			s.trace("%d: %v", h.id, err)
		}
		s.flush(h)
	case "oracle":
		h.leader.SetOracleAnswer(a.words[1] == "grants")
		s.flush(h)
	case "write":
		n := len(h.writes)
		if len(a.words) > 1 {
			n = int(s.number(a.words[1]))
		}
		s.persist(h, n)
	case "disk":
		for key, value := range a.keys {
			switch key {
			case "accepted":
				h.disk.accepted = proto.Epoch(s.number(value))
			case "current":
				h.disk.current = proto.Epoch(s.number(value))
			case "snap":
				h.disk.snap = s.txns(value)
				h.disk.snapZxid = last(h.disk.snap)
			case "log":
				h.disk.log = s.txns(value)
			}
		}
		s.startHost(h)
	}
}

// each runs a command for one server.
func (s *scriptRunner) each(command string, h *host) {
	switch command {
	case "fake":
		s.fake[h.id] = true
	case "plain":
		h.plain = true
	case "receiving":
		h.learner.Receiving()
		s.flush(h)
	case "writing":
		h.learner.DiskWriteAdvanced()
		s.flush(h)
	case "lead":
		s.lead(h)
	case "observers":
		s.serveObservers(h)
	case "confirm":
		s.trace("ticket %d", h.leader.Confirm())
		s.flush(h)
	case "crash":
		s.crash(h)
	case "start":
		s.startHost(h)
	case "damage":
		s.corrupt(h)
	case "snapshot":
		s.snapshot(h)
	case "sync":
		for _, l := range s.hosts {
			if l.leader != nil && !l.ended {
				l.leader.Sync(h.id)
				s.flush(l)
			}
		}
	default:
		s.Fatalf("no command %q", command)
	}
}

func (s *scriptRunner) deliverAll(a *arguments) {
	l, down := s.link(a.words[0])
	n := 1 << 20
	if len(a.words) > 1 {
		n = int(s.number(a.words[1]))
	}
	for ; n > 0 && slices.Contains(s.links, l); n-- {
		if (down && len(l.toLearner) == 0) || (!down && len(l.toLeader) == 0) {
			return
		}
		s.deliverOne(l, down)
	}
}

// runUntilIdle performs writes and carries packets until none are left.
func (s *scriptRunner) runUntilIdle() {
	for moved := true; moved; {
		moved = false
		for _, h := range s.hosts {
			if len(h.writes) > 0 && !s.held[fmt.Sprint(h.id)] {
				s.persist(h, len(h.writes))
				moved = true
			}
		}
		for _, l := range slices.Clone(s.links) {
			for _, down := range []bool{false, true} {
				name, queue := fmt.Sprintf("%d>%d", l.learner.id, l.leader.id), &l.toLeader
				if down {
					name, queue = fmt.Sprintf("%d>%d", l.leader.id, l.learner.id), &l.toLearner
				}
				for len(*queue) > 0 && !s.held[name] && slices.Contains(s.links, l) {
					s.deliverOne(l, down)
					moved = true
				}
			}
		}
	}
}

// inject sends a fake server's packet.
func (s *scriptRunner) inject(a *arguments) {
	from, to := s.pair(a.words[0])
	var p proto.QuorumPacket
	for p.Type = 1; p.Type.String() != a.words[1]; p.Type++ {
		if p.Type > 100 {
			s.Fatalf("no packet %q", a.words[1])
		}
	}
	if len(a.words) > 2 {
		p.Zxid = s.zxid(a.words[2])
	}
	switch p.Type {
	case proto.PacketFollowerInfo, proto.PacketObserverInfo:
		info := proto.LearnerInfo{ServerID: from.id, ProtocolVersion: proto.QuorumProtocolVersion}
		if v := a.keys["config"]; v != "" {
			info.ConfigVersion = int64(s.zxid(v))
		}
		p.Data = info.Append(nil)
		if slices.Contains(a.words, "old") {
			p.Data = p.Data[:8]
		}
		to.learnerMaster().LinkUp(from.id)
	case proto.PacketAckEpoch:
		p.Data = proto.AppendInt32(nil, int32(s.number(a.keys["current"])))
	case proto.PacketRevalidate:
		if session := a.keys["session"]; session != "" {
			v := proto.Revalidation{Session: proto.SessionID(s.number(session)), Valid: a.keys["valid"] != "no"}
			p.Data = v.Append(nil)
		}
	case proto.PacketProposal, proto.PacketInform:
		p.Data = []byte(zx(p.Zxid))
	case proto.PacketCommitAndActivate, proto.PacketInformAndActivate:
		p.Data = proto.AppendActivation(nil, proto.ServerID(s.number(a.keys["leader"])), []byte(zx(p.Zxid)))
	}
	if l := to.learnerMaster(); l != nil && (to.learner == nil || to.leaderLink.leader != from) {
		l.Recv(from.id, p)
		s.flush(to)
		return
	}
	l, _ := s.link(a.words[0])
	l.toLearner = append(l.toLearner, envelope{QuorumPacket: p, state: s.txns(a.keys["state"])})
	trace := s.trace
	s.trace = func(string, ...any) { s.trace = trace } // the command already shows the packet
	s.deliverOne(l, true)
}

// ask makes a learner send its leader a client's request.
func (s *scriptRunner) ask(h *host, what string) {
	var p proto.QuorumPacket
	switch what {
	case "sync", "write":
		f := proto.ForwardedRequest{Session: 1, Cxid: 1, Op: proto.OpSync}
		if what == "write" {
			f.Op = proto.OpSetData
		}
		p = proto.QuorumPacket{Type: proto.PacketRequest, Zxid: -1, Data: f.Append(nil)}
	default:
		t := proto.Touch{Session: proto.SessionID(s.number(what)), Timeout: 4000}
		p = proto.QuorumPacket{Type: proto.PacketRevalidate, Zxid: -1, Data: proto.AppendTouches(nil, t)}
	}
	if h.master != nil {
		h.master.Forward(p)
	} else {
		h.learner.Send(p)
	}
	s.flush(h)
}

func (s *scriptRunner) show() {
	for _, h := range s.hosts {
		if s.fake[h.id] {
			continue
		}
		role := "down"
		switch {
		case h.leader != nil:
			role = fmt.Sprintf("leads epoch %d", h.leader.Epoch())
		case h.learner != nil:
			role = fmt.Sprintf("learns from %d", h.leaderLink.leader.id)
		case h.up:
			role = "looking"
		}
		if h.serving {
			role += " and serves"
		}
		fmt.Fprintf(&s.out, "%d %s: accepted %d, current %d, disk %s, memory %s\n", h.id, role,
			h.disk.accepted, h.disk.current, formatZxids(h.disk.history()), formatZxids(h.memory))
	}
}

// formatZxids returns the zxids of a history as text, with ranges.
func formatZxids(txns []Txn) string {
	var parts []string
	for i := 0; i < len(txns); {
		j := i
		for j+1 < len(txns) && txns[j+1].Zxid == txns[j].Zxid+1 {
			j++
		}
		part := zx(txns[i].Zxid)
		if j > i {
			part += ".." + zx(txns[j].Zxid)
		}
		parts = append(parts, part)
		i = j + 1
	}
	if parts == nil {
		return "empty"
	}
	return strings.Join(parts, ",")
}
