package filetest

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"math/rand/v2"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/etcdutl/v3/snapshot"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
	"golang.org/x/crypto/bcrypt"

	"zebu/internal/security/etcdauth"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/storage/etcdfile"
)

const (
	name    = "one"
	peerURL = "http://127.0.0.1:0"
	secret  = "root's password"
)

// keySpace is zebu's store, in memory.
type keySpace struct {
	*testing.T
	memory *mvcc.Memory
	store  *mvcc.Store
	keeper *etcdauth.Keeper
}

func newKeySpace(t *testing.T) *keySpace {
	t.Helper()
	keeper, err := etcdauth.New(etcdauth.Options{Cost: bcrypt.MinCost})
	require.NoError(t, err)
	s := &keySpace{T: t, memory: &mvcc.Memory{}, keeper: keeper}
	s.open()
	return s
}

func (s *keySpace) open() {
	s.Helper()
	var err error
	s.store, err = mvcc.Open(s.memory, mvcc.Options{Authority: s.keeper.Authority})
	require.NoError(s, err)
}

func (s *keySpace) commit(b *mvcc.Batch) error {
	s.memory.Commit(b)
	return nil
}

// do applies a request and returns the answer.
func (s *keySpace) do(m mvcc.Message) mvcc.Message {
	s.Helper()
	require.NoError(s, s.keeper.Authenticator(nil).Prepare(m))
	b, err := mvcc.NewRecord(m).Encode()
	require.NoError(s, err)
	r, err := s.store.Apply(max(s.store.Applied(), proto.Zxid(5<<32))+1, b)
	require.NoError(s, err, "%v", m)
	require.NoError(s, r.Err, "%v", m)
	return r.Response
}

func (s *keySpace) save() {
	if b := s.store.ForceTakeBatch(); b != nil {
		s.memory.Commit(b)
		s.store.BatchCommitted(b)
	}
}

// write writes a snapshot file with a checksum, as a server sends it.
func (s *keySpace) write(path string) {
	s.Helper()
	s.save()
	f, err := os.Create(path)
	require.NoError(s, err)
	sum := sha256.New()
	err = etcdfile.Send(s.memory.View(), s.TempDir(), func(file io.Reader, _ int64) error {
		_, err := io.Copy(io.MultiWriter(f, sum), file)
		return err
	})
	require.NoError(s, err)
	_, err = f.Write(sum.Sum(nil))
	require.NoError(s, err)
	require.NoError(s, f.Close())
}

// read imports a database file of etcd.
func read(t *testing.T, path string) *keySpace {
	t.Helper()
	s := newKeySpace(t)
	_, err := etcdfile.Import(path, 1, s.commit)
	require.NoError(t, err)
	s.open()
	return s
}

// server is an embedded etcd with a client.
type server struct {
	*testing.T
	etcd   *embed.Etcd
	client *clientv3.Client
}

func start(t *testing.T, dir string) *server {
	t.Helper()
	cfg := embed.NewConfig()
	cfg.Name, cfg.Dir = name, dir
	cfg.ZapLoggerBuilder = embed.NewZapLoggerBuilder(zap.NewNop())
	cfg.TickMs, cfg.ElectionMs = 10, 100
	cfg.BcryptCost = uint(bcrypt.MinCost)
	cfg.UnsafeNoFsync = true
	u, err := url.Parse(peerURL)
	require.NoError(t, err)
	cfg.ListenPeerUrls, cfg.AdvertisePeerUrls = []url.URL{*u}, []url.URL{*u}
	cfg.ListenClientUrls, cfg.AdvertiseClientUrls = []url.URL{*u}, []url.URL{*u}
	cfg.InitialCluster = name + "=" + peerURL
	e, err := embed.StartEtcd(cfg)
	require.NoError(t, err)
	s := &server{T: t, etcd: e}
	t.Cleanup(s.stop)
	select {
	case <-e.Server.ReadyNotify():
	case <-time.After(time.Minute):
		t.Fatal("etcd does not start")
	}
	s.login("", "")
	return s
}

func (s *server) login(user, password string) {
	s.Helper()
	if s.client != nil {
		assert.NoError(s, s.client.Close())
	}
	var err error
	s.client, err = clientv3.New(clientv3.Config{
		Endpoints:   []string{s.etcd.Clients[0].Addr().String()},
		DialTimeout: time.Minute,
		Username:    user,
		Password:    password,
		Logger:      zap.NewNop(),
	})
	require.NoError(s, err)
}

func (s *server) stop() {
	if s.etcd == nil {
		return
	}
	assert.NoError(s, s.client.Close())
	s.etcd.Close()
	s.etcd = nil
}

// save stores a snapshot as etcdctl does.
func (s *server) save(path string) {
	s.Helper()
	r, err := s.client.Snapshot(s.Context())
	require.NoError(s, err)
	f, err := os.Create(path)
	require.NoError(s, err)
	_, err = io.Copy(f, r)
	require.NoError(s, err)
	require.NoError(s, f.Close())
}

func status(t *testing.T, path string) snapshot.Status {
	t.Helper()
	st, err := snapshot.NewV3(zap.NewNop()).Status(path)
	require.NoError(t, err)
	return st
}

func restore(t *testing.T, path string, bump uint64) (dir string) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "etcd")
	err := snapshot.NewV3(zap.NewNop()).Restore(snapshot.RestoreConfig{
		SnapshotPath:        path,
		Name:                name,
		OutputDataDir:       dir,
		PeerURLs:            []string{peerURL},
		InitialCluster:      name + "=" + peerURL,
		InitialClusterToken: "etcd-cluster",
		RevisionBump:        bump,
		MarkCompacted:       bump > 0,
	})
	require.NoError(t, err)
	return dir
}

// compareStores compares the contents and the responses of both stores.
func compareStores(s *server, ours *keySpace) {
	s.Helper()
	ctx := s.Context()
	endpoint := s.etcd.Clients[0].Addr().String()
	hash, err := ours.store.HashKV(0)
	require.NoError(s, err)
	theirs, err := s.client.HashKV(ctx, endpoint, 0)
	require.NoError(s, err)
	if got := (mvcc.Hash{Hash: theirs.Hash, Revision: theirs.Header.Revision, CompactRevision: theirs.CompactRevision, HashRevision: theirs.HashRevision}); got != hash {
		s.Errorf("etcd has hash %+v, zebu %+v", got, hash)
	}
	for _, rev := range []int64{0, max(1, ours.store.Compacted()), (ours.store.Revision() + max(1, ours.store.Compacted())) / 2} {
		compareRange(s, ours, rev)
	}
	leases, err := s.client.Leases(ctx)
	require.NoError(s, err)
	if len(leases.Leases) != len(ours.store.Leases()) {
		s.Errorf("etcd has %d leases, zebu %d", len(leases.Leases), len(ours.store.Leases()))
	}
	for _, l := range ours.store.Leases() {
		r, err := s.client.TimeToLive(ctx, clientv3.LeaseID(l.ID), clientv3.WithAttachedKeys())
		require.NoError(s, err)
		var keys []string
		for _, k := range r.Keys {
			keys = append(keys, string(k))
		}
		slices.Sort(keys)
		if r.GrantedTTL != l.TTL || !slices.Equal(keys, ours.store.LeaseKeys(l.ID)) {
			s.Errorf("lease %x: etcd has %d s and keys %q, zebu %d s and %q", l.ID, r.GrantedTTL, keys, l.TTL, ours.store.LeaseKeys(l.ID))
		}
	}
	compareUsers(s, ours)
}

func compareRange(s *server, ours *keySpace, rev int64) {
	s.Helper()
	all := []byte{0}
	want, err := ours.store.Range(&pb.RangeRequest{Key: all, RangeEnd: all, Revision: rev})
	require.NoError(s, err)
	got, err := s.client.Get(s.Context(), string(all), clientv3.WithRange(string(all)), clientv3.WithRev(rev))
	require.NoError(s, err)
	if !slices.EqualFunc(got.Kvs, want.Kvs, func(a, b *mvccpb.KeyValue) bool { return a.String() == b.String() }) || got.Header.Revision != want.Header.Revision {
		s.Errorf("at revision %d etcd has %d keys of revision %d, zebu %d of %d, or others", rev, got.Count, got.Header.Revision, want.Count, want.Header.Revision)
	}
}

func compareUsers(s *server, ours *keySpace) {
	s.Helper()
	ctx, authenticator := s.Context(), ours.keeper.Authenticator(nil)
	query := func(r mvcc.Message) mvcc.Message {
		m, err := authenticator.Query(ours.store, r)
		require.NoError(s, err)
		return m
	}
	status, err := s.client.AuthStatus(ctx)
	require.NoError(s, err)
	if want := query(&pb.AuthStatusRequest{}).(*pb.AuthStatusResponse); status.Enabled != want.Enabled || status.AuthRevision != want.AuthRevision {
		s.Errorf("authentication: etcd has %v, zebu %v", status, want)
	}
	users, err := s.client.UserList(ctx)
	require.NoError(s, err)
	if want := query(&pb.AuthUserListRequest{}).(*pb.AuthUserListResponse); !slices.Equal(users.Users, want.Users) {
		s.Errorf("users: etcd has %q, zebu %q", users.Users, want.Users)
	}
	for _, u := range users.Users {
		got, err := s.client.UserGet(ctx, u)
		require.NoError(s, err)
		if want := query(&pb.AuthUserGetRequest{Name: u}).(*pb.AuthUserGetResponse); !slices.Equal(got.Roles, want.Roles) {
			s.Errorf("roles of %s: etcd has %q, zebu %q", u, got.Roles, want.Roles)
		}
	}
	roles, err := s.client.RoleList(ctx)
	require.NoError(s, err)
	if want := query(&pb.AuthRoleListRequest{}).(*pb.AuthRoleListResponse); !slices.Equal(roles.Roles, want.Roles) {
		s.Errorf("roles: etcd has %q, zebu %q", roles.Roles, want.Roles)
	}
	for _, r := range roles.Roles {
		got, err := s.client.RoleGet(ctx, r)
		require.NoError(s, err)
		if want := query(&pb.AuthRoleGetRequest{Role: r}).(*pb.AuthRoleGetResponse); fmt.Sprint(got.Perm) != fmt.Sprint(want.Perm) {
			s.Errorf("role %s: etcd has %v, zebu %v", r, got.Perm, want.Perm)
		}
	}
}

// history calls do with requests that write keys, leases, users and roles, and that compact.
func history(seed uint64, do func(mvcc.Message)) {
	random := rand.New(rand.NewPCG(seed, 0))
	do(&pb.LeaseGrantRequest{ID: 1 << 40, TTL: 10000})
	do(&pb.LeaseGrantRequest{ID: 2, TTL: 5000})
	do(&pb.LeaseGrantRequest{ID: 3, TTL: 5000})
	revision := int64(1)
	for range 200 {
		key := fmt.Appendf(nil, "key%d", random.IntN(40))
		switch random.IntN(12) {
		case 0, 1:
			do(&pb.DeleteRangeRequest{Key: key})
		case 2:
			do(&pb.DeleteRangeRequest{Key: key, RangeEnd: append(key, 0xff)})
		case 3:
			put := func(k string) *pb.RequestOp {
				return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte(k), Value: key}}}
			}
			do(&pb.TxnRequest{Success: []*pb.RequestOp{put("t1"), put("t2"), put("t3")}})
			revision++
		default:
			do(&pb.PutRequest{Key: key, Value: make([]byte, random.IntN(2000)), Lease: []int64{0, 0, 2, 1 << 40}[random.IntN(4)]})
			revision++
		}
		if random.IntN(60) == 0 {
			do(&pb.CompactionRequest{Revision: revision, Physical: true})
		}
	}
	do(&pb.LeaseRevokeRequest{ID: 3})
	do(&pb.AuthRoleAddRequest{Name: "r"})
	do(&pb.AuthRoleGrantPermissionRequest{Name: "r", Perm: &authpb.Permission{Key: []byte("a"), RangeEnd: []byte{0}}})
	do(&pb.AuthRoleGrantPermissionRequest{Name: "r", Perm: &authpb.Permission{PermType: authpb.READWRITE, Key: []byte("k")}})
	do(&pb.AuthUserAddRequest{Name: "root", Password: secret})
	do(&pb.AuthUserGrantRoleRequest{User: "root", Role: "root"})
	do(&pb.AuthUserAddRequest{Name: "u", Password: "p"})
	do(&pb.AuthUserGrantRoleRequest{User: "u", Role: "r"})
}

// TestEtcdStartsFromZebu restores a snapshot of zebu with etcdutl and starts etcd from it.
func TestEtcdStartsFromZebu(t *testing.T) {
	for seed := range uint64(3) {
		ours := newKeySpace(t)
		compacted := false
		history(seed, func(m mvcc.Message) {
			if c, ok := m.(*pb.CompactionRequest); ok && c.Revision <= ours.store.Compacted() {
				return
			}
			ours.do(m)
			// The last compaction is left for etcd to finish.
			if _, ok := m.(*pb.CompactionRequest); ok {
				compacted = true
				ours.store.CompactStep(3)
			}
		})
		ours.do(&pb.AuthEnableRequest{})
		path := filepath.Join(t.TempDir(), "db")
		ours.write(path)

		all, err := ours.store.Range(&pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, CountOnly: true})
		require.NoError(t, err)
		st := status(t, path)
		if st.Revision != ours.store.Revision() || int64(st.TotalKey) != all.Count || st.Version != "3.6.0" {
			t.Errorf("etcdutl reports %+v, not revision %d and %d keys", st, ours.store.Revision(), all.Count)
		}
		s := start(t, restore(t, path, 0))
		s.login("root", secret)
		compareStores(s, ours)
		_, err = s.client.Put(t.Context(), "new", "value")
		assert.NoError(t, err)
		s.login("u", "p")
		_, err = s.client.Put(t.Context(), "new", "value")
		assert.Error(t, err, "u has written a key without permission")
		s.stop()
		if seed == 2 && !compacted {
			t.Error("nothing was compacted")
		}
	}
}

// TestZebuStartsFromEtcd imports a snapshot of etcd and exports it again. Both files must give etcd
// the same state.
func TestZebuStartsFromEtcd(t *testing.T) {
	s := start(t, filepath.Join(t.TempDir(), "etcd"))
	history(7, func(m mvcc.Message) { s.do(m) })
	_, err := s.client.AuthEnable(t.Context())
	require.NoError(t, err)
	s.login("root", secret)
	dir := t.TempDir()
	first, second := filepath.Join(dir, "first"), filepath.Join(dir, "second")
	s.save(first)
	ours := read(t, first)
	compareStores(s, ours)
	s.stop()

	// The hashes in the status differ. They cover Raft's indexes and the members, which zebu does
	// not keep.
	ours.write(second)
	a, b := status(t, first), status(t, second)
	if a.Revision != b.Revision || a.TotalKey != b.TotalKey || b.Version != "3.6.0" {
		t.Errorf("etcdutl reports %+v and %+v, want the same revision and keys, and 3.6.0", a, b)
	}
	for _, bucket := range []string{"key", "lease", "alarm", "auth", "authUsers", "authRoles"} {
		if want, got := dump(t, first, bucket), dump(t, second, bucket); !slices.Equal(got, want) {
			t.Errorf("bucket %s has %d records, and %d in etcd's, or others", bucket, len(got), len(want))
		}
	}
	again := start(t, restore(t, second, 0))
	again.login("root", secret)
	compareStores(again, ours)
}

// TestRevisionBump reads a database that etcdutl has restored with a higher revision.
func TestRevisionBump(t *testing.T) {
	ours := newKeySpace(t)
	for i := range 5 {
		ours.do(&pb.PutRequest{Key: fmt.Append(nil, i)})
	}
	path := filepath.Join(t.TempDir(), "db")
	ours.write(path)
	dir := restore(t, path, 1000)
	bumped := read(t, filepath.Join(dir, "member", "snap", "db"))
	assert.EqualValues(t, 1006, bumped.store.Revision())
	assert.EqualValues(t, 1006, bumped.store.Compacted())
	for bumped.store.Compacting() {
		bumped.store.CompactStep(1000)
	}
	s := start(t, dir)
	compareRange(s, bumped, 0)
	_, err := s.client.Put(t.Context(), "a", "b")
	require.NoError(t, err)
	bumped.do(&pb.PutRequest{Key: []byte("a"), Value: []byte("b")})
	compareStores(s, bumped)
}

// TestRunningEtcd checks that Import refuses the file of a running etcd.
func TestRunningEtcd(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "etcd")
	start(t, dir)
	_, err := etcdfile.Import(filepath.Join(dir, "member", "snap", "db"), 1, func(*mvcc.Batch) error { return nil })
	assert.Error(t, err, "it was read")
}

func dump(t *testing.T, path, bucket string) (records []string) {
	t.Helper()
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true})
	require.NoError(t, err)
	defer func() {
		assert.NoError(t, db.Close())
	}()
	err = db.View(func(tx *bbolt.Tx) error {
		return tx.Bucket([]byte(bucket)).ForEach(func(k, v []byte) error {
			records = append(records, fmt.Sprintf("%x=%x", k, v))
			return nil
		})
	})
	require.NoError(t, err)
	return records
}

// do sends a request to etcd.
func (s *server) do(m mvcc.Message) {
	s.Helper()
	require.NoError(s, s.send(s.Context(), m), "%T", m)
}

func (s *server) send(ctx context.Context, m mvcc.Message) (err error) {
	conn := s.client.ActiveConnection()
	kv, lease, auth := pb.NewKVClient(conn), pb.NewLeaseClient(conn), pb.NewAuthClient(conn)
	switch r := m.(type) {
	case *pb.PutRequest:
		_, err = kv.Put(ctx, r)
	case *pb.DeleteRangeRequest:
		_, err = kv.DeleteRange(ctx, r)
	case *pb.TxnRequest:
		_, err = kv.Txn(ctx, r)
	case *pb.CompactionRequest:
		_, err = kv.Compact(ctx, r)
	case *pb.LeaseGrantRequest:
		_, err = lease.LeaseGrant(ctx, r)
	case *pb.LeaseRevokeRequest:
		_, err = lease.LeaseRevoke(ctx, r)
	case *pb.AuthUserAddRequest:
		_, err = auth.UserAdd(ctx, r)
	case *pb.AuthUserGrantRoleRequest:
		_, err = auth.UserGrantRole(ctx, r)
	case *pb.AuthRoleAddRequest:
		_, err = auth.RoleAdd(ctx, r)
	case *pb.AuthRoleGrantPermissionRequest:
		_, err = auth.RoleGrantPermission(ctx, r)
	default:
		return fmt.Errorf("no way to send it")
	}
	return err
}
