package server

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/conf"
	"zebu/internal/security/audit"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/proto/adminaction"
	"zebu/replica"
	"zebu/server/internal/health"
	"zebu/server/internal/inbox"
	"zebu/server/internal/keyspace"
	"zebu/storage/backup"
	"zebu/storage/datadir"
	"zebu/storage/filenames"
	"zebu/test/harness/memnet"
	"zebu/test/harness/must"
	"zebu/test/harness/wait"
	"zebu/zab"
)

// Without an error, a client would rely on a write, a lease or the end of a session.
func TestCallsThatNoLeaderAnswersFail(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		s := startHanging(t, hangingConfigs(t, 3)[0])
		calls := append(slices.Clone(loopCalls), loopCall{
			name: "Order",
			call: func(ctx context.Context, s *Server) error {
				end := adminaction.Request{Action: adminaction.EndSession, Session: 1}
				return errorOnly(s.AdminAction(ctx, end, audit.Caller{}))
			},
		}, loopCall{
			name: "a consistent read of discovery",
			call: func(ctx context.Context, s *Server) error {
				return (&TreeWatch{etcd: s.etcdAPI}).ReadIndex(ctx)
			},
		})
		expectErrors := func(ctx context.Context, when string, end func()) {
			var ended []<-chan error
			for _, c := range calls {
				ended = append(ended, playedLoop{s.Server, t}.begin(ctx, c))
			}
			memnet.Sleep(retryPause)
			end()
			for i, c := range calls {
				assert.Error(t, <-ended[i], "%s %s", c.name, when)
			}
		}
		empty := fetch(t.Context(), s.SendSnapshot, requestAfter(backup.HistoryPoint{}))
		assert.ErrorIs(t, empty.err, health.ErrNotInSync, "an empty member is no survivor")
		assert.ErrorIs(t, s.tryEtcdSnapshot(t), errSnapshotIncomplete)

		ctx, cancel := context.WithCancel(t.Context())
		expectErrors(ctx, "is cancelled", cancel)
		expectErrors(t.Context(), "during the shutdown", func() { require.NoError(t, s.stop()) })
		expectErrors(t.Context(), "after the shutdown", func() {})
		assert.Error(t, errorOnly(s.WriteSnapshot(io.Discard)))
		for _, send := range []sendBackup{s.SendPosition, s.SendSnapshot, s.SendLog} {
			assert.Error(t, fetch(t.Context(), send, requestAfter(backup.HistoryPoint{})).err)
		}
	})
}

// An operator who believes that a member was removed, or no longer leads, turns it off.
func TestRefusedChangesOfTheEnsembleFail(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		p, reconfigure, moveLeader := playLoop(t), loopCalls[1], loopCalls[2]
		for _, code := range []proto.ErrCode{
			proto.OK, proto.ErrReconfigDisabled, proto.ErrNewConfigNoQuorum,
			proto.ErrReconfigInProgress, proto.ErrBadArguments,
		} {
			sent, ended := p.send(t.Context(), reconfigure)
			sent.Reconfig.Code = code
			sent.answer(nil)
			assert.Equal(t, code == proto.OK, <-ended == nil, code)
		}
		for _, answer := range []error{
			zab.ErrEnded, replica.ErrTransferAborted, zab.ErrBadSuccessor,
			zab.ErrTransferInProgress, zab.ErrReconfigPending,
			nil, // it has begun, but no new leader follows
		} {
			ctx, cancel := context.WithTimeout(t.Context(), 2*retryPause)
			sent, ended := p.send(ctx, moveLeader)
			sent.answer(answer)
			assert.Error(t, <-ended, answer)
			cancel()
		}
	})
}

// Later transactions would be applied to a state that lacks this one.
func TestServerStopsAtATransactionThatItCannotApply(t *testing.T) {
	for name, config := range map[string]func(*testing.T) *conf.Config{
		"standalone": etcdConfig,
		"member":     func(t *testing.T) *conf.Config { return hangingConfigs(t, 1)[0] },
	} {
		memnet.Run(t, name, func(t *testing.T) {
			s, failed := startFailing(t, config(t), unsynced)
			s.mustPut(t, "k", "v")
			put := mvcc.NewRecord(&pb.PutRequest{Key: []byte("k"), Value: []byte("later")})
			record := must.Get(put.Encode())(t)
			corrupt := &replica.Call{Kind: replica.Propose, Record: record[:len(record)-1]}
			s.loop.in.Push([]inbox.Item{{Kind: inbox.Call, Call: corrupt}})
			require.Error(t, errorOnly(propose(t.Context(), s, put)))
			wait.Until(t, "the shutdown", s.env.Stopping)
			assert.ErrorContains(t, failed(), "apply")
		})
	}
}

// Nobody knows which keys are right, so none may reach a client or replace a good backup.
func TestDisputedKeysAreNotServedEvenAfterARestart(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		leader, s, absent := startHangingEnsemble(t)
		s.mustPut(t, "k", "v")
		require.NoError(t, absent.stop())
		record := must.Get(mvcc.NewRecord(&pb.PutRequest{Key: []byte("wrong")}).Encode())(t)
		s.loop.do(func(l loopState) { // it takes the place of the next put, as by a bug
			s.loop.change(func() {
				assert.NoError(t, errorOnly(l.replica.Etcd().Apply(l.replica.Applied()+1, record)))
			})
		})
		leader.mustPut(t, "k", "w")
		expectRefusals := func() {
			wait.Until(t, "the mismatch", s.keys.Differs)
			assert.False(t, s.Read(func(*mvcc.Store) {}))
			assert.ErrorIs(t, s.tryEtcdSnapshot(t), mvcc.ErrKeysDiffer)
			got := fetch(t.Context(), s.SendSnapshot, requestAfter(backup.HistoryPoint{}))
			assert.ErrorIs(t, got.err, keyspace.ErrNoBackup)
		}
		expectRefusals()
		awaitIdleLog(t, s.loop)
		require.NoError(t, s.stop())
		require.NoError(t, leader.stop())
		s = startHanging(t, s.env.Config)
		expectRefusals()
	})
}

// With a guessed configuration, it could form a quorum that does not overlap with the real one.
func TestMemberDoesNotStartWithACorruptConfiguration(t *testing.T) {
	for _, name := range []string{filenames.CommittedConfig, filenames.LastSeenConfig} {
		memnet.Run(t, name, func(t *testing.T) {
			cfg := newRestorables(t, "reconfigEnabled=true")[0].cfg
			dir := datadir.VersionDir(cfg.DataDir)
			require.NoError(t, os.Mkdir(dir, 0o700))
			require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte("server.1=?"), 0o600))
			assert.ErrorContains(t, errorOnly(New(Options{Config: cfg, FS: unsynced})), name)
		})
	}
}

func TestSecondServerCannotUseTheDirectory(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		cfg := standaloneConfig(t)
		s := startHanging(t, cfg)
		assert.Error(t, errorOnly(New(Options{Config: cfg, FS: unsynced})))
		mustCreate(newClient(t, s.Server), "/n")
	})
}
