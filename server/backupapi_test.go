package server

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/conf"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/server/internal/env"
	"zebu/server/internal/health"
	"zebu/storage/backup"
	"zebu/test/harness/memnet"
	"zebu/test/harness/must"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

type sendBackup = func(context.Context, *backup.Request, *backup.Writer) error

// download is what a backup client has received.
type download struct {
	err    error
	frames map[byte]string // the data of all frames of each kind
	txns   []proto.Zxid
	last   backup.Position // the client regards everything up to it as saved
}

func requestAfter(point backup.HistoryPoint) *backup.Request {
	return &backup.Request{After: point, Authorize: func() error { return nil }}
}

func fetch(ctx context.Context, send sendBackup, r *backup.Request) download {
	var stream bytes.Buffer
	w := backup.NewWriter(&stream)
	d := download{err: send(ctx, r, w), frames: map[byte]string{}}
	if d.err != nil {
		_ = w.Fail(d.err) // a buffer accepts everything
	}
	for stream.Len() > 0 {
		head := stream.Next(5)
		data := stream.Next(int(binary.BigEndian.Uint32(head[1:])))
		stream.Next(4) // the checksum
		d.frames[head[0]] += string(data)
		switch head[0] {
		case 't':
			var hdr proto.TxnHeader
			hdr.Decode(new(proto.NewDecoder(data)))
			d.txns = append(d.txns, hdr.Zxid)
		case 'p':
			d.err = errors.Join(d.err, json.Unmarshal(data, &d.last))
		}
	}
	return d
}

// backUp takes a snapshot, and returns the point from which a backup continues.
func (s *Server) backUp(t *testing.T) backup.HistoryPoint {
	t.Helper()
	d := fetch(t.Context(), s.SendSnapshot, requestAfter(backup.HistoryPoint{}))
	require.NoError(t, d.err)
	return d.last.HistoryPoint
}

func (s *Server) tryEtcdSnapshot(t *testing.T) error {
	view, err := s.Snapshot(t.Context())
	if view != nil {
		view.Close()
	}
	return err
}

// mustCreate creates a node, and returns the zxid of that.
func mustCreate(c *zktest.Client, path string) proto.Zxid {
	c.T.Helper()
	c.Must(1, proto.OpCreate, zktest.Create(path, proto.Persistent))
	return lastZxid(c)
}

// createSecret creates a node that only one user may read.
func createSecret(c *zktest.Client) proto.Zxid {
	create := zktest.Create("/secret", proto.Persistent)
	create.ACL = []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "digest", ID: "a:b"}}}
	c.Must(1, proto.OpCreate, create)
	return lastZxid(c)
}

// hiccup is a writer whose first write fails.
type hiccup struct{ failed bool }

func (h *hiccup) Write(b []byte) (int, error) {
	if h.failed {
		return len(b), nil
	}
	h.failed = true
	return 0, io.ErrClosedPipe
}

func TestBackupHasEachWriteOnce(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		s := startHanging(t, etcdConfig(t)).Server
		c := newClient(t, s)
		revision := s.mustPut(t, "old key", "")
		old := mustCreate(c, "/old")
		snapshot := fetch(t.Context(), s.SendSnapshot, requestAfter(backup.HistoryPoint{}))
		require.NoError(t, snapshot.err)
		assert.Contains(t, snapshot.frames['z'], "/old")
		assert.Contains(t, snapshot.frames['e'], "old key")
		assert.Equal(t, old, snapshot.last.Zxid)
		assert.Equal(t, revision, snapshot.last.Revision)
		assert.True(t, snapshot.last.ExtendedTypes, "without it, TTL nodes are restored as others")

		r := requestAfter(snapshot.last.HistoryPoint)
		want := []proto.Zxid{mustCreate(c, "/a"), createSecret(c)}
		log := fetch(t.Context(), s.SendLog, r)
		require.NoError(t, log.err)
		assert.Equal(t, want, log.txns)
		assert.Equal(t, want[1], log.last.Zxid)

		for _, send := range []sendBackup{s.SendPosition, s.SendSnapshot, s.SendLog} {
			assert.ErrorIs(t, send(t.Context(), r, backup.NewWriter(&hiccup{})), io.ErrClosedPipe)
		}
	})
}

// backedUp is a standalone server of which a client has taken a snapshot.
type backedUp struct {
	*Server
	t        *testing.T
	client   *zktest.Client
	request  *backup.Request // continues that snapshot
	stop     func() error
	denied   atomic.Bool
	failsLog atomic.Bool // logs cannot be read
}

func startBackedUp(t *testing.T) *backedUp {
	b := &backedUp{t: t}
	fsys := vfs.NewFaulty(unsynced, func(op vfs.Op, name string) *vfs.Fault {
		if op == vfs.OpRead && isLog(name) && b.failsLog.Load() {
			return &vfs.Fault{Err: syscall.EIO}
		}
		return nil
	})
	cfg := standaloneConfig(t)
	cfg.Log.PreAlloc, cfg.Etcd.Addr = 64<<10, conf.HostPort{}
	b.Server, b.stop = startWith(t, Options{Config: cfg, FS: fsys})
	b.client = newClient(t, b.Server)
	b.request = requestAfter(b.backUp(t))
	b.request.Authorize = func() error {
		if b.denied.Load() {
			return backup.ErrDenied
		}
		return nil
	}
	return b
}

func (b *backedUp) replaceHistory() {
	snapshot, _ := snapshotOf(b.t, b.Server)
	must.Get(b.RestoreSnapshot(bytes.NewReader(snapshot)))(b.t)
}

// editLog creates a node, and changes the only log before a backup can read it.
func (b *backedUp) editLog(edit func(path string, data []byte) error) {
	mustCreate(b.client, "/missed")
	_, dir := b.store.Dirs()
	path := filepath.Join(dir, "log.1")
	require.NoError(b.t, edit(path, must.Get(os.ReadFile(path))(b.t)))
}

// backupEndings are the events after which a server cannot continue a backup.
var backupEndings = map[string]struct {
	happen func(*backedUp)
	want   error
}{
	"the server stops": {func(b *backedUp) {
		require.NoError(b.t, b.stop())
	}, env.ErrStopping},
	"the client leaves":       {func(*backedUp) {}, context.DeadlineExceeded},
	"the history is replaced": {(*backedUp).replaceHistory, errHistoryReplaced},
	"the client loses its permissions": {func(b *backedUp) {
		b.denied.Store(true)
		mustCreate(b.client, "/secret")
	}, backup.ErrDenied},
	"the log cannot be read": {func(b *backedUp) {
		b.failsLog.Store(true)
		mustCreate(b.client, "/missed")
	}, syscall.EIO},
	"the log is corrupt": {func(b *backedUp) {
		b.editLog(func(path string, data []byte) error {
			return os.WriteFile(path, flipBit(data, bytes.Index(data, []byte("/missed"))), 0o600)
		})
	}, backup.ErrNoLog},
	"the log lacks its end": {func(b *backedUp) {
		b.editLog(func(path string, data []byte) error { return os.Truncate(path, 16) })
	}, backup.ErrNoLog},
}

// The client must learn that the backup has ended, and get no position beyond its last transaction.
func TestContinuousBackupEndsWithAnError(t *testing.T) {
	for name, tt := range backupEndings {
		memnet.Run(t, name, func(t *testing.T) {
			b := startBackedUp(t)
			b.request.Follow = true
			ctx, cancel := context.WithTimeout(t.Context(), 10*backupInterval)
			defer cancel()
			done := make(chan download, 1)
			go func() { done <- fetch(ctx, b.SendLog, b.request) }()
			var want []proto.Zxid
			for _, path := range []string{"/a", "/b"} {
				want = append(want, mustCreate(b.client, path))
				memnet.Sleep(backupInterval)
			}
			tt.happen(b)
			got := <-done
			assert.ErrorIs(t, got.err, tt.want)
			assert.Equal(t, want, got.txns)
			assert.Equal(t, want[1], got.last.Zxid)
		})
	}
}

func TestBackupChecksAgainBeforeItSendsData(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		b := startBackedUp(t)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		afterFirstCheck := func(send sendBackup, event func()) download {
			r, checks := *b.request, 0
			r.Authorize = func() error {
				checks++
				if checks == 2 {
					event()
				}
				return b.request.Authorize()
			}
			return fetch(ctx, send, &r)
		}
		got := afterFirstCheck(b.SendLog, b.replaceHistory)
		assert.ErrorIs(t, got.err, errHistoryReplaced)
		assert.Zero(t, got.last)
		got = fetch(t.Context(), b.SendLog, b.request)
		assert.ErrorIs(t, got.err, backup.ErrNoLog, "the point belongs to the previous history")

		got = afterFirstCheck(b.SendSnapshot, cancel)
		assert.ErrorIs(t, got.err, context.Canceled)
		assert.Zero(t, got.last, "a part of a snapshot looks complete")

		got = afterFirstCheck(b.SendSnapshot, func() { b.denied.Store(true) })
		assert.ErrorIs(t, got.err, backup.ErrDenied)
		assert.Empty(t, got.frames['z'])
		assert.ErrorIs(t, fetch(t.Context(), b.SendPosition, b.request).err, backup.ErrDenied)
	})
}

// Transactions of another history would turn a backup into a state that has never existed.
func TestBackupContinuesOnlyItsOwnHistory(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		members := newRestorables(t, "")[:2]
		afterFirstStart(t, members[0].cfg, members[1].cfg)
		restartAll(members...)
		createOn(members, "saved", 1)
		saved := members[0].backUp(t)
		restartAll(members...)
		createOn(members, "later", 1)
		s := members[0]
		now := s.backUp(t)
		for name, tt := range map[string]struct {
			zxid       proto.Zxid
			txn, token string
			want       backup.Match
		}{
			"its transaction":            {saved.Zxid, saved.Txn, "", backup.Same},
			"its last transaction":       {now.Zxid, now.Txn, "", backup.Same},
			"its token":                  {now.Zxid, "", now.Token, backup.Same},
			"a token of another zxid":    {saved.Zxid, "", now.Token, backup.Unknown},
			"a token of an earlier run":  {saved.Zxid, "", saved.Token, backup.Unknown},
			"another transaction":        {saved.Zxid, now.Txn, "", backup.Different},
			"a write that it has lost":   {saved.Zxid + 9, saved.Txn, "", backup.Skipped},
			"a write that it lacks yet":  {now.Zxid + 9, now.Txn, "", backup.Unknown},
			"a write before its history": {5, now.Txn, "", backup.Unknown},
		} {
			r := requestAfter(backup.HistoryPoint{Zxid: tt.zxid, Txn: tt.txn, Token: tt.token})
			position, log := fetch(t.Context(), s.SendPosition, r), fetch(t.Context(), s.SendLog, r)
			require.NoError(t, position.err, name)
			assert.Equal(t, tt.want, position.last.Match, name)
			switch {
			case tt.want == backup.Same:
				assert.NoError(t, log.err, name)
				assert.Equal(t, now.Zxid, log.last.Zxid, name)
			case tt.zxid > now.Zxid: // the client asks another member, and needs no new snapshot
				assert.ErrorIs(t, log.err, health.ErrNotInSync, name)
			default:
				assert.ErrorIs(t, log.err, backup.ErrNoLog, name)
			}
		}
	})
}

// The client chooses a member by its position, and a restore begins after that epoch.
func TestBackupPositionDescribesTheMember(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		all := newRestorables(t, "")
		restartAll(all...) // the ensemble gets its id once all voters are present
		createOn(all, "n", 1)
		stopAll(all...)
		members := all[:2]
		restartAll(members...)
		leader, others := splitLeader(t, members)
		r := requestAfter(others[0].backUp(t))
		for _, m := range members {
			p := fetch(t.Context(), m.SendPosition, r).last
			assert.Equal(t, m.id(), p.Server)
			assert.Equal(t, m.Members().String(), p.Config)
			assert.Equal(t, m.epoch(), p.Epoch)
			assert.NotEmpty(t, p.Ensemble)
			assert.Equal(t, m == leader, p.Leader)
			assert.True(t, p.Serving)
			assert.False(t, p.WholeLog || p.MajorityDown)
		}
		leader.stop()
		wait.Until(t, "the quorum loss", func() bool {
			return fetch(t.Context(), others[0].SendPosition, r).last.MajorityDown
		})
		assert.ErrorIs(t, fetch(t.Context(), others[0].SendLog, r).err, health.ErrNotInSync)
	})
}

// A follower applies what a quorum has logged, so its own log can lack that.
func TestBackupWaitsForTheLogOfAFollower(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		leader, slow, _ := startHangingEnsemble(t, "zebu.fastFailover=false")
		c := newClient(t, leader.Server)
		awaitIdleLog(t, slow.loop)
		resume := slow.disk.Close(t)
		z := mustCreate(c, "/n")
		wait.Until(t, "the commit", func() bool { return slow.exists("/n") })
		r := requestAfter(must.Get(slow.backupPosition(nil))(t).HistoryPoint)
		ctx, cancel := context.WithTimeout(t.Context(), backupInterval)
		defer cancel()
		for _, send := range []sendBackup{slow.SendLog, slow.SendSnapshot} {
			assert.ErrorIs(t, fetch(ctx, send, r).err, context.DeadlineExceeded)
		}
		time.AfterFunc(backupInterval, resume)
		got := slow.backUp(t)
		assert.Equal(t, z, got.Zxid)
		assert.Equal(t, leader.backUp(t).Txn, got.Txn)
	})
}

// Its log may end with writes that are not committed, or with acknowledged ones that only it has.
func TestMemberWithoutLeaderIsBackedUpOnlyAsASurvivor(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		s, a, b := startHangingEnsemble(t)
		s.mustPut(t, "key", "")
		require.NoError(t, b.stop())
		c := newClient(t, s.Server)
		saved := must.Get(s.backupPosition(nil))(t)
		follow := requestAfter(saved.HistoryPoint)
		follow.Follow = true
		ctx, cancel := context.WithTimeout(t.Context(), wait.Limit)
		defer cancel()
		followed := make(chan download, 1)
		go func() { followed <- fetch(ctx, s.SendLog, follow) }()
		a.hangLoop(t, false)
		c.Send(zktest.Request(1, proto.OpCreate, zktest.Create("/logged", proto.Persistent)))
		_, err := propose(t.Context(), s, mvcc.NewRecord(&pb.PutRequest{Key: []byte("logged key")}))
		require.Error(t, err)
		wait.Until(t, "the election", func() bool {
			return s.loop.role.Load().state == proto.Looking
		})

		r := requestAfter(saved.HistoryPoint)
		for _, got := range []download{
			<-followed, fetch(t.Context(), s.SendLog, r), fetch(t.Context(), s.SendSnapshot, r),
		} {
			assert.ErrorIs(t, got.err, health.ErrNotInSync)
			assert.Empty(t, got.frames['t']+got.frames['z'])
		}
		assert.Error(t, errorOnly(s.WriteSnapshot(io.Discard)))
		assert.Error(t, errorOnly(s.TakeSnapshot()))
		assert.ErrorIs(t, s.tryEtcdSnapshot(t), errSnapshotIncomplete)

		end := fetch(t.Context(), s.SendPosition, r).last
		require.True(t, end.WholeLog)
		assert.False(t, end.Serving)
		assert.False(t, end.MajorityDown, "a member that hangs may still return")
		assert.Equal(t, saved.Zxid+2, end.Zxid)
		got := fetch(t.Context(), s.SendSnapshot, requestAfter(end.HistoryPoint))
		require.NoError(t, got.err)
		assert.Equal(t, end.Zxid, got.last.Zxid)
		assert.Equal(t, saved.Revision+1, got.last.Revision)
		assert.Contains(t, got.frames['z'], "/logged")
		assert.Contains(t, got.frames['e']+got.frames['l'], "logged key")
	})
}
