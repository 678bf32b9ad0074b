package server

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"zebu/conf"
	"zebu/internal/monitor/journal"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/storage/datadir"
	"zebu/storage/filenames"
	"zebu/test/harness/level"
	"zebu/test/harness/memnet"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// backgroundTasks are what a server does again and again without a request for it. Each function
// gives the task new work, and waits until that is done. They can all run at the same time.
var backgroundTasks = map[string]func(*testing.T, *busyServer){
	"session expiry":         awaitSessionExpiry,
	"session renewal":        awaitSessionRenewal,
	"containers":             awaitContainerRemoval,
	"TTL nodes":              awaitTTLRemoval,
	"lease expiry":           awaitLeaseExpiry,
	"compaction":             awaitCompaction,
	"progress notifications": awaitProgressNotification,
	"watches that catch up":  awaitCatchUp,
	"snapshots":              awaitSnapshot,
	"purges":                 awaitPurge,
	"verifier":               awaitVerification,
	"space":                  awaitSpaceCheck,
	"traffic":                awaitNextSecondOfTraffic,
	"audit writer":           awaitAuditLine,
	"journal writer":         awaitEventInFile,
}

func TestStandaloneServerRepeatsItsTasks(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		runTasks(t, 2, startBusy(t, etcdConfig(t)))
	})
}

func TestMembersRepeatTheirTasksInEachRole(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		var all []*busyServer
		var members []*hangingServer
		for _, cfg := range hangingConfigs(t, 3) {
			cfg.Quorum.LocalSessions, cfg.Quorum.LocalSessionsUpgrading = true, true
			s := startBusy(t, cfg)
			all, members = append(all, s), append(members, &hangingServer{Server: s.Server})
		}
		first := awaitLeaderAmong(t, members...)
		second := members[(slices.Index(members, first)+1)%len(members)]
		runTasks(t, 1, all...)
		transferLeadership(t, first, second)
		runTasks(t, 2, all...)
		if !level.Short() {
			transferLeadership(t, second, first)
			runTasks(t, 2, all...)
		}
	})
}

// runTasks waits for some rounds of each task on each server. The tasks run concurrently.
func runTasks(t *testing.T, rounds int, servers ...*busyServer) {
	for _, s := range servers {
		s.write(t) // a follower may not have joined yet
	}
	var running sync.WaitGroup
	for _, s := range servers {
		for name, await := range backgroundTasks {
			running.Go(func() {
				round := 0
				defer func() {
					assert.Equal(t, rounds, round, "rounds of %s on %d", name, s.id())
				}()
				for ; round < rounds; round++ {
					await(t, s)
				}
			})
		}
	}
	running.Wait()
	for _, s := range servers {
		if found := s.env.Metrics.DamageFound.Count(); found != 0 {
			t.Errorf("server %d has found damage %d times, want none", s.id(), found)
		}
	}
	if t.Failed() {
		t.FailNow()
	}
}

// busyServer is a server whose tasks have short intervals.
type busyServer struct {
	*Server
	logs *observer.ObservedLogs
}

func startBusy(t *testing.T, cfg *conf.Config) *busyServer {
	t.Helper()
	const often = 500 * time.Millisecond
	cfg.Audit, cfg.Tree.ExtendedTypes, cfg.Log.ForceSync = true, true, true
	cfg.Log.PreAlloc, cfg.Snapshot.Count = 0, 40
	cfg.Tree.ContainerCheck, cfg.Etcd.ProgressInterval = often, often
	cfg.Snapshot.PurgeInterval, cfg.Etcd.Period = 3*often, 2*often
	core, logs := observer.New(zap.InfoLevel)
	s, err := New(Options{Config: cfg, Log: zap.New(core)})
	require.NoError(t, err)
	s.verifier.interval = 5 * often
	runServer(t, s)
	return &busyServer{s, logs}
}

var lastName atomic.Int64

// newName returns a name for a node or a key that no other task uses.
func newName() string { return fmt.Sprintf("/%d.", lastName.Add(1)) }

func (s *busyServer) propose(t *testing.T, request mvcc.Message) mvcc.Result {
	t.Helper()
	res, err := propose(t.Context(), s, mvcc.NewRecord(request))
	require.NoError(t, errors.Join(err, res.Err))
	return res
}

// write puts a new key, and returns it with its revision.
func (s *busyServer) write(t *testing.T) (key []byte, revision int64) {
	t.Helper()
	key = []byte(newName())
	return key, s.propose(t, &pb.PutRequest{Key: key}).Revision
}

// send opens a session and sends requests for a new path. All must succeed.
func (s *busyServer) send(
	t *testing.T, timeout int32, requests func(path string) [][]byte,
) (path string) {
	t.Helper()
	path = newName()
	c, frames := zktest.Dial(t, s), requests(path)
	defer c.Conn.Close()
	c.Connect(timeout)
	c.Send(frames...)
	for range frames {
		hdr, _ := c.Reply()
		require.Equal(t, proto.OK, hdr.Err)
	}
	return path
}

func (s *busyServer) awaitRemoval(t *testing.T, path string) {
	t.Helper()
	wait.Until(t, "the removal of "+path, func() bool { return !s.exists(path) })
}

func (s *busyServer) awaitKeys(t *testing.T, what string, cond func(*mvcc.Store) bool) {
	t.Helper()
	wait.Until(t, what, func() (ok bool) {
		s.Read(func(store *mvcc.Store) { ok = cond(store) })
		return ok
	})
}

func (s *busyServer) awaitTakenChanges(t *testing.T) {
	t.Helper()
	s.awaitKeys(t, "all changes to be passed to the committer", func(store *mvcc.Store) bool {
		n, _ := store.BatchSize()
		return n == 0
	})
}

func (s *busyServer) file(name string) string {
	return filepath.Join(datadir.VersionDir(s.env.Config.DataDir), name)
}

// The leader ends a global session, and each member its local ones.
func awaitSessionExpiry(t *testing.T, s *busyServer) {
	path := s.send(t, shortSession, func(path string) [][]byte {
		return [][]byte{zktest.Request(1, proto.OpCreate, zktest.Create(path, proto.Ephemeral))}
	})
	s.send(t, shortSession, func(string) [][]byte { return nil })
	s.awaitRemoval(t, path)
	wait.Until(t, "the end of all local sessions", func() bool {
		return s.loop.localSessions.Load() == 0
	})
}

// A session outlives its timeout only if its server keeps reporting the client's activity.
func awaitSessionRenewal(t *testing.T, s *busyServer) {
	c, path := zktest.Dial(t, s), newName()
	defer c.Conn.Close()
	c.Connect(shortSession)
	c.Must(1, proto.OpCreate, zktest.Create(path, proto.Ephemeral))
	for range 6 {
		time.Sleep(shortSession * time.Millisecond / 3)
		c.Must(proto.XidPing, proto.OpPing, nil)
	}
	assert.True(t, s.exists(path), "the session has expired")
}

func awaitContainerRemoval(t *testing.T, s *busyServer) {
	s.awaitRemoval(t, s.send(t, zktest.LongSession, func(path string) [][]byte {
		return [][]byte{
			zktest.Request(1, proto.OpCreateContainer, zktest.Create(path, proto.Container)),
			zktest.Request(2, proto.OpCreate, zktest.Create(path+"/child", proto.Persistent)),
			zktest.Request(3, proto.OpDelete, &proto.PathVersion{Path: path + "/child"}),
			zktest.Request(4, proto.OpCloseSession, nil),
		}
	}))
}

func awaitTTLRemoval(t *testing.T, s *busyServer) {
	s.awaitRemoval(t, s.send(t, zktest.LongSession, func(path string) [][]byte {
		create := &proto.CreateTTLRequest{
			Path:  path,
			ACL:   zktest.OpenACL,
			Flags: proto.PersistentTTL,
			TTL:   1,
		}
		return [][]byte{
			zktest.Request(1, proto.OpCreateTTL, create),
			zktest.Request(2, proto.OpCloseSession, nil),
		}
	}))
}

func awaitLeaseExpiry(t *testing.T, s *busyServer) {
	id := lastName.Add(1)
	s.propose(t, &pb.LeaseGrantRequest{ID: id, TTL: 1})
	s.awaitKeys(t, "the end of the lease", func(store *mvcc.Store) bool {
		for _, l := range store.Leases() {
			if int64(l.ID) == id {
				return false
			}
		}
		return true
	})
}

// The leader proposes a compaction, and a goroutine of each server deletes the old revisions.
func awaitCompaction(t *testing.T, s *busyServer) {
	_, revision := s.write(t)
	s.awaitKeys(t, "a finished compaction", func(store *mvcc.Store) bool {
		return store.Compacted() >= revision && !store.Compacting()
	})
}

// awaitResponse creates a watch, and returns the first response after its confirmation.
func (s *busyServer) awaitResponse(
	t *testing.T, r *pb.WatchCreateRequest,
) (mvcc.WatchResponse, bool) {
	t.Helper()
	w := s.OpenWatches()
	defer w.Close()
	w.Create(r)
	ctx, cancel := context.WithTimeout(t.Context(), wait.Limit)
	defer cancel()
	for {
		out, err := w.Next(ctx)
		if err != nil {
			return mvcc.WatchResponse{}, false
		}
		for _, d := range out {
			if !d.Created {
				return d, true
			}
		}
	}
}

func awaitProgressNotification(t *testing.T, s *busyServer) {
	wait.Until(t, "a progress notification", func() bool {
		_, ok := s.awaitResponse(t, &pb.WatchCreateRequest{Key: []byte("-"), ProgressNotify: true})
		return ok
	})
}

func awaitCatchUp(t *testing.T, s *busyServer) {
	wait.Until(t, "an event from before its watch", func() bool {
		key, revision := s.write(t)
		got, _ := s.awaitResponse(t, &pb.WatchCreateRequest{Key: key, StartRevision: revision})
		return len(got.Events) > 0 // a compaction may have been faster
	})
}

func awaitSnapshot(t *testing.T, s *busyServer) {
	before := s.store.Log().Last()
	wait.Until(t, "a snapshot after "+before.String(), func() bool {
		s.write(t)
		last, _ := s.store.LastSnapshot()
		return last.Zxid > before
	})
}

// On a member, the purge also waits for the poll of the links, which finds that no learner needs
// the old logs any more.
func awaitPurge(t *testing.T, s *busyServer) {
	s.store.RetainLogsAfter(0, s.ensemble != nil)
	old := s.file("replaced.log.0")
	require.NoError(t, os.WriteFile(old, nil, 0o600))
	wait.Until(t, "the purge of "+old, func() bool {
		s.write(t) // a purge needs some snapshots
		_, err := os.Stat(old)
		return os.IsNotExist(err)
	})
}

// A new log file also updates the copy of the mark, so this cannot run beside the other tasks.
func TestMarkIsSyncedAtIntervals(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		for _, cfg := range []*conf.Config{etcdConfig(t), hangingConfigs(t, 1)[0]} {
			cfg.Log.ForceSync = true
			s := &busyServer{}
			s.Server, _ = startServer(t, cfg)
			s.write(t)
			for range 5 {
				awaitMark(t, s)
			}
		}
	})
}

func TestFailedSyncOfTheMarkIsLogged(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		cfg := etcdConfig(t)
		cfg.Log.ForceSync = true
		core, logs := observer.New(zap.WarnLevel)
		var isBroken atomic.Bool
		disk := vfs.NewFaulty(vfs.OS, func(op vfs.Op, name string) *vfs.Fault {
			if op == vfs.OpSync && filepath.Base(name) == "historyEnd" && isBroken.Load() {
				return &vfs.Fault{Err: assert.AnError}
			}
			return nil
		})
		s, _ := startWith(t, Options{Config: cfg, Log: zap.New(core), FS: disk})
		isBroken.Store(true)
		s.mustPut(t, "a", "1")
		wait.Until(t, "a warning", func() bool {
			return logs.FilterMessage("cannot write the end-of-history marker").Len() > 0
		})
		isBroken.Store(false)
		s.mustPut(t, "b", "1") // only a new write clears the error
	})
}

// The copy of the mark changes when the mark has been synced.
func awaitMark(t *testing.T, s *busyServer) {
	copied := func() (z proto.Zxid) {
		wait.Until(t, "a copy of the mark", func() bool {
			b, _ := os.ReadFile(s.file("copy.historyEnd"))
			if len(b) >= 12 {
				z = proto.Zxid(binary.BigEndian.Uint64(b[4:]))
			}
			return z > 0
		})
		return z
	}
	before := copied()
	s.write(t)
	wait.Until(t, "a mark after "+before.String(), func() bool { return copied() > before })
}

// A pass that finds no damage withdraws the report of an earlier one.
func awaitVerification(t *testing.T, s *busyServer) {
	const report = "earlier damage"
	s.env.Problems.Set(damagedFiles, report)
	wait.Until(t, "a pass of the verifier", func() bool { return !s.hasProblem(report) })
}

// The goroutine that measures the space also notices when diverged files have come or gone.
func awaitSpaceCheck(t *testing.T, s *busyServer) {
	kept := s.file(filenames.Diverged + "log.1")
	isNew := os.Remove(kept) != nil
	if isNew {
		require.NoError(t, os.WriteFile(kept, nil, 0o600))
		s.snapshots.diverged.Store(true)
	}
	wait.Until(t, fmt.Sprintf("the report of diverged files to be %t", isNew), func() bool {
		return s.hasProblem("its history differed") == isNew
	})
}

func awaitNextSecondOfTraffic(t *testing.T, s *busyServer) {
	oldest := func() time.Time { return s.Traffic().Report(s.env.Start, 0).Now.Start }
	before := oldest()
	wait.Until(t, "the next second of traffic", func() bool { return oldest().After(before) })
}

func awaitAuditLine(t *testing.T, s *busyServer) {
	path := s.send(t, zktest.LongSession, func(path string) [][]byte {
		return [][]byte{
			zktest.Request(1, proto.OpCreate, zktest.Create(path, proto.Persistent)),
			zktest.Request(2, proto.OpCloseSession, nil),
		}
	})
	wait.Until(t, "an audit line about "+path, func() bool {
		return s.logs.FilterLoggerName("audit").FilterMessageSnippet("znode="+path).Len() > 0
	})
}

func awaitEventInFile(t *testing.T, s *busyServer) {
	text := newName()
	s.env.Journal.Record(journal.Event{Kind: journal.Damage, Text: text, Routine: true})
	wait.Until(t, "the incident in the file", func() bool {
		all, _ := journal.ReadFile(s.env.Config.DataDir, journal.Query{})
		return slices.ContainsFunc(all, func(in journal.Event) bool { return in.Text == text })
	})
}

// On an idle server, only the committer's timer wakes it for changes that were made in its pause.
func TestKeysAreStoredAfterEachPause(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		s := &busyServer{}
		s.Server, _ = startServer(t, etcdConfig(t))
		for range 3 {
			s.write(t)
			s.write(t)
			s.write(t)
			s.awaitTakenChanges(t)
		}
	})
}

func TestWatchdogNoticesEachStall(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		stalls := journal.Query{Kinds: []journal.Kind{journal.Stall}}
		member := memberConfig(t)
		member.Etcd.Addr = conf.Address("127.0.0.1", 0)
		for _, cfg := range []*conf.Config{etcdConfig(t), member} {
			s, _ := startServer(t, cfg)
			for range 2 {
				(&busyServer{Server: s}).write(t)
				resume := s.hangLoop(t, false)
				wait.Until(t, "the watchdog to notice the stall", func() bool {
					last := s.env.Journal.Latest(stalls)
					return len(last) > 0 && !last[len(last)-1].Routine
				})
				resume()
				wait.Until(t, "the watchdog to sleep again", func() bool {
					last := s.env.Journal.Latest(stalls)
					return len(last) > 0 && last[len(last)-1].Routine
				})
			}
		}
	})
}

// Without pings, an idle role would end after syncLimit.
func TestPingsKeepAnIdleRole(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		var all []*hangingServer
		for _, cfg := range hangingConfigs(t, 2) {
			// Each of these would keep the links busy too.
			cfg.Etcd, cfg.Tree.Digest, cfg.Quorum.FastFailover = conf.Etcd{}, false, false
			all = append(all, startHanging(t, cfg))
		}
		before, _ := awaitLeaderAmong(t, all...).Term()
		time.Sleep(time.Minute)
		after, _ := awaitLeaderAmong(t, all...).Term()
		assert.Equal(t, before, after, "the epoch")
	})
}

// A member without peers gets no input, so only its timer can repeat its notifications.
func TestTimerWakesAMemberWithoutTicks(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		cfg := hangingConfigs(t, 3)[0]
		cfg.Etcd = conf.Etcd{}
		cfg.Quorum.MinNotification = 20 * time.Millisecond
		cfg.Quorum.MaxNotification = cfg.Quorum.MinNotification
		s, _ := startServer(t, cfg)
		s.loop.doOrStop(func(loopState) error { s.loop.ticks.Stop(); return nil })
		for i := range 10 {
			before := s.env.Now()
			wait.Until(t, fmt.Sprint("wake ", i), func() bool { return s.progress.Gap(before) < 0 })
		}
	})
}

// A snapshot needs a new transaction, and no client can write one.
func TestServerThatRefusesPutsWritesSnapshots(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		s, _ := startServer(t, etcdConfig(t))
		s.mustPut(t, "k", "v")
		s.keys.SetEnsembleSpace(replica.SpaceExhausted)
		for range 2 {
			before := s.store.Log().Last()
			wait.Until(t, "a snapshot after "+before.String(), func() bool {
				s.snapshots.wanted.Store(true) // the end of the first put may still take it
				last, _ := s.store.LastSnapshot()
				return last.Zxid > before
			})
		}
	})
}

func TestIdleServerMeasuresItsSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := zktest.Config(t)
		cfg.Client.Addr, cfg.Etcd = conf.HostPort{}, conf.Etcd{} // a socket would stop the clock
		s, err := New(Options{Config: cfg})
		require.NoError(t, err)
		var free atomic.Int64
		s.snapshots.freeBytes = func(string) int64 { return free.Load() }
		runServer(t, s)
		for _, want := range []int64{900 << 20, 800 << 20, 700 << 20} {
			synctest.Wait()
			free.Store(want)
			time.Sleep(spaceInterval)
			synctest.Wait()
			if got := s.snapshots.free.Load().logs; got != want {
				t.Fatalf("the server knows of %d free bytes, want %d", got, want)
			}
		}
	})
}

// The verifier confirms damage a minute after it has first seen it, and not hours later.
func TestVerifierLooksAgainSoon(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Etcd = conf.Etcd{}
	s, stop := startServer(t, cfg)
	newClient(t, s).Must(1, proto.OpCreate, zktest.Create("/n", proto.Persistent))
	require.NoError(t, stop())
	synctest.Test(t, func(t *testing.T) {
		cfg.Client.Addr = conf.HostPort{}
		s, err := New(Options{Config: cfg})
		require.NoError(t, err)
		defer s.Close()
		defer s.env.Wait()
		defer s.env.Stop()
		s.env.Go(s.verifier.run)
		check := func(after time.Duration, want int64) {
			t.Helper()
			time.Sleep(after)
			if got := s.env.Metrics.DamageFound.Count(); got != want {
				t.Fatalf("at %d ms: %d reports of damage, want %d", s.env.Now(), got, want)
			}
		}
		check(verifyInterval+time.Second, 0)
		require.NoError(t, os.Truncate((&busyServer{Server: s}).file("snapshot.0"), 20))
		check(verifyInterval, 0)
		check(verifyAgain, 1)
	})
}
