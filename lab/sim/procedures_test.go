package sim

import (
	"errors"
	"flag"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/internal/monitor/memberinfo"
	"zebu/proto"
	"zebu/quorum"
	"zebu/storage/filenames"
	"zebu/test/harness/level"
)

// procedures are the ordinary edits of static server lines. Each word has the ids of the voters of
// one step, and after a plus sign those of the observers.
// An s stands for a standalone server, and rs for one that has been restored.
var procedures = map[string]string{
	"standalone-2":  "1s 12",
	"standalone-3":  "1s 123",
	"standalone-3h": "3s 123",
	"standalone-4":  "1s 1234",
	"standalone-5":  "1s 12345",
	"standalone-3r": "1rs 123",
	"standalone-5r": "1rs 12345",
	"standalone-3+": "1s 123+4",
	"grow-1-2":      "1 12",
	"grow-1-3":      "1 123",
	"grow-2-4":      "12 1234",
	"grow-3-4":      "123 1234",
	"grow-3-5":      "123 12345",
	"grow-3-6":      "123 123456",
	"grow-3-6-down": "456 123456",
	"grow-3-7":      "123 1234567",
	"grow-by-one":   "123 1234 12345",
	"shrink-5-3":    "12345 123",
	"shrink-3-2":    "123 12",
	"shrink-by-one": "12345 1234 123",
	"swap-one":      "123 124",
	"swap-two-of-5": "12345 12367",
	"swap-and-grow": "123 1245",
	"add-remove":    "123 1234 124",
	"remove-add":    "123 12 124",
	"move-and-back": "123 123456 456 123456 123",
	"promote-one":   "123+4 1234",
	"promote-three": "123+456 123456",
	"demote-two":    "12345 123+45",
	"swap-roles":    "123+4 124+3",
	"grow-observed": "123+7 123456+7",
}

// The other dimensions of the table. A combination has one word of each.
var dimensions = [][]string{
	{"leader-last", "leader-second", "leader-first", "full-stop"},
	{"added-first", "added-last"},
	// An added id is new, or has belonged to a voter or an observer that was removed.
	{"fresh-ids", "voter-ids", "observer-ids"},
	// The first or the last of the original voters fails for good before the first edit.
	{"all-alive", "first-dead", "last-dead"},
	// In each step, there is one crash: of the leader after the first restart, or of the leader or
	// the added servers during their first sync. They restart a second later. A standalone server may
	// also crash, or lose the link, just before it learns that the first one has stored its data.
	{"no-crash", "leader-crash", "sender-crash", "receiver-crash", "ack-crash", "ack-lost"},
	{"heartbeats", "no-heartbeats"},
}

// waitingProcedures match the combinations that may have no leader until the operator follows 'zebu
// status'.
var waitingProcedures = []string{
	// Servers are added before the dead one is removed.
	`^(grow-(3-.*|by-one|observed)|add-remove|move-and-back|swap-and-grow)/.*-dead/`,
	// The dead server stays, and one that runs is removed.
	`^(shrink-3-2|remove-add|swap-one|swap-two-of-5)/.*/first-dead/`,
	// Followers have served with lines that more than double the voters that stay, or that double
	// them and remove another.
	`^(grow-3-7|swap-and-grow)/leader-.*/heartbeats`,
	// Followers have served with lines that double the voters, and the added ids are holders.
	`^(grow-(2-4|3-6|3-6-down|observed))/leader-.*/(voter|observer)-ids/.*/heartbeats`,
	`^(grow-(2-4|3-6|3-6-down|observed))/leader-.*/receiver-crash/heartbeats`,
	// Half of the voters or fewer remain, and the others are stopped before they can consent.
	`^move-and-back/`,
	`^shrink-(5-3|by-one)/.*/first-dead/`,
	// The voters more than double, and the added ones lose their first sync.
	`^grow-3-7/.*/(receiver|sender)-crash/`,
}

// needsRecovery matches those that may have no way out but the recovery command. A member has
// stored lines in which the added voters, with any dead one, are a quorum. The added voters then
// lose their first sync.
var needsRecovery = regexp.MustCompile(`^(grow-3-7/.*|` +
	`(grow-(3-[56].*|observed)|move-and-back|swap-and-grow)/.*-dead)/(receiver|sender)-crash/`)

// sampleProcedures run at all levels.
var sampleProcedures = []string{
	"grow-3-4/leader-last/added-first/fresh-ids/last-dead/no-crash/heartbeats",
	"grow-3-6-down/leader-last/added-first/voter-ids/all-alive/no-crash/heartbeats",
	"grow-3-6/leader-last/added-last/fresh-ids/all-alive/receiver-crash/heartbeats",
	"standalone-5/leader-last/added-last/fresh-ids/all-alive/ack-crash/heartbeats",
}

var proceduresFlag = flag.String("sim.procedures", "", "run the procedures that match this regexp")

func TestProcedures(t *testing.T) {
	t.Parallel()
	names := sampleProcedures
	if level.Long() || *proceduresFlag != "" {
		names = allProcedures(regexp.MustCompile(*proceduresFlag))
	}
	for _, name := range names {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			checkProcedure(t, name)
		})
	}
}

// allProcedures returns the combinations that match, without those in which a word has no effect.
func allProcedures(selected *regexp.Regexp) (names []string) {
	for name := range procedures {
		names = append(names, name)
	}
	slices.Sort(names)
	for _, words := range dimensions {
		var longer []string
		for _, name := range names {
			for _, word := range words {
				longer = append(longer, name+"/"+word)
			}
		}
		names = longer
	}
	needsAdded := regexp.MustCompile("added-last|voter-ids|observer-ids|sender-crash|receiver-crash")
	fitsStandalone := regexp.MustCompile("/(leader-last|full-stop)/.*/fresh-ids/all-alive/")
	return slices.DeleteFunc(names, func(name string) bool {
		steps := stepsOf(name)
		addsNone := addedIDs(steps).Len() == 0
		needsAllVoters := len(strings.Split(steps[0], "+")[0]) < 3
		if isStandalone(steps[0]) {
			return !selected.MatchString(name) || !fitsStandalone.MatchString(name)
		} else if strings.Contains(name, "/ack-") {
			return true
		}
		return !selected.MatchString(name) || (addsNone && needsAdded.MatchString(name)) ||
			(needsAllVoters && strings.Contains(name, "-dead"))
	})
}

func stepsOf(name string) []string {
	return strings.Fields(procedures[strings.Split(name, "/")[0]])
}

func isStandalone(step string) bool { return strings.HasSuffix(step, "s") }

func idsIn(text string) (ids quorum.Set) {
	for _, digit := range text {
		if digit >= '1' && digit <= '9' {
			ids.Add(proto.ServerID(digit - '0'))
		}
	}
	return ids
}

func addedIDs(steps []string) quorum.Set {
	return idsIn(strings.Join(steps, "")).Minus(idsIn(steps[0]))
}

func checkProcedure(t testing.TB, name string) {
	isIn := func(list []string) bool {
		return slices.ContainsFunc(list, func(pattern string) bool {
			return regexp.MustCompile(pattern).MatchString(name)
		})
	}
	p := newProcedure(t, name)
	steps := stepsOf(name)
	for i := 1; i < len(steps) && p.failure == "" && p.advice == nil; i++ {
		p.edit(p.linesOf(steps[i]))
		p.followStatus()
	}
	require.NoError(t, p.Err())
	if p.advice != nil {
		require.True(t, isIn(waitingProcedures), "waits: %q", p.advice)
		t.Logf("waits: %q", p.advice)
	}
}

// procedure is an operator who runs one combination.
type procedure struct {
	site
	words  []string
	dead   proto.ServerID // or 0
	old    *quorum.Config // the lines before the current step
	advice []string       // what the operator has needed

	restartAt Time // of the last server that has crashed
}

// newProcedure returns an ensemble that serves with the first lines, and has the past of its ids.
func newProcedure(t testing.TB, name string) *procedure {
	steps := stepsOf(name)
	all := idsIn(strings.Join(steps, "")).IDs()
	p := &procedure{site: site{script: newStoppedScript(t, *fromFlag, func(o *Options) {
		o.Voters = int(all[len(all)-1])
		if strings.HasSuffix(name, "no-heartbeats") {
			o.SlowFailover = math.MaxUint64
		}
	})}}
	for _, h := range p.hosts {
		h.keptOff = true
	}
	p.Start()
	if isStandalone(steps[0]) {
		p.config, p.words = p.linesOf(steps[0]), strings.Split(name, "/")
		epoch := proto.Epoch(strings.Count(steps[0], "r"))
		p.writeStandalone(p.host(idsIn(steps[0]).IDs()[0]), epoch)
		return p
	}
	voters, observers, _ := strings.Cut(steps[0], "+")
	past := steps[0]
	if added := addedIDs(steps).String(); strings.Contains(name, "voter-ids") {
		past = voters + added + "+" + observers
	} else if strings.Contains(name, "observer-ids") {
		past = voters + "+" + observers + added
	}
	p.config = p.linesOf(past)
	p.restart(idsIn(past).IDs()...)
	p.commit()
	if past != steps[0] {
		p.electAmong(idsIn(voters))
		if strings.Contains(name, "voter-ids") { // halving them would need the recovery command
			p.off(idsIn(past).IDs()...)
			p.forgetLineages()
		}
		p.edit(p.linesOf(steps[0]))
		p.commit()
	}
	p.words = strings.Split(name, "/")
	if first := idsIn(voters).IDs(); p.has("first-dead") {
		p.dead = first[0]
	} else if p.has("last-dead") {
		p.dead = first[len(first)-1]
	}
	if p.dead != 0 {
		p.off(p.dead)
		p.commit()
	}
	return p
}

// forgetLineages makes the directories look like those of zebu 0.9.0.
func (p *procedure) forgetLineages() {
	for _, h := range p.hosts {
		for _, name := range h.files(filenames.Ensemble) {
			require.NoError(p.t, errors.Join(h.disk.Remove(name), h.disk.SyncDir(dataDir)))
		}
	}
}

func (p *procedure) has(word string) bool { return slices.Contains(p.words, word) }

func (p *procedure) linesOf(step string) *quorum.Config {
	voters, _, _ := strings.Cut(step, "+")
	c := &quorum.Config{}
	for _, id := range idsIn(step).IDs() {
		m := p.newMember(p.host(id).index)
		m.Observer = !idsIn(voters).Has(id)
		c.Members = append(c.Members, m)
	}
	return c
}

// electAmong makes one of these servers the leader, by restarting the others.
func (p *procedure) electAmong(ids quorum.Set) {
	for try := 0; try < 10 && !ids.Has(p.currentLeader().id); try++ {
		leader := p.currentLeader().id
		p.off(leader)
		p.awaitCommit(2 * Second)
		p.restart(leader)
	}
}

// restart restarts servers with the current lines, and tries a write.
func (p *procedure) restart(ids ...proto.ServerID) {
	p.off(ids...)
	for _, id := range ids {
		if h := p.host(id); id != p.dead {
			h.config, h.keptOff, h.observer = p.config, false, p.config.Member(id).Observer
			h.start()
		}
	}
	p.Await(3*Second, p.allServe)
	p.awaitCommit(Second)
}

func (p *procedure) allServe() bool {
	return !slices.ContainsFunc(p.members(), func(h *Host) bool { return h.up && !h.m.Serving() })
}

// edit gives all servers the next lines. It stops the removed ones last, and discards their disks.
func (p *procedure) edit(next *quorum.Config) {
	p.old, p.config = p.config, next
	var added, kept, removed []proto.ServerID
	for _, h := range p.hosts {
		switch was, is := p.old.Member(h.id) != nil, next.Member(h.id) != nil; {
		case h.id == p.dead:
		case was && is:
			kept = append(kept, h.id)
		case was:
			removed = append(removed, h.id)
		case is:
			p.wipe(h.id, true)
			added = append(added, h.id)
		}
	}
	p.crashInFirstSync(added)
	p.interruptAtFirstAck()
	if p.has("full-stop") {
		p.off(slices.Concat(kept, removed)...)
	}
	if p.has("added-first") {
		p.restart(added...)
	}
	for i, id := range p.inRestartOrder(kept) {
		p.restart(id)
		if leader := p.newestLeader(); i == 0 && leader != nil && p.has("leader-crash") {
			p.crash(leader)
			p.awaitCommit(3 * Second)
		}
	}
	if p.has("added-last") {
		p.restartAdded(added)
	}
	p.off(removed...)
}

// restartAdded starts the servers that are added last: in turn after a standalone server, so that
// only some of them have its data at a crash.
func (p *procedure) restartAdded(ids []proto.ServerID) {
	if !strings.HasPrefix(p.words[0], "standalone") {
		p.restart(ids...)
		return
	}
	for _, id := range ids {
		p.restart(id)
	}
}

func (p *procedure) interruptAtFirstAck() {
	if !p.has("ack-crash") && !p.has("ack-lost") {
		return
	}
	p.hooks.sending = func(sender *Host, packet *proto.QuorumPacket) {
		if packet.Type != proto.PacketAck {
			return
		}
		p.hooks.sending = nil
		leader := p.host(sender.m.Leader())
		if p.has("ack-crash") {
			p.after(0, func() { p.crash(leader) })
			return
		}
		leader.Pause()
		p.after(Time(p.o.Tick)*Time(p.o.InitLimit+1)*Millisecond, leader.Resume)
	}
}

func (p *procedure) inRestartOrder(ids []proto.ServerID) []proto.ServerID {
	leader := p.newestLeader()
	if leader == nil || !slices.Contains(ids, leader.id) {
		return ids
	}
	ids = slices.DeleteFunc(ids, func(id proto.ServerID) bool { return id == leader.id })
	at := len(ids)
	if p.has("leader-first") {
		at = 0
	} else if p.has("leader-second") {
		at = min(1, at)
	}
	return slices.Insert(ids, at, leader.id)
}

func (p *procedure) crash(h *Host) {
	h.Crash(true)
	p.restartAt = p.now + Second
	p.at(p.restartAt, h.start)
}

func (p *procedure) crashInFirstSync(added []proto.ServerID) {
	p.hooks.sending = func(sender *Host, packet *proto.QuorumPacket) {
		isSync := packet.Type == proto.PacketSnap || packet.Type == proto.PacketDiff
		follows := func(id proto.ServerID) bool { return p.host(id).leaderLink != nil }
		if !isSync || !slices.ContainsFunc(added, follows) {
			return
		}
		p.hooks.sending = nil
		p.after(0, func() {
			for _, id := range added {
				if h := p.host(id); follows(id) && p.has("receiver-crash") {
					p.crash(h)
				} else if follows(id) && p.has("sender-crash") {
					p.breakLink(h) // or it would still get what is in flight
				}
			}
			if p.has("sender-crash") {
				p.crash(sender)
			}
		})
	}
}

// status returns the advice of 'zebu status' for all running servers.
func (p *procedure) status() []string {
	var running []memberinfo.Seen
	for _, h := range p.hosts {
		if !h.up {
			continue
		}
		r := h.m.Report()
		running = append(running, memberinfo.Seen{
			Address: p.name(h.node),
			Serves:  r.Serves,
			Remains: &memberinfo.RecoveryReport{
				ID:             r.ID,
				Standing:       r.Standing,
				Zxid:           r.Has.Zxid,
				Epoch:          r.Accepted,
				MayBeNew:       r.MayBeNew,
				MissingConsent: r.MissingConsent,
				VoterIDs:       h.m.Config().Voters().IDs(),
				LastVoters:     r.Census.Last.IDs(),
				LastAreGuess:   r.Census.IsGuess,
			},
		})
	}
	return memberinfo.Advise(running)
}

// followStatus does what the advice says before any recovery command, until all servers serve.
func (p *procedure) followStatus() {
	isDone := func() bool { return p.now > p.restartAt && p.allServe() }
	for range 4 {
		if (p.Await(10*Second, isDone) && p.awaitCommit(10*Second)) || p.failure != "" {
			return
		}
		lines := p.status()
		i := slices.IndexFunc(lines, p.follow)
		if i < 0 && needsRecovery.MatchString(strings.Join(p.words, "/")) {
			require.Contains(p.t, lines[len(lines)-1], "zebu recover --accept-loss")
			p.advice = append(p.advice, lines...)
			return
		}
		require.GreaterOrEqual(p.t, i, 0, "no way out: %q after %q\n%s",
			lines, p.advice, p.describe())
		p.advice = append(p.advice, lines[i])
	}
	p.t.Fatalf("the advice brings no leader: %q\n%s", p.advice, p.describe())
}

var (
	serversToStart = regexp.MustCompile(`(?:Start|start|may be on|and|or) server (\d)`)
	linesToRemove  = regexp.MustCompile(`server\.(\d)`)
)

// follow follows one line of advice, and reports whether that was possible.
func (p *procedure) follow(line string) bool {
	named := func(pattern *regexp.Regexp) (ids quorum.Set) {
		for _, match := range pattern.FindAllStringSubmatch(line, -1) {
			id, _ := strconv.Atoi(match[1])
			ids.Add(proto.ServerID(id))
		}
		return ids
	}
	toStart, toRemove := named(serversToStart), named(linesToRemove)
	toStart.Remove(p.dead)
	switch {
	case strings.Contains(line, "zebu recover"):
		return false
	case toStart.Len() > 0:
		for _, id := range toStart.IDs() {
			p.host(id).keptOff = false
			p.host(id).start()
		}
		return true
	case toRemove.Len() > 0:
		lines := slices.DeleteFunc(slices.Clone(p.config.Members), func(m quorum.Member) bool {
			return toRemove.Has(m.ID)
		})
		p.config = &quorum.Config{Members: lines}
	case strings.Contains(line, "Restore the old server lines") && p.config != p.old:
		p.config = p.old
	case strings.Contains(line, "with their old server lines"):
		require.Contains(p.t, line, fmt.Sprint("voters were ", p.old.Voters(), ", "))
		p.config = p.old
	default:
		return false
	}
	for _, h := range p.hosts {
		if p.config.Member(h.id) == nil {
			p.off(h.id)
		}
	}
	for _, h := range p.members() {
		p.restart(h.id)
	}
	return true
}
