package sim

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/replica"
)

// keyScript is an ensemble whose key spaces a test makes differ.
type keyScript struct{ *script }

func newKeyScript(t *testing.T, seed uint64, change func(o *Options)) keyScript {
	s := keyScript{newScript(t, seed, func(o *Options) {
		o.EtcdUsers, o.SessionTimeout = 1, 30_000
		if change != nil {
			change(o)
		}
	})}
	s.keysMayDiffer = true
	s.await("some keys", func() bool { return s.users[0].done > 10 })
	s.awaitKeys(replica.KeysEqual, s.hosts...)
	return s
}

// spoil changes the key space of one server, as a bug or an operator could.
func (s keyScript) spoil(h *Host, how string) { h.rep.Etcd().SetAuth("spoiled", []byte(how)) }

func spoiled(h *Host) bool {
	_, found := h.rep.Etcd().Auth("spoiled")
	return found
}

func (s keyScript) awaitKeys(want replica.ComparisonResult, hosts ...*Host) {
	s.t.Helper()
	s.await(fmt.Sprint("key state ", want), func() bool {
		return !slices.ContainsFunc(hosts, func(h *Host) bool {
			return !h.m.Serving() || h.m.KeyComparison() != want
		})
	})
}

// call returns the answered call.
func (s keyScript) call(h *Host, c replica.Call) *replica.Call {
	s.t.Helper()
	pending := errors.New("no answer")
	c.Err = pending
	h.input(func() { h.m.Call(&c) })
	s.await("an answer", func() bool { return !errors.Is(c.Err, pending) })
	return &c
}

func (s keyScript) propose(h *Host, request mvcc.Message) *replica.Call {
	s.t.Helper()
	record, err := mvcc.NewRecord(request).Encode()
	require.NoError(s.t, err)
	return s.call(h, replica.Call{Kind: replica.Propose, Record: record})
}

// awaitRepair waits until no server has spoiled keys. The other servers must keep theirs.
func (s keyScript) awaitRepair() {
	s.t.Helper()
	s.await("the repair", func() bool { return !slices.ContainsFunc(s.hosts, spoiled) })
	s.awaitKeys(replica.KeysEqual, s.hosts...)
	s.finish()
}

func TestWrongKeysAreReplaced(t *testing.T) {
	tests := []struct {
		name   string
		voters int
		choose func(s keyScript) []*Host
	}{
		{"follower", 3, func(s keyScript) []*Host { return s.others(s.currentLeader())[:1] }},
		{"observer", 3, func(s keyScript) []*Host { return s.hosts[3:] }},
		{"observer of one voter", 1, func(s keyScript) []*Host { return s.hosts[1:] }},
		{"leader", 3, func(s keyScript) []*Host { return []*Host{s.currentLeader()} }},
		{"leader and follower", 5, func(s keyScript) []*Host {
			return []*Host{s.currentLeader(), s.others(s.currentLeader())[0]}
		}},
		{"leader and observer", 3, func(s keyScript) []*Host {
			return []*Host{s.currentLeader(), s.hosts[3]}
		}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			for seed := range uint64(5) {
				s := newKeyScript(t, seed,
					func(o *Options) { o.Voters, o.Observers = tt.voters, 1 })
				wrong := tt.choose(s)
				right := map[*Host]*mvcc.Store{}
				for _, h := range s.hosts {
					right[h] = h.rep.Etcd()
				}
				for _, h := range wrong {
					s.spoil(h, "the same")
					delete(right, h)
				}
				s.awaitRepair()
				for h, store := range right {
					if h.rep.Etcd() != store {
						t.Fatalf("seed %d: the keys of server %d were replaced", seed, h.id)
					}
				}
			}
		})
	}
}

// A server must not answer from its keys before the comparison that follows a synchronisation.
func TestKeysAreComparedBeforeTheyAreServed(t *testing.T) {
	for _, leader := range []bool{false, true} {
		s := newKeyScript(t, 1, nil)
		wrong := s.hosts[0]
		if leader {
			wrong = s.hosts[2]
		}
		s.users[0].idle = true
		s.RunUntil(s.now + Second) // with equal logs, server 3 wins
		for _, h := range s.hosts {
			h.Crash(false)
		}
		for _, h := range s.hosts {
			h.start()
		}
		s.spoil(wrong, "")
		for deadline := s.now + 10*Second; spoiled(wrong); s.RunUntil(s.now + Millisecond/4) {
			if s.now > deadline || s.Err() != nil {
				t.Fatal("no repair:", s.Err(), s.describe())
			}
			err := s.call(wrong, replica.Call{Kind: replica.ReadIndex}).Err
			if err == nil && spoiled(wrong) {
				t.Fatalf("server %d serves wrong keys as %v", wrong.id, wrong.m.State())
			}
		}
		s.awaitKeys(replica.KeysEqual, s.hosts...)
	}
}

func TestNoKeysAreReplacedWithoutAQuorum(t *testing.T) {
	for _, leaderIsWrong := range []bool{false, true} {
		s := newKeyScript(t, 1, nil)
		leader := s.currentLeader()
		follower, absent := s.others(leader)[0], s.others(leader)[1]
		const lease = 1 << 40
		s.propose(leader, &pb.LeaseGrantRequest{ID: lease, TTL: 3})
		absent.Crash(false)
		wrong, right := follower, leader
		if leaderIsWrong {
			wrong, right = leader, follower
		}
		s.spoil(wrong, "")
		s.awaitKeys(replica.KeysDisputed, leader, follower)
		s.RunUntil(s.now + 10*Second)
		s.write(s.clients[0], 0) // znodes are still served
		for _, h := range []*Host{leader, follower} {
			for _, kind := range []replica.CallKind{replica.ReadIndex, replica.Renew} {
				if err := s.call(h, replica.Call{Kind: kind}).Err; !errors.Is(err, mvcc.ErrKeysDiffer) {
					t.Errorf("server %d answers call %d with %v", h.id, kind, err)
				}
			}
		}
		if !spoiled(wrong) || spoiled(right) {
			t.Fatal("a key space was replaced")
		}
		absent.start()
		s.await("the repair", func() bool { return !slices.ContainsFunc(s.hosts, spoiled) })
		s.awaitKeys(replica.KeysEqual, s.hosts...)
		c := s.call(right, replica.Call{Kind: replica.Renew, Lease: lease})
		assert.EqualValues(t, 3, c.Value, "a lease has expired while it could not be renewed")
		s.finish()
	}
}

func TestThreeDifferentKeySpaces(t *testing.T) {
	s := newKeyScript(t, 1, nil)
	stores := map[*Host]*mvcc.Store{}
	for _, h := range s.hosts {
		s.spoil(h, fmt.Sprint(h.id))
		stores[h] = h.rep.Etcd()
	}
	s.awaitKeys(replica.KeysDisputed, s.hosts...)
	s.currentLeader().Pause()
	s.RunUntil(s.now + 5*Second)
	for _, h := range s.hosts {
		h.Resume()
	}
	s.awaitKeys(replica.KeysDisputed, s.hosts...)
	for h, store := range stores {
		if h.rep.Etcd() != store {
			t.Errorf("the keys of server %d were replaced", h.id)
		}
	}
}

// An ordinary snapshot must not decide the question either, not even for an empty member.
func TestSnapshotDoesNotSpreadDisputedKeys(t *testing.T) {
	for _, empty := range []bool{false, true} {
		s := newKeyScript(t, 1, func(o *Options) { o.SnapSync = true })
		leader := s.currentLeader()
		follower, absent := s.others(leader)[0], s.others(leader)[1]
		absent.Crash(false)
		if empty {
			absent.LoseDisk()
		}
		s.spoil(leader, "")
		s.awaitKeys(replica.KeysDisputed, leader, follower)
		absent.start()
		s.await("a refusal", absent.m.RefusesKeys)
		s.breakLink(follower)
		s.await("a refusal",
			func() bool { return follower.m.RefusesKeys() || leader.m.RefusesKeys() })
		if spoiled(follower) || spoiled(absent) || !spoiled(leader) {
			t.Error("a key space was replaced")
		}
	}
}

// A voter that has the leader's keys may take its snapshot, and so decides the question.
func TestSnapshotWithEqualKeys(t *testing.T) {
	s := newKeyScript(t, 1, func(o *Options) { o.SnapSync = true })
	s.users[0].idle = true
	s.await("no more changes", func() bool { return s.users[0].op == nil && leasesEnded(s.hosts) })
	s.RunUntil(s.now + Second)
	leader := s.currentLeader()
	wrong, absent := s.others(leader)[0], s.others(leader)[1]
	absent.Crash(false)
	s.RunUntil(s.now + 2*Second)
	s.spoil(wrong, "")
	s.awaitKeys(replica.KeysDisputed, leader, wrong)
	absent.start()
	s.await("the repair", func() bool { return !spoiled(wrong) })
	s.awaitKeys(replica.KeysEqual, s.hosts...)
}

// A follower's agreement from before the leader went wrong must not make a quorum.
func TestOldReportsDoNotCount(t *testing.T) {
	s := newKeyScript(t, 1, nil)
	leader := s.currentLeader()
	fast, slow := s.others(leader)[0], s.others(leader)[1]
	store := fast.rep.Etcd()
	slow.Pause()
	s.propose(leader, &pb.LeaseGrantRequest{ID: 1 << 40, TTL: 3})
	s.spoil(leader, "")
	s.awaitKeys(replica.KeysUnchecked, leader)
	s.RunUntil(s.now + 200*Millisecond)
	slow.Resume()
	s.awaitRepair()
	if fast.rep.Etcd() != store {
		t.Error("the right keys were replaced")
	}
}

// A follower has agreed with the leader's keys before they went wrong at the same zxid. That must
// not make them the keys of a quorum, even after further transactions.
func TestOldAgreementStaysOutdated(t *testing.T) {
	s := newKeyScript(t, 1, nil)
	leader, c := s.currentLeader(), s.clients[0]
	witness, late := s.others(leader)[0], s.others(leader)[1]
	s.users[0].idle = true
	s.move(c, leader)
	s.await("the end of the leases", func() bool { return s.users[0].op == nil && leasesEnded(s.hosts) })
	s.RunUntil(s.now + Second)

	s.Cut(late.node, leader.node)
	s.spoil(leader, "alone")
	s.awaitKeys(replica.KeysUnchecked, leader)
	s.write(c, 0)
	s.RunUntil(s.now + 400*Millisecond)
	if spoiled(witness) {
		t.Fatalf("server %d has got the leader's wrong keys, want its own", witness.id)
	}
	s.HealAll()
	s.await("the repair", func() bool { return !slices.ContainsFunc(s.hosts, spoiled) })
}
