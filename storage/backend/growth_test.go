package backend

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/internal/security/etcdauth"
	"zebu/mvcc"
	"zebu/storage/etcdfile"
	"zebu/test/harness/level"
)

// fingerprint describes all records of a storage.
func fingerprint(t *testing.T, s mvcc.Storage) string {
	t.Helper()
	v := s.View()
	defer v.Close()
	sum := crc32.NewIEEE()
	require.NoError(t, mvcc.WriteImage(sum, v))
	meta, err := mvcc.ReadMeta(v)
	require.NoError(t, err)
	return fmt.Sprintf("%+v with the checksum %x", meta, sum.Sum32())
}

func requireRecords(t *testing.T, when string, s mvcc.Storage, want string) {
	t.Helper()
	require.Equal(t, want, fingerprint(t, s), when)
}

// requireOpensWith checks the records of a closed directory.
func requireOpensWith(t *testing.T, dir, want string) {
	t.Helper()
	require.NoError(t, Check(dir))
	b, _ := mustOpen(t, dir, smallMemTable)
	defer mustClose(t, b)
	requireRecords(t, "after Open", b, want)
}

// growth draws requests that make large records, or many.
type growth struct {
	*rand.Rand
	t      *testing.T
	b      *Backend
	s      *mvcc.Store
	model  mvcc.Memory // gets the same batches
	budget int         // bytes that one kind of requests adds: more than fits a write of Badger
	last   int64       // makes names and ids unique
}

func storeWithUsers(t *testing.T, storage mvcc.Storage) *mvcc.Store {
	t.Helper()
	keeper, err := etcdauth.New(etcdauth.Options{})
	require.NoError(t, err)
	s, err := mvcc.Open(storage, mvcc.Options{Authority: keeper.Authority})
	require.NoError(t, err)
	return s
}

// do applies a request, which must succeed.
func (g *growth) do(request mvcc.Message) {
	g.t.Helper()
	record, err := mvcc.NewRecord(request).Encode()
	require.NoError(g.t, err)
	result, err := g.s.Apply(g.s.Applied()+1, record)
	if err != nil || result.Err != nil {
		g.t.Fatalf("%T: got %v and %v, want no errors", request, err, result.Err)
	}
}

func (g *growth) commit() {
	g.t.Helper()
	for batch := g.s.TakeBatch(); batch != nil; batch = g.s.TakeBatch() {
		require.NoError(g.t, g.b.Commit(batch))
		g.model.Commit(batch)
		g.s.BatchCommitted(batch)
	}
}

// mayCommit commits as a server does, or goes on collecting as a replay does.
func (g *growth) mayCommit() {
	g.t.Helper()
	if g.IntN(2) == 0 {
		g.commit()
	}
}

func (g *growth) id() int64 {
	g.last++
	return g.last
}

func (g *growth) name(size int) string {
	id := fmt.Sprint(g.id())
	return id + strings.Repeat("x", max(0, size-len(id)))
}

// shape divides the budget into n items of a size from least to most.
func (g *growth) shape(least, most int) (n, size int) {
	for size = least; size < most && g.IntN(4) > 0; {
		size = min(most, size*(2+g.IntN(12)))
	}
	return 1 + g.budget/(size+opSize), size
}

func (g *growth) grants() {
	n, size := g.shape(g.budget/200, g.budget)
	roles := make([]string, 1+g.IntN(8))
	for i := range roles {
		roles[i] = g.name(0)
		g.do(&pb.AuthRoleAddRequest{Name: roles[i]})
	}
	for i := range n {
		perm := &authpb.Permission{Key: []byte(g.name(size))}
		g.do(&pb.AuthRoleGrantPermissionRequest{Name: roles[i%len(roles)], Perm: perm})
	}
	g.mayCommit()
	g.do(&pb.AuthRoleDeleteRequest{Role: roles[0]})
}

// users ends with one request that changes all its users.
func (g *growth) users() {
	n, size := g.shape(g.budget/100, etcdauth.MaxName)
	role := g.name(size)
	g.do(&pb.AuthRoleAddRequest{Name: role})
	for range n {
		user := g.name(size)
		g.do(&pb.AuthUserAddRequest{Name: user, Options: &authpb.UserAddOptions{NoPassword: true}})
		g.do(&pb.AuthUserGrantRoleRequest{User: user, Role: role})
	}
	g.mayCommit()
	g.do(&pb.AuthRoleDeleteRequest{Role: role})
}

func (g *growth) leases() {
	all := &pb.LeaseCheckpointRequest{}
	for range g.budget / opSize {
		id := g.id()
		g.do(&pb.LeaseGrantRequest{ID: id, TTL: 100})
		all.Checkpoints = append(all.Checkpoints, &pb.LeaseCheckpoint{ID: id, Remaining_TTL: 7})
	}
	g.mayCommit()
	g.do(all)
	for _, c := range all.Checkpoints[g.IntN(len(all.Checkpoints)):] {
		g.do(&pb.LeaseRevokeRequest{ID: c.ID})
	}
}

// alarms raises alarms of a type that forbids nothing.
func (g *growth) alarms() {
	for range min(g.budget/opSize, 5000) {
		g.do(&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: uint64(g.id()), Alarm: 9})
	}
	g.mayCommit()
	for _, a := range g.s.Alarms(pb.AlarmType_NONE)[10:] {
		g.do(&pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, MemberID: a.MemberID, Alarm: 9})
	}
}

// keys puts long keys or values in one transaction, and may delete them with one request.
func (g *growth) keys() {
	lease, txn := g.id(), &pb.TxnRequest{}
	g.do(&pb.LeaseGrantRequest{ID: lease, TTL: 100})
	n, size := g.shape(1, g.budget)
	for range n {
		inKey := g.IntN(2) * size
		put := &pb.PutRequest{Key: []byte(g.name(inKey)), Lease: lease}
		put.Value = make([]byte, size-inKey)
		op := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}}
		txn.Success = append(txn.Success, op)
	}
	g.do(txn)
	g.mayCommit()
	switch g.IntN(3) {
	case 0:
		g.do(&pb.LeaseRevokeRequest{ID: lease})
	case 1:
		g.do(&pb.DeleteRangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})
	}
}

func (g *growth) compaction() {
	g.keys()
	g.do(&pb.PutRequest{Key: []byte("last")})
	g.do(&pb.CompactionRequest{Revision: g.s.Revision()})
	for g.s.CompactStep(g.budget) {
		g.mayCommit()
	}
}

// requireCopies fills other storages as a snapshot from a leader does, and as an import does.
func (g *growth) requireCopies(want string) {
	t, v := g.t, g.b.View()
	defer v.Close()
	other, _ := mustOpen(t, memoryDir(t), g.b.db.Opts().MemTableSize)
	defer mustClose(t, other)
	path := filepath.Join(memoryDir(t), "db")
	require.NoError(t, etcdfile.Send(g.b.View(), memoryDir(t),
		func(r io.Reader, _ int64) error {
			file, err := io.ReadAll(r)
			return errors.Join(err, os.WriteFile(path, file, 0o600))
		}))
	_, err := etcdfile.Import(path, g.s.Applied(), other.Commit)
	require.NoError(t, err)
	requireRecords(t, "from etcd's file", other, want)
	var image bytes.Buffer
	require.NoError(t, mvcc.WriteImage(&image, v))
	_, err = other.Import(&image)
	require.NoError(t, err)
	requireRecords(t, "from an image", other, want)
	if got, want := storeWithUsers(t, other).Digest(), g.s.Digest(); got != want {
		t.Errorf("the copy has the digest %v, want %v", got, want)
	}
}

// TestWhateverIsAppliedCanBeStored draws large and many records of each kind. Most seeds have small
// memtables, with which Badger's limits are reached sooner.
func TestWhateverIsAppliedCanBeStored(t *testing.T) {
	seeds := 8
	if level.Short() {
		seeds = 1
	} else if level.Long() {
		seeds = 80
	}
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			memTable := int64(smallMemTable)
			if seed%8 == 7 {
				memTable = memTableSize
			}
			g := &growth{Rand: rand.New(rand.NewPCG(seed, 1)), t: t, budget: int(memTable / 4)}
			g.b, _ = mustOpen(t, memoryDir(t), memTable)
			g.s = storeWithUsers(t, g.b)
			kinds := []func(){g.grants, g.users, g.leases, g.alarms, g.keys, g.keys, g.compaction}
			for _, i := range g.Perm(len(kinds)) {
				kinds[i]()
				g.mayCommit()
			}
			g.commit()
			want := fingerprint(t, &g.model)
			requireRecords(t, "after Commit", g.b, want)
			g.requireCopies(want)
			mustClose(t, g.b)
			requireOpensWith(t, g.b.dir, want)
		})
	}
}
