package server

import (
	"context"
	"errors"
	"io"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"zebu/mvcc"
	"zebu/replica"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/server/internal/inbox"
	"zebu/server/internal/keyspace"
	"zebu/test/harness/memnet"
	"zebu/test/harness/must"
	"zebu/test/harness/zktest"
)

// gatewayNode adapts a server for the gateway, as package daemon does.
type gatewayNode struct{ *Server }

func (n gatewayNode) OpenWatches() gateway.Watches { return n.Server.OpenWatches() }
func (n gatewayNode) Metrics(io.Writer) error      { return nil }

var propose = gatewaytest.Propose

func errorOnly[T any](_ T, err error) error { return err }

// loopCall is a method of the etcd API that goes to the loop.
type loopCall struct {
	name     string
	kind     replica.CallKind // 0 for a reconfiguration or a leadership transfer
	isChange bool
	call     func(context.Context, *Server) error
}

func (c loopCall) isTransfer() bool { return c.name == "MoveLeader" }

var loopCalls = []loopCall{
	{"Propose", replica.Propose, true, func(ctx context.Context, s *Server) error {
		return errorOnly(propose(ctx, s, mvcc.NewRecord(&pb.PutRequest{Key: []byte("k")})))
	}},
	{"Reconfigure", 0, true, func(ctx context.Context, s *Server) error {
		return errorOnly(s.Reconfigure(ctx, "", "9"))
	}},
	{"MoveLeader", 0, true, func(ctx context.Context, s *Server) error {
		return s.MoveLeader(ctx, 9)
	}},
	{"ReadIndex", replica.ReadIndex, false, func(ctx context.Context, s *Server) error {
		return s.ReadIndex(ctx)
	}},
	{"Renew", replica.Renew, false, func(ctx context.Context, s *Server) error {
		return errorOnly(s.Renew(ctx, 1))
	}},
	{"Remaining", replica.Remaining, false, func(ctx context.Context, s *Server) error {
		return errorOnly(s.Remaining(ctx, 1))
	}},
	{"EtcdURLs", replica.ClientURLs, false, func(ctx context.Context, s *Server) error {
		return errorOnly(s.EtcdURLs(ctx))
	}},
}

func TestEveryCallOfTheGatewayIsListed(t *testing.T) {
	local := []string{"Snapshot", "Defragment"} // they need no leader
	for m := range reflect.TypeFor[gateway.Node]().Methods() {
		mayWait := m.Type.NumIn() > 0 && m.Type.In(0) == reflect.TypeFor[context.Context]()
		isNamed := func(c loopCall) bool { return c.name == m.Name }
		if mayWait && !slices.ContainsFunc(loopCalls, isNamed) && !slices.Contains(local, m.Name) {
			t.Errorf("%s is not in loopCalls: decide when it is held back and repeated", m.Name)
		}
	}
}

// playedLoop is a member whose loop hangs. The test answers its calls.
type playedLoop struct {
	*Server
	t *testing.T
}

func playLoop(t *testing.T) playedLoop {
	s, _ := startServer(t, hangingConfigs(t, 1, "tickTime=60000")[0]) // the hang is no stall
	awaitServing(t, s)
	s.hangLoop(t, false)
	return playedLoop{s, t}
}

func (p playedLoop) begin(ctx context.Context, c loopCall) <-chan error {
	ended := make(chan error, 1)
	go func() { ended <- c.call(ctx, p.Server) }()
	return ended
}

// next returns the next call that reaches the loop, or else the error with which its caller ends.
func (p playedLoop) next(ended <-chan error) (*etcdCall, error) {
	p.t.Helper()
	for {
		select {
		case <-p.loop.in.Woken():
			for _, it := range p.loop.in.Take() {
				if it.Kind == inbox.Call {
					return it.Call.Caller.(*etcdCall), nil
				}
			}
		case err := <-ended:
			return nil, err
		case <-time.After(zktest.Timeout):
			p.t.Fatal("a call neither reaches the loop nor ends")
		}
	}
}

// send begins a call, and waits until the loop has it.
func (p playedLoop) send(ctx context.Context, c loopCall) (*etcdCall, <-chan error) {
	p.t.Helper()
	ended := p.begin(ctx, c)
	sent, err := p.next(ended)
	if sent == nil || sent.Kind != c.kind || (sent.Transfer != nil) != c.isTransfer() {
		p.t.Fatalf("%s: got %+v and %v, want a call for the loop", c.name, sent, err)
	}
	return sent, ended
}

func (c *etcdCall) answer(err error) {
	c.Err = err
	c.done <- struct{}{}
}

var errLastAnswer = errors.New("the answer to the last attempt")

// Only ErrNoLeader promises that a change has had no effect.
func TestWhichAnswersOfTheLoopRepeatACall(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		p := playLoop(t)
		answers := []error{
			mvcc.ErrNoLeader, mvcc.ErrFenced, mvcc.ErrUnknown, mvcc.ErrMixedEnsemble,
			mvcc.ErrKeysDiffer,
		}
		for _, c := range loopCalls {
			for i := range 2 * len(answers) {
				answer, retries := answers[i/2], i%2 // for a first attempt, and for a retry
				repeats := answer == mvcc.ErrNoLeader || (answer == mvcc.ErrFenced && !c.isChange)
				wantAttempts, wantErr := 1, answer
				switch {
				case repeats && c.isTransfer():
					wantErr = rpctypes.ErrGRPCNotLeader
				case repeats:
					wantAttempts, wantErr = 3, errLastAnswer
				}
				sent, ended := p.send(t.Context(), c)
				if retries > 0 && !c.isTransfer() {
					sent.answer(mvcc.ErrNoLeader)
					sent = must.Get(p.next(ended))(t)
				}
				attempts, err := 0, error(nil)
				for ; sent != nil; attempts++ {
					sent.answer([]error{answer, answer, errLastAnswer}[attempts])
					sent, err = p.next(ended)
				}
				if attempts != wantAttempts || err != wantErr {
					t.Errorf("%s after %q: got %d attempts and %v, want %d and %v",
						c.name, answer, attempts, err, wantAttempts, wantErr)
				}
			}
		}
	})
}

// troubles are the states in which a member sends etcd clients to another one.
var troubles = map[string]func(*Server){
	"cut off": func(s *Server) { s.loop.contact.at.Store(int64(s.env.Now() - 2*leaderAbsence)) },
	"disk hangs": func(s *Server) {
		role := *s.loop.role.Load()
		role.serving = false
		s.loop.role.Store(&role)
		s.loop.diskHangs.Store(true)
	},
	"stalled": func(s *Server) { s.progress.Record(s.env.Now() - 2*s.progress.Limit) },
}

// Clients repeat a write after these errors, so the loop must never get the call.
func TestMemberInTroubleRefusesCallsBeforeItsLoop(t *testing.T) {
	t.Parallel()
	for name, begin := range troubles {
		memnet.Run(t, name, func(t *testing.T) {
			p := playLoop(t)
			first, retry := p.send(t.Context(), loopCalls[0])
			begin(p.Server)
			first.answer(mvcc.ErrNoLeader)
			want := keyspace.ErrTryElsewhere
			if name == "stalled" {
				want = errStalled
			}
			calls := map[string]<-chan error{"a retry": retry}
			for _, c := range loopCalls {
				if !c.isTransfer() || name == "stalled" { // it may help
					calls[c.name] = p.begin(t.Context(), c)
				}
			}
			for name, ended := range calls {
				if sent, err := p.next(ended); sent != nil || err != want {
					t.Fatalf("%s: got %v and the call %+v, want only %v", name, err, sent, want)
				}
			}
			if items := p.loop.in.Take(); len(items) > 0 {
				t.Errorf("the loop has got %+v, want nothing", items[0].Call)
			}
		})
	}
}

// A change that the loop has may still be committed, even if an earlier attempt had no effect.
// Other calls go to another member.
func TestTroubleRefusesNoChangeThatTheLoopHas(t *testing.T) {
	t.Parallel()
	for name, begin := range troubles {
		memnet.Run(t, name, func(t *testing.T) {
			p := playLoop(t)
			var checks []func()
			for _, c := range loopCalls {
				for retries := range 3 {
					if retries > 0 && c.isTransfer() {
						break
					}
					sent, ended := p.send(t.Context(), c)
					for range retries {
						sent.answer(mvcc.ErrNoLeader)
						sent = must.Get(p.next(ended))(t)
					}
					checks = append(checks, func() {
						want := keyspace.ErrTryElsewhere
						if c.isChange || name == "stalled" {
							want = errLastAnswer
						}
						sent.answer(errLastAnswer)
						assert.Equal(t, want, <-ended, "%s after %d retries", c.name, retries)
					})
				}
			}
			begin(p.Server)
			memnet.Sleep(2 * checkInterval)
			for _, check := range checks {
				check()
			}
		})
	}
}

// Retries do not extend the timeout of a call.
func TestRetriesEndAtTheRequestTimeout(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		p := playLoop(t)
		began := time.Now()
		sent, ended := p.send(t.Context(), loopCalls[0])
		var err error
		for sent != nil && time.Since(began) < 2*keyspace.RequestTimeout {
			sent.answer(mvcc.ErrNoLeader)
			sent, err = p.next(ended)
		}
		assert.Equal(t, rpctypes.ErrGRPCTimeout, err)
		assert.Equal(t, keyspace.RequestTimeout, time.Since(began))
	})
}

// Calls are reused, but not while the loop may answer them.
func TestAnswerToAnAbandonedCallReachesNoOther(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		p := playLoop(t)
		for _, c := range loopCalls {
			ctx, cancel := context.WithCancel(t.Context())
			abandoned, ended := p.send(ctx, c)
			cancel()
			if err := <-ended; err != context.Canceled {
				t.Fatalf("%s: got %v, want %v", c.name, err, context.Canceled)
			}
			sent, ended := p.send(t.Context(), c)
			if sent == abandoned {
				t.Fatalf("%s: the next call has the memory of the abandoned one", c.name)
			}
			abandoned.answer(mvcc.ErrNoLeader)
			sent.answer(errLastAnswer)
			if again, err := p.next(ended); again != nil || err != errLastAnswer {
				t.Fatalf("%s: got %v and the attempt %+v, want %v", c.name, err, again,
					errLastAnswer)
			}
		}
	})
}

// A full disk refuses what adds keys, so that clients can still make room.
func TestWhichWritesNeedDiskSpace(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		p, key := playLoop(t), []byte("k")
		p.keys.SetEnsembleSpace(replica.SpaceExhausted)
		put := &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key}}
		for r, isRefused := range map[mvcc.Message]bool{
			put.RequestPut: true,
			&pb.TxnRequest{Failure: []*pb.RequestOp{{Request: put}}}: true,
			&pb.LeaseGrantRequest{TTL: 60}:                           true,

			&pb.TxnRequest{}:                   false,
			&pb.DeleteRangeRequest{Key: key}:   false,
			&pb.CompactionRequest{Revision: 1}: false,
			&pb.LeaseRevokeRequest{ID: 1}:      false,
			&pb.AlarmRequest{}:                 false,
			&pb.AuthRoleAddRequest{Name: "r"}:  false,
		} {
			ended := make(chan error, 1)
			go func() { ended <- errorOnly(propose(t.Context(), p, mvcc.NewRecord(r))) }()
			sent, err := p.next(ended)
			if sent != nil {
				sent.answer(nil)
			}
			if (err == mvcc.ErrNoSpace) != isRefused || (sent == nil) != isRefused {
				t.Errorf("%T: got %v, sent: %t; want a refusal: %t", r, err, sent != nil, isRefused)
			}
		}
	})
}
