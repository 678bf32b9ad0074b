package pbft

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func start(id int, disk []Record) *Replica {
	return New(Config{ID: id, Replicas: 4, Timeout: 4, Interval: 4}, disk)
}

func signed(id int, m Message) *Message {
	m.Replica, m.Signer = id, id
	return &m
}

func certificate(v View, n Seq, d Digest, backups ...int) *Certificate {
	m := Message{Type: PrePrepare, View: v, Seq: n, Digest: d}
	c := &Certificate{PrePrepare: signed(int(v), m)}
	m.Type = Prepare
	for _, id := range backups {
		c.Prepares = append(c.Prepares, signed(id, m))
	}
	return c
}

func viewChange(id int, p ...*Certificate) *Message {
	return signed(id, Message{Type: ViewChange, View: 3, P: p})
}

func TestQuorum(t *testing.T) {
	for n := 1; n <= 15; n++ {
		if f, q := MaxFaulty(n), Quorum(n); 2*q-n <= f || q > n-f || (n == 3*f+1 && q != 2*f+1) {
			t.Errorf("%d replicas: f is %d, a quorum %d; "+
				"want quorums that share f+1 and are within n-f", n, f, q)
		}
	}
}

// TestNormalCase checks that only matching votes of different replicas count.
func TestNormalCase(t *testing.T) {
	r := start(2, nil)
	for i, step := range []struct {
		from           int
		t              Type
		d              Digest
		sent, executed int
	}{
		{1, PrePrepare, 7, 4, 0}, {1, PrePrepare, 8, 0, 0},
		{2, Prepare, 7, 0, 0}, {1, Prepare, 7, 0, 0}, {4, Prepare, 8, 0, 0}, {3, Prepare, 7, 4, 0},
		{2, Commit, 7, 0, 0}, {3, Commit, 7, 0, 0}, {3, Commit, 7, 0, 0}, {4, Commit, 8, 0, 0},
		{1, Commit, 7, 0, 1},
	} {
		r.Recv(signed(step.from, Message{Type: step.t, View: 1, Seq: 1, Digest: step.d, ClientSigned: true}))
		if sent := len(r.Ready().Messages); sent != step.sent || len(r.Executed()) != step.executed {
			t.Fatalf("step %d: sent %d messages, executed %v; want %d and %d",
				i, sent, r.Executed(), step.sent, step.executed)
		}
	}
}

func TestLimits(t *testing.T) {
	primary, backup := start(1, nil), start(2, nil)
	for d := range Digest(maxWaiting + 5) {
		primary.Submit(d + 1)
	}
	assert.EqualValues(t, 8, primary.assigned)
	assert.Len(t, primary.waiting, maxWaiting)
	backup.Recv(signed(1, Message{Type: PrePrepare, View: 1, Seq: 9, Digest: 1, ClientSigned: true}))
	assert.Empty(t, backup.log,
		"the backup has accepted a sequence number above the high water mark")
}

// TestNewView checks that the highest view wins and that gaps get the null request.
func TestNewView(t *testing.T) {
	r := start(3, nil)
	r.Recv(viewChange(1, certificate(1, 1, 10, 2, 3), certificate(1, 3, 30, 2, 3)))
	v, _ := r.View()
	require.EqualValues(t, 1, v, "one replica has caused a view change")
	r.Recv(viewChange(2, certificate(2, 1, 11, 3, 4)))
	r.Recv(viewChange(4, certificate(1, 1, 10, 2, 3)))
	var got []Digest
	for _, m := range r.newView.O {
		got = append(got, m.Digest)
	}
	if want := []Digest{11, Null, 30}; !slices.Equal(got, want) {
		t.Errorf("O is %v, expected %v", got, want)
	}
}

func TestRejections(t *testing.T) {
	v := []*Message{viewChange(1, certificate(1, 1, 10, 2, 3)), viewChange(2), viewChange(3)}
	var c []*Message
	for id := 1; id <= 3; id++ {
		c = append(c, signed(id, Message{Type: Checkpoint, Seq: 4}))
	}
	for reason, m := range map[string]*Message{
		"signature":       {Type: Commit, View: 1, Seq: 1, Replica: 2, Signer: 1},
		"no client":       signed(1, Message{Type: PrePrepare, View: 1, Seq: 1, Digest: 5}),
		"not the primary": signed(2, Message{Type: PrePrepare, View: 1, Seq: 1, ClientSigned: true}),
		"without proof":   viewChange(2, certificate(1, 1, 10, 2, 2)),
		"no quorum":       signed(3, Message{Type: NewView, View: 3, V: v[1:]}),
		"do not follow":   signed(3, Message{Type: NewView, View: 3, V: v}),
		"has no proof":    signed(1, Message{Type: State, Seq: 4, C: c[1:]}),
		"digest":          signed(1, Message{Type: State, Seq: 4, C: c, Executed: []Digest{1, 2, 3, 4}}),
	} {
		r := start(4, nil)
		r.Recv(m)
		got := r.Ready()
		assert.Empty(t, got.Records)
		require.Len(t, got.Rejected, 1)
		assert.Contains(t, got.Rejected[0].Reason, reason)
	}
}

// TestAgreement loses, repeats and reorders messages, and restarts replicas. Replica 1 is faulty:
// two processes have its key, and they lose their disks when they restart.
func TestAgreement(t *testing.T) {
	executed, views := 0, View(0)
	for seed := range uint64(40) {
		random := rand.New(rand.NewPCG(seed, 0))
		replicas := []*Replica{start(1, nil), start(1, nil), start(2, nil), start(3, nil), start(4, nil)}
		var disks [5][]Record
		var network []Envelope
		var history []Digest
		for step := range 10000 {
			id := random.IntN(5)
			switch n := random.IntN(1000); {
			case n < 1:
				replicas[id] = start(max(id, 1), disks[id])
			case n < 15:
				replicas[id].Submit(Digest(1 + step/200 + random.IntN(3)))
			case n < 35 || len(network) == 0:
				replicas[id].Tick()
			default:
				i := random.IntN(len(network))
				id = network[i].To
				if n >= 100 {
					replicas[id].Recv(network[i].Message)
				}
				if n < 970 {
					network = slices.Delete(network, i, i+1)
				}
			}
			ready := replicas[id].Ready()
			for _, e := range ready.Messages {
				network = append(network, e)
				if e.To == 1 {
					network = append(network, Envelope{0, e.Message})
				}
			}
			if id < 2 {
				continue
			}
			disks[id] = append(disks[id], ready.Records...)
			own := replicas[id].Executed()
			history = append(history, own[min(len(own), len(history)):]...)
			if !slices.Equal(own, history[:len(own)]) {
				t.Fatalf("seed %d: replica %d executed %v, others %v", seed, id, own, history)
			}
		}
		executed, views = executed+len(history), views+replicas[2].view-1
	}
	assert.GreaterOrEqual(t, executed, 400)
	assert.GreaterOrEqual(t, views, View(40))
}
