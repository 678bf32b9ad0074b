package server

import (
	"fmt"
	"io"
	"regexp"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/conf"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/test/harness/memnet"
	"zebu/test/harness/must"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// snapshotKind takes a snapshot, and returns the zxid up to which it has the writes.
type snapshotKind struct {
	name string
	etcd bool
	take func(*testing.T, *Server) (proto.Zxid, error)
}

func streamSnapshot(_ *testing.T, s *Server) (proto.Zxid, error) {
	return s.WriteSnapshot(io.Discard)
}

var snapshotKinds = []snapshotKind{
	{"streamed", true, streamSnapshot},
	{"streamed, without the etcd API", false, streamSnapshot},
	{"saved", false, func(_ *testing.T, s *Server) (proto.Zxid, error) {
		snapshot, err := s.TakeSnapshot()
		return snapshot.Zxid, err
	}},
	{"etcd", true, func(t *testing.T, s *Server) (proto.Zxid, error) {
		view, err := s.Snapshot(t.Context())
		if err != nil {
			return 0, err
		}
		defer view.Close()
		meta, err := mvcc.ReadMeta(view)
		return meta.Applied, err
	}},
}

func (k snapshotKind) start(t *testing.T) (leader *hangingServer, followers []*hangingServer) {
	configs := hangingConfigs(t, 3)
	for _, cfg := range configs {
		if !k.etcd {
			cfg.Etcd.Addr = conf.HostPort{}
		}
	}
	return startHangingMembers(t, configs)
}

// TestSnapshotHasAllAcknowledgedWrites takes snapshots on the members that learn last of a commit.
func TestSnapshotHasAllAcknowledgedWrites(t *testing.T) {
	for _, kind := range snapshotKinds {
		memnet.Run(t, kind.name, func(t *testing.T) {
			leader, followers := kind.start(t)
			writer, other := followers[0], followers[1]
			c := newClient(t, writer.Server)
			for i, s := range []*hangingServer{leader, other} {
				memnet.Sleep(time.Second)
				resume := other.disk.Close(t) // only the writer can commit early
				if kind.name == "etcd" {
					put := mvcc.NewRecord(&pb.PutRequest{Key: []byte("k")})
					must.Get(propose(t.Context(), writer, put))(t)
				} else {
					c.Must(int32(i+1), proto.OpCreate, zktest.Create("/n", proto.PersistentSequential))
				}
				var want proto.Zxid
				writer.loop.do(func(s loopState) { want = s.replica.Applied() })
				time.AfterFunc(100*time.Millisecond, resume)
				got, err := kind.take(t, s.Server)
				require.NoError(t, err)
				assert.GreaterOrEqual(t, got, want, "member %d", i)
			}
		})
	}
}

// A leader without a quorum may have been replaced. After a quorum loss, an etcd snapshot is still
// a way to save the data.
func TestSnapshotDuringQuorumLoss(t *testing.T) {
	for _, kind := range snapshotKinds {
		memnet.Run(t, kind.name, func(t *testing.T) {
			leader, followers := kind.start(t)
			mustCreate(newClient(t, leader.Server), "/a")
			memnet.Sleep(time.Second)
			for _, f := range followers {
				f.hangLoop(t, false)
			}
			_, err := kind.take(t, leader.Server)
			assert.Error(t, err, "while it leads")
			memnet.Sleep(time.Minute)
			_, err = kind.take(t, leader.Server)
			assert.Equal(t, kind.name == "etcd", err == nil, "afterwards: %v", err)
		})
	}
}

func TestSnapshotBehindAnObserverMaster(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		configs := editedConfigs(t, 4, func(text string) string {
			return regexp.MustCompile(`(server\.4=[^;]*);`).ReplaceAllString(text, "$1:observer;")
		})
		for _, cfg := range configs {
			cfg.Etcd.Addr = conf.HostPort{}
			cfg.Quorum.ObserverMasterPort = memnet.Ports(t, 1)
			cfg.Quorum.FastFailover = false
		}
		leader, followers := startHangingMembers(t, configs[:3])
		configs[3].Quorum.ObserverMasterPort = followers[0].env.Config.Quorum.ObserverMasterPort
		observer := startHanging(t, configs[3])
		awaitServing(t, observer.Server)
		w, c := observer.watchTree(), newClient(t, leader.Server)
		assert.NoError(t, w.ReadIndex(t.Context()))

		resume := followers[0].hangLoop(t, false)
		want := mustCreate(c, "/a")
		time.AfterFunc(100*time.Millisecond, resume)
		var snapshots sync.WaitGroup
		for range 3 {
			snapshots.Go(func() {
				got, err := observer.WriteSnapshot(io.Discard)
				assert.NoError(t, err)
				assert.GreaterOrEqual(t, got, want)
			})
		}
		mustCreate(newClient(t, observer.Server), "/b") // a write can share the queue with a sync
		snapshots.Wait()

		followers[0].hangLoop(t, false)
		assert.Error(t, errorOnly(observer.WriteSnapshot(io.Discard)), "without its master")
	})
}

// A leader that continues after a pause has been replaced, and soon learns that.
func TestSnapshotOfAReplacedLeader(t *testing.T) {
	for _, pause := range []time.Duration{2 * time.Second, time.Minute} {
		for _, kind := range snapshotKinds {
			memnet.Run(t, fmt.Sprint(kind.name, " after ", pause), func(t *testing.T) {
				old, followers := kind.start(t)
				mustCreate(newClient(t, old.Server), "/a")
				memnet.Sleep(time.Second)
				resume := old.hangLoop(t, false)
				memnet.Sleep(pause)
				leader, _ := awaitRoles(t, followers)
				want := mustCreate(newClient(t, leader.Server), "/b")
				time.AfterFunc(10*time.Millisecond, resume)
				if got, err := kind.take(t, old.Server); err == nil {
					assert.GreaterOrEqual(t, got, want)
				}
			})
		}
	}
}

// A member without a leader may be about to find one that has further writes.
func TestEtcdSnapshotWaitsForALeader(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		configs := hangingConfigs(t, 3)
		leader, followers := startHangingMembers(t, configs)
		leader.mustPut(t, "a", "")
		memnet.Sleep(time.Second)
		require.NoError(t, followers[0].stop())
		require.NoError(t, leader.stop())
		s := followers[1]
		wait.Until(t, "the election", func() bool { return !s.loop.role.Load().hasLeader() })
		hadLeader := make(chan bool)
		go func() {
			assert.NoError(t, s.tryEtcdSnapshot(t))
			hadLeader <- s.loop.role.Load().hasLeader()
		}()
		memnet.Sleep(time.Second)
		startHanging(t, leader.env.Config)
		assert.True(t, <-hadLeader)
	})
}

func TestEtcdSnapshotFailsWithItsReadPoint(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		leader, a, b := startHangingEnsemble(t)
		leader.mustPut(t, "a", "")
		memnet.Sleep(time.Second)
		b.hangLoop(t, false)
		leader.hangLoop(t, false)
		assert.Error(t, a.tryEtcdSnapshot(t))
	})
}

func TestEtcdSnapshotUnderALeaderWithoutTheEtcdAPI(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		configs := hangingConfigs(t, 3)
		configs[2].Etcd = conf.Etcd{}
		leader, followers := startHangingMembers(t, afterFirstStart(t, configs[1:]...))
		require.EqualValues(t, 3, leader.id())
		assert.NoError(t, followers[0].tryEtcdSnapshot(t))
	})
}
