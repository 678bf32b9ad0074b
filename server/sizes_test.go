package server

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/proto"
	"zebu/replica"
	"zebu/test/harness/level"
	"zebu/test/harness/memnet"
	"zebu/test/harness/sizes"
	"zebu/test/harness/zktest"
	"zebu/znode"
)

// writeBursts sends pipelines whose lengths are near the limits for batches, and for their parts.
func writeBursts(t *testing.T, g *sizes.Source, c *zktest.Client) {
	for _, n := range []int{maxInlineTxns, znode.PrefetchSize, applyChunk, 2 * applyChunk} {
		began := time.Now()
		zktest.Flood(t, c, newName()[1:], g.Near(n))
		require.Less(t, time.Since(began), 100*time.Millisecond, "a write has waited for a tick")
	}
}

func (s *Server) nodeCount() (n int) {
	s.ReadState(func(r *replica.Replica) { n = r.Tree().NodeCount() })
	return n
}

func TestBatchesOfAnySizeAreAppliedAndRestored(t *testing.T) {
	sizes.Run(t, 3*level.Rounds(10), func(t *testing.T, g *sizes.Source) {
		memnet.Test(t, func(t *testing.T) {
			cfg := zktest.Config(t)
			cfg.Log.SizeLimit, cfg.Snapshot.Count = 4<<10, 2*applyChunk
			s, stop := startServer(t, cfg)
			writeBursts(t, g, newClient(t, s))
			want := s.nodeCount()
			require.NoError(t, stop())
			s, _ = startServer(t, cfg)
			require.Equal(t, want, s.nodeCount())
		})
	})
}

// The follower misses more than the leader keeps in memory, and the leader's log has many files.
func TestFollowerCatchesUpAcrossLogFiles(t *testing.T) {
	sizes.Run(t, level.Rounds(20), func(t *testing.T, g *sizes.Source) {
		memnet.Test(t, func(t *testing.T) {
			configs := hangingConfigs(t, 3)
			for _, cfg := range configs {
				cfg.Etcd, cfg.Log.SizeLimit, cfg.Quorum.SnapshotSizeFactor = conf.Etcd{}, 1<<10, 1e6
			}
			afterFirstStart(t, configs[1:]...)
			leader := awaitLeaderAmong(t, startHanging(t, configs[1]), startHanging(t, configs[2]))
			c := newClient(t, leader.Server)
			for round := range 3 {
				writeBursts(t, g, c)
				snapshots := leader.env.Metrics.SnapCount.Count()
				follower, stop := startServer(t, configs[0])
				awaitServing(t, follower)
				zktest.Flood(t, newClient(t, follower), newName()[1:], g.Near(maxInlineTxns))
				memnet.Sleep(2 * memnet.Latency) // the follower has committed early
				require.Equal(t, leader.nodeCount(), follower.nodeCount())
				if round > 0 {
					require.Equal(t, snapshots, leader.env.Metrics.SnapCount.Count(), "snapshots")
				}
				require.NoError(t, stop())
			}
		})
	})
}

// More jobs can wait than there are batches, for example while a slow disk follows an election.
func TestLogQueueKeepsTheOrderOfAnyNumberOfJobs(t *testing.T) {
	sizes.Run(t, 20, func(t *testing.T, g *sizes.Source) {
		q, queued, written := newLogQueue(), proto.Zxid(0), proto.Zxid(0)
		for range 3 {
			for range g.Near(numBatches, 2*numBatches) {
				for range g.IntN(3) {
					queued++
					q.current.Add(queued, nil)
				}
				want := queued
				q.enqueueFunc(func() error { require.Equal(t, want, written); return nil }, nil)
			}
			for len(q.jobs) > 0 {
				job, _ := q.next()
				if job.batch == nil {
					job.run()
					q.finishFunc()
					continue
				}
				written += proto.Zxid(job.batch.Len())
				require.Equal(t, written, job.batch.Last())
				q.finishBatch(job.batch)
			}
			require.True(t, q.idle())
		}
	})
}

// The loop removes 2,048 watches per iteration, and must not wait for a tick between them.
func TestAnyNumberOfWatchesIsRemovedWithTheConnection(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		s, _ := startServer(t, zktest.Config(t))
		for _, n := range []int{2048, 2049, 5*2048 + 1} {
			c, set := newClient(t, s), new(proto.SetWatches)
			for i := range n {
				set.ExistWatches = append(set.ExistWatches, fmt.Sprint("/", i))
			}
			c.Must(1, proto.OpSetWatches, set)
			c.Conn.Close()
			memnet.Sleep(2 * memnet.Latency)
			s.ReadState(func(r *replica.Replica) { require.Zero(t, r.Watches().Stats()) })
		}
	})
}
