package gateway_test

import (
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	electionpb "go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	lockpb "go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	reflectionpb "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"

	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
)

// traits decide what holds a call back.
type traits uint

const (
	isWrite   traits = 1 << iota // it changes the replicated state
	isFresh                      // it needs a quorum, if only for a read index
	isLocal                      // it reads this server's state, if only for the permissions
	addsKeys                     // it needs space
	usesKeys                     // it changes keys, leases or the history
	isLimited                    // the rates for clients apply
	needsUser                    // the caller must be logged in
	needsRole                    // the caller needs a permission besides
	isStream

	guarded     = needsUser | needsRole
	keyWrite    = isWrite | isFresh | usesKeys | guarded
	keyRead     = isLocal | isLimited | guarded
	userWrite   = isWrite | isFresh | isLimited | guarded
	userRead    = isFresh | isLocal | isLimited | guarded
	memberWrite = isWrite | isFresh | isLocal | guarded
)

// callKind is one kind of call. A method has several if its request decides what it needs.
type callKind struct {
	method  string
	path    string // of the JSON gateway, below /v3/; only writes need it here
	traits  traits
	request protoadapt.MessageV1
}

func (k *callKind) has(t traits) bool { return k.traits&t != 0 }

// asSeen returns an error of the server as the caller gets it. As in etcd, the services for locks
// and elections keep only the text of etcd's errors.
func (k *callKind) asSeen(err error) error {
	if !strings.HasPrefix(k.method, "/v3") {
		return err
	}
	return status.Convert(rpctypes.Error(err)).Err()
}

const (
	kvAPI          = "/etcdserverpb.KV/"
	leaseAPI       = "/etcdserverpb.Lease/"
	clusterAPI     = "/etcdserverpb.Cluster/"
	maintenanceAPI = "/etcdserverpb.Maintenance/"
	authAPI        = "/etcdserverpb.Auth/"
	electionAPI    = "/v3electionpb.Election/"
	watchMethod    = "/etcdserverpb.Watch/Watch"
)

// callKinds has the calls in an order in which all succeed on a new [rig].
var callKinds = slices.Concat(keyKinds(), leaseKinds(), waiterKinds(), memberKinds(),
	maintenanceKinds(), probeKinds(), userKinds())

func keyKinds() []callKind {
	key := []byte("k")
	put, get := &pb.PutRequest{Key: key}, &pb.RangeRequest{Key: key}
	stale := &pb.RangeRequest{Key: key, Serializable: true}
	remove := &pb.DeleteRangeRequest{Key: key}
	txn := func(op pb.RequestOp) *pb.TxnRequest {
		return &pb.TxnRequest{Success: []*pb.RequestOp{&op}}
	}
	reading := func(r *pb.RangeRequest) *pb.TxnRequest {
		return txn(pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}})
	}
	putting := txn(pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
	nested := txn(pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: putting}})
	nested.Success, nested.Failure = nil, nested.Success
	removal := &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: remove}
	watch := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: key}}
	const write = keyWrite | isLimited
	return []callKind{
		{kvAPI + "Put", "kv/put", write | addsKeys, put},
		{kvAPI + "Range", "", keyRead | isFresh, get},
		{kvAPI + "Range", "", keyRead, stale},
		{kvAPI + "RangeStream", "", keyRead | isFresh | isStream, get},
		{kvAPI + "RangeStream", "", keyRead | isStream, stale},
		{kvAPI + "Txn", "", keyRead | isFresh, reading(get)},
		{kvAPI + "Txn", "", keyRead, reading(stale)},
		{kvAPI + "Txn", "kv/txn", write, txn(pb.RequestOp{Request: removal})},
		{kvAPI + "Txn", "kv/txn", write | addsKeys, putting},
		{kvAPI + "Txn", "kv/txn", write | addsKeys, nested},
		{kvAPI + "DeleteRange", "kv/deleterange", write, remove},
		{kvAPI + "Compact", "kv/compaction", write | isLocal, &pb.CompactionRequest{Revision: 2}},
		{watchMethod, "", keyRead | isStream, &pb.WatchRequest{RequestUnion: watch}},
	}
}

func leaseKinds() []callKind {
	const write = isWrite | isFresh | isLocal | usesKeys | needsUser
	return []callKind{
		{leaseAPI + "LeaseGrant", "lease/grant", write | addsKeys | isLimited,
			&pb.LeaseGrantRequest{ID: 2, TTL: longTTL}},
		{leaseAPI + "LeaseKeepAlive", "", isFresh | isLocal | guarded | isStream,
			&pb.LeaseKeepAliveRequest{ID: 1}},
		{leaseAPI + "LeaseTimeToLive", "", keyRead | isFresh,
			&pb.LeaseTimeToLiveRequest{ID: 1, Keys: true}},
		{leaseAPI + "LeaseLeases", "", keyRead, &pb.LeaseLeasesRequest{}},
		{leaseAPI + "LeaseRevoke", "lease/revoke", write, &pb.LeaseRevokeRequest{ID: 2}},
	}
}

func waiterKinds() []callKind {
	const put = keyWrite | addsKeys | isLimited
	leader := &electionpb.LeaderKey{Name: []byte("e"), Key: []byte("e/1"), Rev: 2, Lease: 1}
	ask := &electionpb.LeaderRequest{Name: leader.Name}
	return []callKind{
		{"/v3lockpb.Lock/Lock", "lock/lock", put, &lockpb.LockRequest{Name: []byte("l"), Lease: 1}},
		{"/v3lockpb.Lock/Unlock", "lock/unlock", keyWrite,
			&lockpb.UnlockRequest{Key: []byte("l/1")}},
		{electionAPI + "Campaign", "election/campaign", put | isLocal,
			&electionpb.CampaignRequest{Name: []byte("other"), Lease: 1}},
		{electionAPI + "Proclaim", "election/proclaim", put,
			&electionpb.ProclaimRequest{Leader: leader}},
		{electionAPI + "Leader", "", keyRead | isFresh, ask},
		{electionAPI + "Observe", "", isFresh | isLocal | guarded | isStream, ask},
		{electionAPI + "Resign", "election/resign", keyWrite,
			&electionpb.ResignRequest{Leader: leader}},
	}
}

func memberKinds() []callKind {
	return []callKind{
		{clusterAPI + "MemberList", "", isLocal | needsUser, &pb.MemberListRequest{}},
		{clusterAPI + "MemberList", "", isFresh | isLocal | needsUser,
			&pb.MemberListRequest{Linearizable: true}},
		{clusterAPI + "MemberAdd", "cluster/member/add", memberWrite,
			&pb.MemberAddRequest{PeerURLs: []string{"http://192.0.2.4:2888"}, IsLearner: true}},
		{clusterAPI + "MemberUpdate", "cluster/member/update", memberWrite,
			&pb.MemberUpdateRequest{ID: 4, PeerURLs: []string{"http://192.0.2.5:2888"}}},
		{clusterAPI + "MemberPromote", "cluster/member/promote", memberWrite,
			&pb.MemberPromoteRequest{ID: 4}},
		{clusterAPI + "MemberRemove", "cluster/member/remove", memberWrite,
			&pb.MemberRemoveRequest{ID: 4}},
		{maintenanceAPI + "MoveLeader", "maintenance/transfer-leadership", memberWrite,
			&pb.MoveLeaderRequest{TargetID: 2}},
	}
}

func maintenanceKinds() []callKind {
	const local = isLocal | guarded
	alarm := func(action pb.AlarmRequest_AlarmAction) *pb.AlarmRequest {
		return &pb.AlarmRequest{Action: action, MemberID: 3, Alarm: pb.AlarmType_NOSPACE}
	}
	const path = "maintenance/alarm"
	return []callKind{
		{maintenanceAPI + "Alarm", path, memberWrite, alarm(pb.AlarmRequest_ACTIVATE)},
		{maintenanceAPI + "Alarm", "", isFresh | isLocal | needsUser, alarm(pb.AlarmRequest_GET)},
		{maintenanceAPI + "Alarm", path, memberWrite, alarm(pb.AlarmRequest_DEACTIVATE)},
		{maintenanceAPI + "Status", "", isLocal | needsUser, &pb.StatusRequest{}},
		{maintenanceAPI + "Defragment", "", local, &pb.DefragmentRequest{}},
		{maintenanceAPI + "Hash", "", local, &pb.HashRequest{}},
		{maintenanceAPI + "HashKV", "", local, &pb.HashKVRequest{}},
		{maintenanceAPI + "Snapshot", "", local | isStream, &pb.SnapshotRequest{}},
		{maintenanceAPI + "Downgrade", "", local,
			&pb.DowngradeRequest{Action: pb.DowngradeRequest_CANCEL}},
	}
}

// probeKinds are gRPC's own services, which are always answered.
func probeKinds() []callKind {
	const health = "/grpc.health.v1.Health/"
	list := &reflectionpb.ServerReflectionRequest{
		MessageRequest: &reflectionpb.ServerReflectionRequest_ListServices{},
	}
	return []callKind{
		{health + "Check", "", 0, &healthpb.HealthCheckRequest{}},
		{health + "List", "", 0, &healthpb.HealthListRequest{}},
		{health + "Watch", "", isStream, &healthpb.HealthCheckRequest{}},
		{"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", "", isStream, list},
	}
}

func userKinds() []callKind {
	permission := &authpb.Permission{Key: []byte("k")}
	return []callKind{
		{authAPI + "Authenticate", "auth/authenticate", isWrite | isFresh | isLimited,
			&pb.AuthenticateRequest{Name: "root", Password: "secret"}},
		{authAPI + "AuthStatus", "", isFresh | isLocal | isLimited, &pb.AuthStatusRequest{}},
		{authAPI + "UserAdd", "auth/user/add", userWrite,
			&pb.AuthUserAddRequest{Name: "u", Password: "p"}},
		{authAPI + "UserChangePassword", "auth/user/changepw", userWrite,
			&pb.AuthUserChangePasswordRequest{Name: "u", Password: "q"}},
		{authAPI + "RoleAdd", "auth/role/add", userWrite, &pb.AuthRoleAddRequest{Name: "r"}},
		{authAPI + "RoleGrantPermission", "auth/role/grant", userWrite,
			&pb.AuthRoleGrantPermissionRequest{Name: "r", Perm: permission}},
		{authAPI + "UserGrantRole", "auth/user/grant", userWrite,
			&pb.AuthUserGrantRoleRequest{User: "u", Role: "r"}},
		{authAPI + "UserGet", "", userRead, &pb.AuthUserGetRequest{Name: "u"}},
		{authAPI + "UserList", "", userRead, &pb.AuthUserListRequest{}},
		{authAPI + "RoleGet", "", userRead, &pb.AuthRoleGetRequest{Role: "r"}},
		{authAPI + "RoleList", "", userRead, &pb.AuthRoleListRequest{}},
		{authAPI + "UserRevokeRole", "auth/user/revoke", userWrite,
			&pb.AuthUserRevokeRoleRequest{Name: "u", Role: "r"}},
		{authAPI + "RoleRevokePermission", "auth/role/revoke", userWrite,
			&pb.AuthRoleRevokePermissionRequest{Role: "r", Key: permission.Key}},
		{authAPI + "RoleDelete", "auth/role/delete", userWrite,
			&pb.AuthRoleDeleteRequest{Role: "r"}},
		{authAPI + "UserDelete", "auth/user/delete", userWrite,
			&pb.AuthUserDeleteRequest{Name: "u"}},
		{authAPI + "AuthEnable", "auth/enable", userWrite, &pb.AuthEnableRequest{}},
		{authAPI + "AuthDisable", "auth/disable", userWrite, &pb.AuthDisableRequest{}},
	}
}

func TestEveryMethodHasAKind(t *testing.T) {
	for _, method := range start(t, gatewaytest.Options{}, gateway.Options{}).Methods() {
		if !slices.ContainsFunc(callKinds, func(k callKind) bool { return k.method == method }) {
			t.Errorf("%s is not in callKinds: decide what holds it back", method)
		}
	}
}
