package gateway_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"zebu/mvcc"
)

var (
	errStalled = status.Error(codes.Unavailable, "etcdserver: server makes no progress")
	errPending = status.Error(codes.Unavailable, "zebu: another reconfiguration is in progress")
)

// eachWrite calls test for each kind of write, with each kind of client.
func eachWrite(t *testing.T, test func(w *write)) {
	for name, call := range map[string]func(*rig, *callKind) error{
		"gRPC": (*rig).callGRPC,
		"Go":   (*rig).callGo,
		"JSON": (*rig).callJSON,
	} {
		withRig(t, func(g *rig) {
			for _, k := range callKinds {
				if k.has(isWrite) {
					test(&write{g, k, name, call})
				}
			}
		})
	}
}

// write is a kind of write of a kind of client.
type write struct {
	*rig
	callKind
	client string
	call   func(*rig, *callKind) error
}

// expect makes the call. It checks the error, and how often the node has executed the change.
func (w *write) expect(f fault, wantErr error, wantExecuted int64) {
	w.t.Helper()
	w.node.sent.Store(0)
	w.node.executed.Store(0)
	w.node.fault.Store(&f)
	err := w.call(w.rig, &w.callKind)
	wantErr = w.asSeen(wantErr)
	if executed := w.node.executed.Load(); !errors.Is(err, wantErr) || executed != wantExecuted {
		w.t.Errorf("%s, %s client, %d times %q: got %v and %d executions, want %v and %d",
			w.method, w.client, f.times, fmt.Sprint(f.err), err, executed, wantErr, wantExecuted)
	}
}

// The node executes the write, and reports that it does not know the result. Neither the gateway
// nor etcd's client may send it again.
func TestWriteWithUnknownResultIsNotRepeated(t *testing.T) {
	for _, unknown := range []error{
		mvcc.ErrUnknown, mvcc.ErrFenced, rpctypes.ErrGRPCTimeout, rpctypes.ErrGRPCStopped,
		status.Error(codes.Unavailable, "a reason that the gateway does not know"),
	} {
		eachWrite(t, func(w *write) { w.expect(fault{unknown, true, 1}, unknown, 1) })
	}
}

// A client that gets a refusal may rely on it. Short refusals do not reach the client.
func TestRefusedWriteIsExecutedAtMostOnce(t *testing.T) {
	const short, long = 2, 12 // the gateway makes five attempts
	for _, refusal := range []error{errTryElsewhere, errStalled} {
		eachWrite(t, func(w *write) {
			switch {
			case w.method == maintenanceAPI+"MoveLeader": // only this server can do that
				if w.client != "Go" {
					w.expect(fault{refusal, false, 1}, refusal, 0)
				}
			case w.client == "Go": // the client makes further attempts
				w.expect(fault{refusal, false, long}, nil, 1)
			default:
				w.expect(fault{refusal, false, long}, rpctypes.ErrGRPCTimeout, 0)
				w.expect(fault{refusal, false, short}, nil, 1)
			}
		})
	}
}

func TestOtherRefusalsOfWritesAreFinal(t *testing.T) {
	eachWrite(t, func(w *write) {
		for _, refusal := range []error{
			mvcc.ErrNoLeader, mvcc.ErrNoSpace, mvcc.ErrMixedEnsemble, mvcc.ErrKeysDiffer,
			rpctypes.ErrGRPCRequestTooManyRequests,
		} {
			w.expect(fault{refusal, false, 1}, refusal, 0)
		}
		if strings.HasPrefix(w.method, clusterAPI) {
			w.expect(fault{errPending, false, 1}, nil, 1)
		} else {
			w.expect(fault{}, nil, 1)
		}
	})
}
