package gateway_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"zebu/conf"
	"zebu/internal/monitor/metrics"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/server/clientlimit"
	"zebu/test/harness/must"
)

// condition is a state of the server or of the caller that holds some calls back.
type condition struct {
	holds  traits // the calls with one of these; 0 for all
	set    func(g *rig, on bool)
	errors []error // one of these ends such a call
}

var errNotJoined = status.Error(codes.Unavailable,
	"etcdserver: server has not joined the cluster yet")

// errDelayed ends a new watch, which is never refused for its rate.
var errDelayed = status.FromContextError(context.DeadlineExceeded).Err()

var conditions = map[string]condition{
	"cut off": {
		holds:  isFresh,
		set:    func(g *rig, on bool) { g.node.cutOff.Store(on) },
		errors: []error{rpctypes.ErrGRPCTimeout, errTryElsewhere},
	},
	"stalled": {
		holds: isLocal | isFresh,
		set: func(g *rig, on bool) {
			g.node.stalled.Store(on)
			g.node.cutOff.Store(on)
		},
		errors: []error{rpctypes.ErrGRPCTimeout, errTryElsewhere},
	},
	"stalled with the state locked": {
		holds: isLocal | isFresh,
		set: func(g *rig, on bool) {
			g.node.stalled.Store(on)
			g.node.cutOff.Store(on)
			g.node.SetLost(on) // Read does not call its function
		},
		errors: []error{rpctypes.ErrGRPCTimeout, errTryElsewhere},
	},
	"no state": {
		holds:  isLocal | isFresh,
		set:    func(g *rig, on bool) { g.node.SetLost(on) },
		errors: []error{rpctypes.ErrGRPCNoLeader, errNotJoined},
	},
	"no leader, which the client requires": {
		set: func(g *rig, on bool) {
			g.metadata = []string{rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader}
			g.node.SetLeader(map[bool]proto.ServerID{true: proto.NoServer, false: 1}[on])
		},
		errors: []error{rpctypes.ErrGRPCNoLeader, errNotJoined},
	},
	"alarm NOSPACE": {
		holds:  addsKeys,
		set:    setAlarm(pb.AlarmType_NOSPACE),
		errors: []error{mvcc.ErrNoSpace},
	},
	"alarm CORRUPT": {
		holds:  usesKeys,
		set:    setAlarm(pb.AlarmType_CORRUPT),
		errors: []error{mvcc.ErrCorrupt},
	},
	"rate used up": {
		holds:  isLimited,
		set:    useUpRate,
		errors: []error{rpctypes.ErrGRPCRequestTooManyRequests, errDelayed},
	},
	"not logged in": {
		holds:  needsUser,
		set:    func(g *rig, on bool) { g.token = map[bool]string{false: g.root}[on] },
		errors: []error{rpctypes.ErrGRPCUserEmpty},
	},
	"no permission": {
		holds: needsRole,
		set: func(g *rig, on bool) {
			g.token = map[bool]string{true: g.guest, false: g.root}[on]
		},
		errors: []error{rpctypes.ErrGRPCPermissionDenied},
	},
}

func setAlarm(kind pb.AlarmType) func(*rig, bool) {
	return func(g *rig, on bool) {
		r := &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, MemberID: 2, Alarm: kind}
		if on {
			r.Action = pb.AlarmRequest_ACTIVATE
		}
		g.apply(r)
	}
}

func useUpRate(g *rig, on bool) {
	limits := conf.ClientLimits{IdentityRequests: conf.Limit{Max: 1}}
	l := clientlimit.New(limits, new(metrics.Registry), nil)
	if on {
		root := clientlimit.Who{IDs: []proto.ID{{Scheme: "etcd", ID: "root"}}}
		l.Client(root).Admit(1000, 0, clientlimit.NeverRefuse)
	}
	synctest.Wait() // no call reads the limits now
	g.gateway.Limits = l
}

// state describes all that a call can change.
func (g *rig) state() (text string) {
	config := g.node.Status().Config
	g.node.Read(func(s *mvcc.Store) {
		users := must.Get(g.users.Query(s, &pb.AuthStatusRequest{}))(g.t)
		text = fmt.Sprint("revision ", s.Revision(), ", compacted ", s.Compacted(), ", leases ",
			s.NumLeases(), ", alarms ", s.Alarms(pb.AlarmType_NONE), ", ", users, config)
	})
	return text
}

// Each kind of call is tried under each condition. One that is held back has no effect, and
// succeeds when the condition has ended. All others succeed at once.
func TestWhatHoldsEachCallBack(t *testing.T) {
	for name, c := range conditions {
		t.Run(name, func(t *testing.T) {
			withRig(t, func(g *rig) {
				for i := range callKinds {
					g.tryUnder(&c, &callKinds[i])
				}
			})
		})
	}
}

func (g *rig) tryUnder(c *condition, k *callKind) {
	name, before := fmt.Sprint(k.method, " {", k.request, "}"), g.state()
	c.set(g, true)
	err := g.callGRPC(k)
	c.set(g, false)
	if c.holds != 0 && !k.has(c.holds) {
		if err != nil {
			g.t.Errorf("%s: got %v, want an answer", name, err)
		}
		return
	}
	// After an error of its read, etcd's Observe ends without one.
	hasEnded := k.method == electionAPI+"Observe" && err == io.EOF
	matches := func(want error) bool {
		if want == errDelayed { // the text depends on which side notices the deadline first
			return status.Code(err) == status.Code(want)
		}
		return fmt.Sprint(err) == want.Error() || errors.Is(err, k.asSeen(want))
	}
	if !slices.ContainsFunc(c.errors, matches) && !hasEnded {
		g.t.Errorf("%s: got %v, want one of %q", name, err, c.errors)
	}
	if after := g.state(); after != before {
		g.t.Errorf("%s: got the state %s, want %s", name, after, before)
	}
	if err := g.callGRPC(k); err != nil {
		g.t.Errorf("%s after the condition: got %v, want an answer", name, err)
	}
}

// A server that lags could accept an old password, reuse a member's id, or miss a new lease.
func TestLaggingServerDecidesNothingFromItsOldState(t *testing.T) {
	withRig(t, func(g *rig) {
		g.node.lags.Store(true)
		g.node.sent.Store(0)
		for _, k := range callKinds {
			isAboutUsers := strings.HasPrefix(k.method, authAPI)
			if isAboutUsers || k.method == clusterAPI+"MemberAdd" || k.method == leaseAPI+"LeaseTimeToLive" {
				assert.ErrorIs(g.t, g.callGRPC(&k), rpctypes.ErrGRPCTimeout, k.method)
			}
		}
		assert.Zero(g.t, g.node.sent.Load(), "changes")
		resp := must.Get(g.web.Get("http://inside/readyz"))(g.t)
		assert.Contains(g.t, must.Get(readAll(resp.Body))(g.t), "[-]linearizable_read")
	})
}

func TestFullDiskIsAnAlarmOfItsMember(t *testing.T) {
	withRig(t, func(g *rig) {
		alarms := func(kind pb.AlarmType) []*pb.AlarmMember {
			ctx, cancel := g.context()
			defer cancel()
			r := &pb.AlarmRequest{Alarm: kind}
			return must.Get(pb.NewMaintenanceClient(g.conn).Alarm(ctx, r))(g.t).Alarms
		}
		g.node.isFull.Store(true)
		own := alarms(pb.AlarmType_NONE)
		require.Len(g.t, own, 1)
		assert.Equal(g.t, pb.AlarmType_NOSPACE, own[0].Alarm)
		assert.Empty(g.t, alarms(pb.AlarmType_CORRUPT))
		g.apply(&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: own[0].MemberID, Alarm: own[0].Alarm})
		assert.Len(g.t, alarms(pb.AlarmType_NOSPACE), 1, "with the stored alarm")
	})
}
