package paxos

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestNewLeader checks that a leader proposes the values with the highest ballots and fills gaps.
func TestNewLeader(t *testing.T) {
	s := New(3, 3, []Record{{Promised: 4, Decided: []PValue{{1, 1, 10}}}})
	s.Campaign()
	r := s.Ready()
	require.EqualValues(t, 6, r.Record.Promised)
	require.Empty(t, r.Messages)
	require.EqualValues(t, 2, r.AfterSync[0].Slot)
	s.Recv(Message{Type: P1b, From: 1, Ballot: 6, Values: []PValue{{4, 2, 21}, {1, 5, 50}}})
	require.False(t, s.Propose(60), "the server proposes with one promise of three")
	s.Recv(Message{Type: P1b, From: 2, Ballot: 6, Values: []PValue{{2, 2, 20}, {2, 5, 51}}})
	s.Propose(60)
	want := []PValue{{6, 2, 21}, {6, 3, NoOp}, {6, 4, NoOp}, {6, 5, 51}, {6, 6, 60}}
	if got := s.Ready().Proposed; !slices.Equal(got, want) {
		t.Errorf("proposed %v, expected %v", got, want)
	}
	accepted := 0
	for s.Propose(70) {
		accepted++
	}
	if accepted != alpha-len(want) {
		t.Errorf("the leader took %d more commands without a decision", accepted)
	}
}

// TestAgreement loses, repeats and reorders messages, while servers restart and compete to lead.
func TestAgreement(t *testing.T) {
	decisions := 0
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		servers := []*Server{nil, New(1, 3, nil), New(2, 3, nil), New(3, 3, nil)}
		var disks [4][]Record
		var network []Message
		chosen := map[Slot]Command{}
		for step := 1; step < 2000; step++ {
			id := 1 + random.IntN(3)
			switch n := random.IntN(100); {
			case n < 1:
				servers[id] = New(id, 3, disks[id])
			case n < 3:
				servers[id].Campaign()
			case n < 6:
				servers[id].Tick()
			case n < 20:
				servers[id].Propose(Command(step))
			case len(network) > 0:
				i := random.IntN(len(network))
				id = network[i].To
				if n >= 30 {
					servers[id].Recv(network[i])
				}
				if n < 95 {
					network = slices.Delete(network, i, i+1)
				}
			}
			r := servers[id].Ready()
			disks[id] = append(disks[id], r.Record)
			network = append(append(network, r.Messages...), r.AfterSync...)
			for _, v := range r.Record.Decided {
				if c, ok := chosen[v.Slot]; ok && c != v.Command {
					t.Fatalf("seed %d: slot %d has commands %d and %d", seed, v.Slot, c, v.Command)
				}
				chosen[v.Slot] = v.Command
			}
		}
		decisions += len(chosen)
	}
	if decisions < 1000 {
		t.Errorf("only %d decisions were checked", decisions)
	}
}
