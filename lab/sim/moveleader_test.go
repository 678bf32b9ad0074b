package sim

import (
	"errors"
	"flag"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/test/harness/level"
)

var movesFlag = flag.Uint64("sim.moves", 20, "number of seeds for TestMoveLeaderUnderFaults")

// mover transfers the leadership from time to time. Meanwhile it puts keys, and keeps the result of
// each put.
type mover struct {
	*World
	every Time
	moves []*replica.Call
	puts  []*replica.Call // the i-th one puts key m<i>
	ended bool
}

// move asks the leader to transfer leadership to a random voter.
func (m *mover) move() {
	if m.ended {
		return
	}
	m.after(m.every/2+Time(m.intn(int(m.every))), m.move)
	for _, h := range m.hosts {
		if h.up && !h.paused && h.m != nil && h.m.Serving() && h.m.State() == proto.Leading {
			call := &replica.Call{Transfer: &replica.Transfer{To: m.hosts[m.intn(m.o.Voters)].id}}
			m.moves = append(m.moves, call)
			m.tracef("server %d is asked to transfer leadership to %d", h.id, call.Transfer.To)
			h.input(func() { h.m.Call(call) })
		}
	}
}

// put puts a new key at a random server.
func (m *mover) put() {
	if m.ended {
		return
	}
	m.after(Time(m.intn(int(40*Millisecond+2*m.o.Fsync))), m.put)
	h := m.hosts[m.intn(len(m.hosts))]
	if !h.up || h.paused || h.m == nil || m.o.EtcdUsers == 0 {
		return
	}
	m.putAt(h)
}

func (m *mover) putAt(h *Host) *replica.Call {
	record, err := mvcc.NewRecord(&pb.PutRequest{Key: fmt.Appendf(nil, "m%d", len(m.puts))}).Encode()
	if err != nil {
		m.recordFailure("%v", err)
	}
	call := &replica.Call{Kind: replica.Propose, Record: record}
	m.puts = append(m.puts, call)
	h.input(func() { h.m.Call(call) })
	return call
}

// verify compares the keys with the results of the puts. If a put was refused, a client may
// repeat it, so it must not have been applied.
func (m *mover) verify(t *testing.T) (done, refused, unknown int) {
	t.Helper()
	for _, h := range m.members() {
		store := h.rep.Etcd()
		for i, call := range m.puts {
			resp, err := store.Range(&pb.RangeRequest{Key: fmt.Appendf(nil, "m%d", i)})
			switch {
			case err != nil:
				t.Fatal(err)
			case call.Err == nil && call.Result.Revision > 0:
				done++
				if len(resp.Kvs) != 1 || resp.Kvs[0].ModRevision != call.Result.Revision {
					t.Fatalf("server %d: m%d was put at revision %d, and is %v", h.id, i, call.Result.Revision, resp.Kvs)
				}
			case call.Err != nil && !errors.Is(call.Err, mvcc.ErrUnknown):
				refused++
				if len(resp.Kvs) != 0 {
					t.Fatalf("server %d: m%d was not proposed, and is %v", h.id, i, resp.Kvs)
				}
			default:
				unknown++
			}
		}
	}
	return done, refused, unknown
}

// TestMoveLeader transfers the leadership in an ensemble without faults. Each transfer must need
// only one election, and the chosen server must win.
func TestMoveLeader(t *testing.T) {
	for _, voters := range []int{2, 3, 5} {
		s := newScript(t, uint64(voters), func(o *Options) {
			o.Voters, o.Observers, o.Clients, o.EtcdUsers, o.SessionTimeout = voters, 1, 3, 3, 10_000
		})
		for _, c := range s.clients {
			c.idle = false
			c.scheduleRequest()
		}
		m := &mover{World: s.World}
		m.put()
		s.await("the first put", func() bool { return len(m.puts) > 0 && m.puts[0].Result.Revision > 0 })
		var longest Time
		for i := range 6 * voters {
			s.RunUntil(s.now + Time(s.intn(int(300*Millisecond))))
			from := s.currentLeader()
			to := s.hosts[(from.index+1+i%(voters-1))%voters]
			epoch := from.m.Vote().Epoch
			call := &replica.Call{Transfer: &replica.Transfer{To: to.id}}
			from.input(func() { from.m.Call(call) })
			start := s.now
			s.await(fmt.Sprintf("server %d leads", to.id), func() bool {
				require.NoError(t, call.Err, "from %d to %d", from.id, to.id)
				return s.allServing() && from.m.State() != proto.Leading
			})
			longest = max(longest, s.now-start)
			if got := s.currentLeader(); got != to || got.m.Vote().Epoch != epoch+1 {
				t.Fatalf("server %d leads epoch %d; server %d led epoch %d and its successor was %d", got.id, got.m.Vote().Epoch, from.id, epoch, to.id)
			}
		}
		m.ended = true
		s.finish()
		done, refused, unknown := m.verify(t)
		assert.NotZero(t, done)
		assert.LessOrEqual(t, unknown, 0)
		t.Logf("%d voters: longest %v, %d puts done, %d refused", voters, longest, done, refused)
	}
}

// A server that gets a snapshot in an epoch without transactions has the first zxid of that epoch.
// Its history is no newer than the others, so it must not win against the successor.
func TestMoveLeaderInEmptyEpoch(t *testing.T) {
	s := newScript(t, 1, func(o *Options) { o.Clients = 0 })
	from := s.currentLeader()
	late, to := s.others(from)[0], s.others(from)[1]
	late.Crash(false)
	late.start()
	s.await("service", s.allServing)
	if got, other := late.rep.Applied(), to.rep.Applied(); got <= other {
		t.Fatalf("the restarted server is at %v, want more than %v", got, other)
	}

	from.input(func() { from.m.Call(&replica.Call{Transfer: &replica.Transfer{To: to.id}}) })
	s.await("another leader", func() bool {
		return s.allServing() && from.m.State() != proto.Leading
	})
	if got := s.currentLeader(); got != to {
		t.Errorf("server %d leads, want %d", got.id, to.id)
	}
	s.finish()
}

// A follower that loses its link votes for itself before it returns to its leader. That vote is out
// of date in the election after a transfer, and must not win against the successor.
func TestMoveLeaderAfterReturnOfAFollower(t *testing.T) {
	s := newScript(t, 1, nil)
	s.write(s.clients[0], 0)
	s.await("the logs", s.isSettled)
	from := s.currentLeader()
	to, returned := s.others(from)[0], s.others(from)[1]
	s.reconnect(returned)
	s.startTransfer(to)
	s.awaitServers(s.check.epoch)
	if got := s.currentLeader(); got != to {
		t.Errorf("server %d leads, want %d", got.id, to.id)
	}
	s.finish()
}

// TestMoveLeaderUnderFaults transfers the leadership while random faults happen.
func TestMoveLeaderUnderFaults(t *testing.T) {
	t.Parallel()
	first, last := *fromFlag, *fromFlag+*movesFlag-1
	if *seedFlag != 0 {
		first, last = *seedFlag, *seedFlag
	} else if !level.Long() {
		last = first + 2
	}
	var moved, aborted, done, refused, unknown int
	for seed := first; seed <= last; seed++ {
		p := NewPlan(seed)
		p.Options.EtcdUsers = max(1, p.Options.EtcdUsers)
		// the test adds more load than the plan assumes
		p.Options.Pipeline, p.Options.InitLimit = min(5, p.Options.Pipeline), 10
		w := NewWorld(seed, p.Options)
		m := &mover{World: w, every: 700 * Millisecond}
		w.traceOnFailure(t)
		w.Start()
		m.move()
		m.put()
		for i := range p.Faults {
			f := p.Faults[i]
			w.at(f.At, func() { w.injectFault(&f, p.Long) })
		}
		w.hooks.role = w.crashNewRole
		if w.RunUntil(p.Length) {
			m.ended = true
			w.checkRecovery(true)
		}
		if w.Err() != nil {
			t.Fatalf("%v\nrerun: go test ./lab/sim -run TestMoveLeaderUnderFaults -sim.seed=%d -sim.trace",
				w.Err(), seed)
		}
		d, r, u := m.verify(t)
		done, refused, unknown = done+d, refused+r, unknown+u
		for _, call := range m.moves {
			switch {
			case errors.Is(call.Err, replica.ErrTransferAborted):
				aborted++
			case call.Err == nil:
				moved++
			}
		}
	}
	t.Logf("%d transfers completed, %d aborted; summed over the servers, %d puts were done, %d refused, %d have an unknown result", moved, aborted, done, refused, unknown)
	if last-first >= 19 && (moved == 0 || aborted == 0 || refused == 0) {
		t.Error("want at least one completed transfer, one aborted transfer and one refused put")
	}
}
