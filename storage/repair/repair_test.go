package repair

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/monitor/journal"
	"zebu/proto"
	"zebu/quorum/recovery"
	"zebu/replica"
	"zebu/storage"
	"zebu/storage/datadir"
	"zebu/storage/filenames"
	"zebu/test/harness/level"
)

const (
	members = "server.1=127.0.0.1:1:2:observer\nserver.2=127.0.0.1:3:4\nserver.3=127.0.0.1:5:6\n"
	voters  = "server.1=127.0.0.1:1:2\nserver.2=127.0.0.1:3:4\nserver.3=127.0.0.1:5:6\n"
	oldZxid = 0x500000001
)

// testMember is the directory of the stopped observer 1, whose log has one session.
type testMember struct {
	t   *testing.T
	dir string
}

func newMember(t *testing.T, dynamic bool) testMember {
	m := testMember{t, t.TempDir()}
	text := fmt.Sprintf("# kept\ndataDir=%[1]s/data\nclientPort=2181\ninitLimit=5\nsyncLimit=5\n"+
		"preAllocSize=1\n", m.dir)
	if dynamic {
		text += fmt.Sprintf("dataLogDir=%[1]s/log\nreconfigEnabled=true\n"+
			"dynamicConfigFile=%[1]s/zoo.cfg.dynamic.100000000\n", m.dir)
		m.write("zoo.cfg.dynamic.100000000", members)
		m.write("zoo.cfg.dynamic.next", members+"version=500000002")
	} else {
		text += members
	}
	m.write("zoo.cfg", text)
	require.NoError(t, os.Mkdir(filepath.Join(m.dir, "data"), 0o750))
	m.write("data/myid", "1")
	store, _, err := m.start()
	require.NoError(t, err)
	hdr := proto.TxnHeader{ClientID: 7, Zxid: oldZxid, Type: proto.OpCreateSession}
	var batch storage.Batch
	batch.Add(oldZxid, proto.AppendInt32(hdr.Append(nil), 1000))
	require.NoError(t, errors.Join(store.Log().Append(&batch), store.SetAcceptedEpoch(6), store.Close()))
	return m
}

func (m testMember) write(name, text string) {
	require.NoError(m.t, os.WriteFile(filepath.Join(m.dir, name), []byte(text), 0o644))
}

func (m testMember) config() *conf.Config {
	cfg, err := conf.Load(conf.Options{File: filepath.Join(m.dir, "zoo.cfg")})
	require.NoError(m.t, err)
	return cfg
}

// start reads the files as a server does.
func (m testMember) start() (*storage.Store, *replica.Replica, error) {
	cfg := m.config()
	store, err := storage.Open(datadir.StorageOptions(cfg, zap.NewNop()))
	if err != nil {
		return nil, nil, err
	}
	h, err := datadir.HistoryWithKeys(cfg, store, zap.NewNop())
	require.NoError(m.t, err)
	r, err := h.Recover(replica.Clock{})
	require.NoError(m.t, err)
	return store, r.Replica, nil
}

// files returns the contents of the logs, snapshots and epoch files below the directories, by name.
func (m testMember) files(dirs ...string) map[string]string {
	files := map[string]string{}
	for _, dir := range dirs {
		require.NoError(m.t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if err != nil || filepath.Base(filepath.Dir(path)) != "version-2" || d.IsDir() {
				return err
			}
			data, err := os.ReadFile(path)
			files[d.Name()] = string(data)
			return err
		}))
	}
	delete(files, filenames.Lock)
	return files
}

// TestInterrupted ends a recovery after each step in turn, and runs it again.
func TestInterrupted(t *testing.T) {
	level.NeedAll(t)
	killed := errors.New("killed")
	for _, dynamic := range []bool{false, true} {
		for steps, done := 0, false; !done; steps++ {
			m, left := newMember(t, dynamic), steps
			old := m.files(m.dir)
			_, err := Recover(t.Context(), m.config(), Options{afterStep: func() error {
				left--
				if left < 0 {
					return killed
				}
				return nil
			}})
			done = err == nil
			if !done && !errors.Is(err, killed) {
				t.Fatalf("got %v, want nil or %v", err, killed)
			}
			store, _, err := m.start()
			if err == nil {
				m.requireRecovered(store.Close(), old)
			} else if !errors.Is(err, storage.ErrRecovering) {
				t.Fatalf("got %v, want nil or storage.ErrRecovering", err)
			}
			r, again := Recover(t.Context(), m.config(), Options{})
			m.requireRecovered(again, old)
			if r.Unchanged != (err == nil) || r.Resumed == r.Unchanged {
				t.Errorf("after %d steps, the second run reports %+v; "+
					"want Unchanged: %t, or else Resumed", steps, r, err == nil)
			}
		}
	}
}

func (m testMember) requireRecovered(err error, old map[string]string) {
	t := m.t
	t.Helper()
	require.NoError(t, err)
	store, rep, err := m.start()
	require.NoError(t, err)
	defer store.Close()
	cfg, z := m.config(), rep.Applied()
	assert.EqualValues(t, 1007, z.Epoch())
	assert.Equal(t, z, rep.Tree().Origin())
	assert.Zero(t, rep.Sessions().Len())
	if !cfg.IsAlone() || !cfg.Distributed() ||
		(cfg.Quorum.Reconfig && cfg.Quorum.Config.Version != z) {
		t.Errorf("the configuration is %v, "+
			"want an ensemble of one, with the version %v under reconfig", &cfg.Quorum.Config, z)
	}
	kept, err := filepath.Glob(filepath.Join(m.dir, "*/version-2/before-recovery.1007"))
	require.NoError(t, err)
	if got := m.files(kept...); !maps.Equal(got, old) {
		t.Errorf("%v has %d of %d old files", kept, len(got), len(old))
	}
}

// TestConfigEditedByHand follows the advice for a zoo.cfg that cannot be changed.
func TestConfigEditedByHand(t *testing.T) {
	m := newMember(t, false)
	old, file := m.files(m.dir), filepath.Join(m.dir, "zoo.cfg")
	require.NoError(t, os.MkdirAll(file+".tmp/blocks", 0o750))
	_, err := Recover(t.Context(), m.config(), Options{})
	require.ErrorContains(t, err, readOnlyAdvice)
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	const alone = "server.1=127.0.0.1:1:2\nstandaloneEnabled=false\ndb.autocreate=false"
	m.write("zoo.cfg", strings.Replace(string(text), members, alone, 1))
	_, err = Recover(t.Context(), m.config(), Options{})
	m.requireRecovered(err, old)
}

func TestDamagedSurvivorIsRefused(t *testing.T) {
	m := newMember(t, false)
	m.write("data/version-2/snapshot.0", "damaged")
	old := m.files(m.dir)
	_, err := Recover(t.Context(), m.config(), Options{})
	assert.ErrorContains(t, err, "is corrupt")
	assert.ErrorContains(t, err, "zebu recover --accept-loss --config ")
	assert.NotContains(t, err.Error(), workName)
	assert.Equal(t, old, m.files(m.dir), "the files have changed")
}

func TestReportsOfEarlierReleases(t *testing.T) {
	own, history := proto.Position{Zxid: oldZxid}, proto.SenderHistory{Exists: true}
	waits := proto.SenderRecovery{Exists: true, Own: own, Epoch: 5}
	for want, n := range map[recovery.Standing]proto.Notification{
		recovery.Intact:    {Zxid: oldZxid},
		recovery.Empty:     {Zxid: -1},
		recovery.Damaged:   {Zxid: -1, Recovery: waits},
		recovery.Recovered: {Recovery: proto.SenderRecovery{Exists: true, Own: own, Pending: true}},
		recovery.Outside:   {State: proto.Observing, Leader: proto.NoServer, History: history, Recovery: waits},
	} {
		assert.Equal(t, want, reportFrom(2, &n).Standing)
	}
}

func TestAdviceIsSafeForACopy(t *testing.T) {
	cfg := newMember(t, false).config()
	for isEtcdMember, want := range map[bool]string{
		false: "If it is a copy, do not start it",
		true:  "If it is a copy, start it only with --force-new-cluster",
	} {
		cfg.Etcd.Member = isEtcdMember
		for _, answer := range []recovery.Report{{ID: 2, Serves: true}, {ID: 2}} {
			ask := func(context.Context, *conf.Config) ([]recovery.Report, error) {
				return []recovery.Report{answer, {ID: 3}}, nil
			}
			_, err := Recover(t.Context(), cfg, Options{Ask: ask, DryRun: true})
			assert.Contains(t, fmt.Sprint(err), want, "%+v:  %v,", answer, err)
		}
	}
}

func TestRecoveryLeavesAnEvent(t *testing.T) {
	cfg := newMember(t, false).config()
	_, err := Recover(t.Context(), cfg, Options{})
	require.NoError(t, err)
	got, err := journal.ReadFile(cfg.DataDir, journal.Query{})
	if len(got) != 1 || got[0].Kind != journal.Recovery {
		t.Errorf("got %+v and the error %v, want one recovery", got, err)
	}
}

func TestKeepSessions(t *testing.T) {
	for _, acceptLoss := range []bool{false, true} {
		m, killed := newMember(t, false), errors.New("killed")
		text, err := os.ReadFile(filepath.Join(m.dir, "zoo.cfg"))
		require.NoError(t, err)
		m.write("zoo.cfg", strings.Replace(string(text), members, voters, 1))
		o := Options{AcceptLoss: acceptLoss, KeepSessions: true}
		o.afterStep = func() error { return killed }
		_, err = Recover(t.Context(), m.config(), o)
		require.ErrorIs(t, err, killed)
		r, err := Recover(t.Context(), m.config(), Options{AcceptLoss: acceptLoss})
		require.NoError(t, err)
		assert.True(t, r.KeptSessions, "the first run has decided")

		store, rep, err := m.start()
		require.NoError(t, err)
		assert.Equal(t, 1, rep.Sessions().Len())
		require.NoError(t, store.Close())
		events, err := journal.ReadFile(m.config().DataDir, journal.Query{})
		require.NoError(t, err)
		assert.Contains(t, events[0].Text, "and kept 1 session")
	}
}
