package repair

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/sys/secondcopy"
	"zebu/proto"
	"zebu/quorum/recovery"
	"zebu/replica"
	"zebu/storage"
	"zebu/storage/datadir"
	"zebu/storage/newensemble"
	"zebu/storage/voting"
	"zebu/test/harness/level"
	"zebu/test/harness/must"
)

// newDamagedVoter returns a voter with a dataLogDir, whose last log is missing.
func newDamagedVoter(t *testing.T) testMember {
	m := newMember(t, true)
	m.write("zoo.cfg.dynamic.100000000", voters)
	store, _, err := m.start()
	require.NoError(t, err)
	hdr := proto.TxnHeader{ClientID: 8, Zxid: oldZxid + 1, Type: proto.OpCreateSession}
	var batch storage.Batch
	batch.Add(hdr.Zxid, proto.AppendInt32(hdr.Append(nil), 1000))
	require.NoError(t, errors.Join(store.Log().Append(&batch), store.Close()))
	require.NoError(t, os.Remove(filepath.Join(m.dir, "log/version-2/log.500000002")))
	return m
}

func (m testMember) requireAccepted(old map[string]string) {
	t := m.t
	t.Helper()
	store, rep, err := m.start()
	require.NoError(t, err)
	defer store.Close()
	basis, _ := rep.Tree().Basis()
	assert.Equal(t, proto.Position{Zxid: oldZxid}, basis, "the basis")
	assert.EqualValues(t, 1007, rep.Applied().Epoch())
	assert.Zero(t, rep.Sessions().Len(), "sessions")
	assert.Len(t, m.config().Quorum.Config.Members, 3)
	assert.Equal(t, "1 2 3", must.Get(voting.Load(store, 1, rep.Applied()))(t).LastVoters)
	kept := must.Get(filepath.Glob(filepath.Join(m.dir, "*/version-2/before-recovery.1007")))(t)
	assert.Equal(t, old, m.files(kept...), "the old files")
	assert.Equal(t, m.read("zoo.cfg"), m.read("data/version-2/before-recovery.1007/zoo.cfg"))
}

func TestAcceptLoss(t *testing.T) {
	m := newDamagedVoter(t)
	m.write("data/version-2/lastSeenConfig", "from a read-only directory")
	old := m.files(m.dir)
	r, err := Recover(t.Context(), m.config(), Options{AcceptLoss: true, DryRun: true})
	require.NoError(t, err)
	assert.Contains(t, r.Damage, "the history in "+m.dir+"/log/version-2 ends at 0x500000001")
	require.Equal(t, old, m.files(m.dir), "the files after a dry run")

	_, err = Recover(t.Context(), m.config(), Options{AcceptLoss: true})
	require.NoError(t, err)
	m.requireAccepted(old)
	assert.FileExists(t, filepath.Join(m.dir, "data/version-2/lastSeenConfig"))
}

// Either form of the command completes what the other has begun.
func TestInterruptedAcceptance(t *testing.T) {
	level.NeedAll(t)
	killed := errors.New("killed")
	for steps := 0; ; steps++ {
		m, left := newDamagedVoter(t), steps
		old := m.files(m.dir)
		step := func() error {
			left--
			if left < 0 {
				return killed
			}
			return nil
		}
		_, err := Recover(t.Context(), m.config(), Options{AcceptLoss: true, afterStep: step})
		if err == nil {
			return
		}
		require.ErrorIs(t, err, killed)
		store, _, err := m.start()
		if err == nil {
			require.NoError(t, store.Close())
		} else {
			require.ErrorIs(t, err, storage.ErrRecovering)
			_, err = Recover(t.Context(), m.config(), Options{AcceptLoss: steps%2 == 0})
			require.NoError(t, err, "after %d steps", steps)
		}
		m.requireAccepted(old)
	}
}

func TestNoLossIsAcceptedOnAnObserverOrAnEmptyServer(t *testing.T) {
	m := newMember(t, true)
	_, err := Recover(t.Context(), m.config(), Options{AcceptLoss: true})
	assert.ErrorContains(t, err, "is an observer")

	m = newDamagedVoter(t)
	for _, dir := range []string{"data", "log"} {
		require.NoError(t, os.RemoveAll(filepath.Join(m.dir, dir, "version-2")))
	}
	store, _, err := m.start()
	require.NoError(t, errors.Join(err, store.Close()))
	_, err = Recover(t.Context(), m.config(), Options{AcceptLoss: true})
	assert.ErrorIs(t, err, recovery.ErrNoData)
}

// A standalone server has no epoch files either. Clients hang if the zxid goes back.
func TestEpochJumpsFromTheMark(t *testing.T) {
	m := newDamagedVoter(t)
	require.NoError(t, os.Remove(filepath.Join(m.dir, "log/version-2/log.500000001")))
	require.NoError(t, os.RemoveAll(filepath.Join(m.dir, "data/version-2")))
	require.NoError(t, os.Mkdir(filepath.Join(m.dir, "data/version-2"), 0o750))
	r, err := Recover(t.Context(), m.config(), Options{AcceptLoss: true})
	require.NoError(t, err)
	assert.EqualValues(t, 1006, r.NewZxid.Epoch())
}

// dataDir has been restored since the earlier recovery, and dataLogDir still has its old files.
func TestKeptLogsAreNotOverwritten(t *testing.T) {
	m := newDamagedVoter(t)
	const kept = "log/version-2/before-recovery.1007/version-2/log.500000001"
	require.NoError(t, os.MkdirAll(filepath.Join(m.dir, filepath.Dir(kept)), 0o750))
	m.write(kept, "earlier")
	_, err := Recover(t.Context(), m.config(), Options{AcceptLoss: true})
	require.NoError(t, err)
	assert.Equal(t, "earlier", string(must.Get(os.ReadFile(filepath.Join(m.dir, kept)))(t)))
}

// The members were emptied one after the other, so some wait for data that none has any more.
func TestLossIsAcceptedIfAllVotersAreEmpty(t *testing.T) {
	m := newDamagedVoter(t)
	must.Get(Empty(m.config(), EmptyOptions{}))(t)
	accept := func(answers ...recovery.Report) error {
		ask := func(context.Context, *conf.Config) ([]recovery.Report, error) { return answers, nil }
		_, err := Recover(t.Context(), m.config(), Options{AcceptLoss: true, Ask: ask})
		return err
	}
	second := recovery.Report{ID: 2, Standing: recovery.Empty}
	third := recovery.Report{ID: 3, Standing: recovery.Empty}
	damaged := recovery.Report{ID: 3, Standing: recovery.Damaged, Has: proto.Position{Zxid: oldZxid}}
	assert.ErrorIs(t, accept(second), recovery.ErrNoData, "a voter is silent")
	assert.ErrorIs(t, accept(second, recovery.Report{ID: 3}), recovery.ErrNoData, "a voter does not say what it has")
	assert.ErrorIs(t, accept(second, damaged), recovery.ErrNoData, "a voter has damaged data")
	assert.ErrorIs(t, accept(second, third, recovery.Report{ID: 4}), recovery.ErrNoData, "an observer has data")
	assert.NoError(t, accept(second, third))
}

func TestFirstStartCanDoWithoutAVoter(t *testing.T) {
	m := newDamagedVoter(t)
	must.Get(Empty(m.config(), EmptyOptions{}))(t)
	ask := func(context.Context, *conf.Config) ([]recovery.Report, error) {
		return []recovery.Report{{ID: 2, Standing: recovery.New}}, nil
	}
	must.Get(Recover(t.Context(), m.config(), Options{AcceptLoss: true, Ask: ask}))(t)
}

func TestCorruptionDoesNotHideADivergence(t *testing.T) {
	m := newDamagedVoter(t)
	store := must.Get(storage.Open(datadir.StorageOptions(m.config(), zap.NewNop())))(t)
	outside := replica.VotingRecord{OutsideIn: 5}
	require.NoError(t, voting.Save(store, outside))
	h := must.Get(datadir.HistoryWithKeys(m.config(), store, zap.NewNop()))(t)
	assert.Equal(t, outside, must.Get(h.Recover(replica.Clock{}))(t).Disk.VotingRecord,
		"at startup")
	require.NoError(t, store.Close())

	must.Get(Recover(t.Context(), m.config(), Options{AcceptLoss: true}))(t)
	store, rep, err := m.start()
	require.NoError(t, err)
	defer store.Close()
	basis, _ := rep.Tree().Basis()
	assert.Equal(t, recovery.Branch(5), basis.Origin, "the history whose members follow")
}

// Only an unchanged modification time tells a flipped bit from an operator's edit.
func TestAcceptLossKeepsNoCorruptMemberList(t *testing.T) {
	const name = "data/version-2/committedConfig"
	m := newDamagedVoter(t)
	path, written := filepath.Join(m.dir, name), time.Unix(1e9, 0)
	for _, text := range []string{voters, strings.Replace(voters, "server.3", "server.7", 1)} {
		m.write(name, text)
		require.NoError(t, os.Chtimes(path, written, written))
		if text == voters {
			must.Get(secondcopy.Repair(path))(t)
		}
	}
	require.Equal(t, voters, string(must.Get(secondcopy.Read(path))(t)), "before the recovery")
	must.Get(Recover(t.Context(), m.config(), Options{AcceptLoss: true}))(t)
	assert.Equal(t, voters, string(must.Get(secondcopy.Read(path))(t)))
}

// Clients hang if the zxid goes back, and an epoch's directory may have the only copy of its files.
func TestNewEpochIsUnused(t *testing.T) {
	m := newDamagedVoter(t)
	create(t, m.dir, map[string]string{"data/version-2/before-recovery.1021/": ""})
	ask := answering(recovery.Report{ID: 2, Standing: recovery.Empty, Accepted: 20})
	o := Options{AcceptLoss: true, DryRun: true, Ask: ask}
	assert.EqualValues(t, 1022, must.Get(Recover(t.Context(), m.config(), o))(t).NewZxid.Epoch())
}

// It has no zoo.cfg here. Either form of the command completes the recovery.
func TestLossIsAcceptedOnAStandaloneServer(t *testing.T) {
	m := newDamagedVoter(t)
	withoutMembers, _, _ := strings.Cut(m.read("zoo.cfg"), "reconfigEnabled")
	m.change("zoo.cfg.*", map[string]string{"zoo.cfg": withoutMembers})
	cfg := m.config()
	cfg.File = ""
	_, err := Recover(t.Context(), cfg, Options{AcceptLoss: true, afterStep: killAfter(0)})
	require.ErrorIs(t, err, errKilled)
	r := must.Get(Recover(t.Context(), cfg, Options{}))(t)
	store, rep, err := m.start()
	require.NoError(t, err)
	defer store.Close()
	assert.Equal(t, r.NewZxid, rep.Applied())
	assert.Zero(t, rep.Tree().Origin(), "the origin, with which it can still join its ensemble")
}

// Without the report, no run could resume. Without the member list, old quorums would come back.
func TestFailedWriteOfANewFileIsReported(t *testing.T) {
	from, dir := t.TempDir(), t.TempDir()
	create(t, from, map[string]string{"committedConfig": voters})
	create(t, dir, map[string]string{"committedConfig/in the way": "", reportName + "/too": ""})
	j := &job{snapDir: from, cfg: conf.Default()}
	assert.ErrorContains(t, j.keepConfigFiles(dir), "committedConfig")

	j.cfg.Etcd = conf.Etcd{}
	rep := stateAt(t, oldZxid).Replica
	state := must.Get(newensemble.FromSurvivor(rep, newensemble.Keys{}, newensemble.Options{}))(t)
	assert.ErrorContains(t, j.writeNew(t.Context(), dir, j.cfg, state, &Report{}), reportName)
}

func TestFirstStartWithAnOracleNeedsNoOtherServer(t *testing.T) {
	m := newDamagedVoter(t)
	must.Get(Empty(m.config(), EmptyOptions{}))(t)
	accept := func(answers ...recovery.Report) error {
		cfg := m.config()
		cfg.Quorum.OraclePath = filepath.Join(m.dir, "oracle")
		o := Options{AcceptLoss: true, DryRun: true, Ask: answering(answers...)}
		_, err := Recover(t.Context(), cfg, o)
		return err
	}
	assert.NoError(t, accept())
	assert.ErrorIs(t, accept(recovery.Report{ID: 2}), recovery.ErrNoData, "that one may have data")
}
