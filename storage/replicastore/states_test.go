package replicastore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/replica"
	"zebu/storage"
	"zebu/storage/filenames"
	"zebu/test/harness/must"
)

// diskState is a state in which a server can find its files.
type diskState struct {
	name    string
	kind    string // see newPlainServer
	prepare func(*server)
	start   string // the facts of a start
	remains string // the facts after an operator has accepted any loss
}

var diskStates = []diskState{
	{"new", "member", func(s *server) { require.NoError(s, os.MkdirAll(s.path(), 0o700)) },
		"keys() last=0", "keys() last=0"},
	{"uncommitted write", "member", func(s *server) {
		s.run("a")
		s.logOnly("b")
		s.write("voters", "1 2")
		s.write("etcd/"+nextName, "junk")
	}, "keys(a) last=2 waiting=2 voters=1,2", "keys(a,b) last=2 basis=2"},
	{"authentication", "standalone", func(s *server) { s.run(enableAuth...) },
		"keys() last=3", "keys() last=3 basis=3 auth"},
	{"uncommitted write without a snapshot", "member", func(s *server) {
		s.logOnly("a")
		s.remove("snapshot.*", bothMarks)
		s.options = func(o *storage.Options) { o.TrustEmpty = true }
	}, "keys() last=1 waiting=1 voters=1", "keys(a) last=1 basis=1"},
	{"maybe wiped", "member", func(s *server) {
		require.NoError(s, os.MkdirAll(s.path(), 0o700))
		s.options = func(o *storage.Options) { o.AutoCreateDB = false }
	}, "keys() last=0 noVote unsaved", "keys() last=0"},
	{"a release, before it has saved its epoch", "member", func(s *server) {
		s.run("a", "epoch")
		s.downgrade()
		s.remove("voters")
		s.write("acceptedEpoch", "2")
		s.write("currentEpoch", "0")
	}, "keys(a) last=100000001 epochs=2,1 noVoters unsaved",
		"keys(a) last=100000001 epochs=2,1 basis=100000001"},
	{"old keys with all logs", "standalone", func(s *server) {
		s.run("a")
		restore := s.backUp("etcd")
		s.run("b", "znode", "snapshot", "c")
		restore(s)
		s.write("acceptedEpoch", "0")
	}, "keys(a,b,c) last=4 wasMember", "keys(a,b,c) last=4 basis=4"},
	{"old keys with their records", "standalone", func(s *server) {
		s.run("a")
		restore := s.backUp("etcd", syncedName)
		s.run("b", "snapshot", "signed", "snapshot")
		s.remove("log.2")
		restore(s)
		s.createAcceptFile()
	}, "refused", "keys(a) last=3 badKeys basis=3 lostKeys opensAccess"},
	{"old keys from before authentication", "standalone", func(s *server) {
		s.run("a")
		restore := s.backUp("etcd")
		s.run(append([]string{"b", "snapshot", "znode", "snapshot"}, enableAuth...)...)
		s.purge()
		restore(s)
		s.createAcceptFile()
	}, "refused", "keys(a) last=6 badKeys basis=6 lostKeys opensAccess"},
	{"lost keys", "member", func(s *server) {
		s.run(slices.Concat([]string{"a"}, enableAuth, []string{"snapshot"})...)
		s.run()
		s.remove("etcd")
		s.createAcceptFile()
	}, "last=4 badKeys auth mayHideKeys voters=1", "keys(a) last=4 badKeys basis=4 auth"},
	{"lost keys and their records", "member", func(s *server) {
		s.run("znode", "snapshot", "a", "snapshot")
		s.purge()
		s.remove("etcd*", syncedName)
	}, "last=2 badKeys lostKeys mayHideKeys voters=1", "keys() last=2 badKeys basis=2 lostKeys"},
	{"lost keys, and a write after the snapshot", "member", func(s *server) {
		s.run("a", "snapshot", "znode", "snapshot", "b")
		s.purge()
		s.remove("etcd*", syncedName)
	}, "last=3 badKeys lostKeys mayHideKeys voters=1", "keys() last=3 badKeys basis=3 lostKeys"},
	{"lost keys, and a corrupt log", "member", func(s *server) {
		s.run("a", "marker", "b")
		s.damage("log.*", "marker")
		s.remove("etcd/0")
		s.write("acceptedEpoch", "5")
	}, "last=0 epochs=5,0 damage badKeys noVote readable=1 lostKeys",
		"keys(a) last=1 epochs=5,0 damage badKeys basis=1"},
	{"lost keys, and a corrupt log after a purge", "standalone", func(s *server) {
		s.run("a", "snapshot", "b", "marker", "c")
		s.damage("log.*", "marker")
		s.remove("etcd", "log.1", "snapshot.0")
	}, "refused", "keys() last=2 damage badKeys basis=2 lostKeys"},
	{"corrupt log before the etcd API", "member", func(s *server) {
		s.etcdOff = true
		s.run("znode")
		s.run("epoch")
		s.damage("log.100000001", "ZKLG")
		s.etcdOff = false
	}, "keys() last=0 epochs=1,0 damage noVote readable=1 voters=1",
		"keys() last=1 epochs=1,0 damage basis=1"},
	{"corrupt log right after the snapshot", "standalone", func(s *server) {
		s.run("znode", "snapshot", "marker", "a")
		s.damage("log.*", "marker")
	}, "refused", "keys(a,marker) last=1 damage badKeys basis=1"},
	{"corrupt snapshot", "alone", func(s *server) {
		s.run("znode", "snapshot", "znode")
		s.purge()
		s.damage("snapshot.*", "zookeeper")
	}, "refused", "keys() last=0 damage"},
	{"recovered", "member", (*server).runRecovered,
		"keys(a,b) last=100000002 epochs=1,1 voters=1",
		"keys(a,b) last=100000002 epochs=1,1 basis=7 pending"},
	{"recovered, and a corrupt epoch since", "alone", func(s *server) {
		s.runRecovered()
		s.write("acceptedEpoch", "5")
		s.write("currentEpoch", "x")
	}, "refused", "keys(a,b) last=100000002 epochs=5,0 damage basis=100000002"},
	{"recovered, and keys lost since", "standalone", func(s *server) {
		s.runRecovered()
		s.remove("etcd", "log.1", "snapshot.0")
	}, "refused", "keys() last=100000002 epochs=1,1 badKeys basis=100000002 lostKeys"},
	{"foreign keys without authentication", "standalone", func(s *server) {
		s.run(append(slices.Clone(enableAuth), "snapshot", "znode", "snapshot")...)
		s.purge()
		s.takeKeysOf("w", "x", "y", "z")
		s.createAcceptFile()
	}, "refused", "keys(w,x,y,z) last=4 badKeys basis=4 lostKeys opensAccess"},
	{"foreign keys without ids", "standalone", func(s *server) {
		s.run("znode", "znode")
		s.takeKeysOf("x")
		s.downgrade()
	}, "refused", "keys() last=2 badKeys basis=2"},
	{"accepted foreign keys", "member", func(s *server) {
		s.run("a", "b")
		s.takeKeysOf("x")
		s.createAcceptFile()
	}, "keys(x) last=2 voters=1", "keys(a,b) last=2 badKeys basis=2"},
	{"accepted keys of a later epoch", "alone", func(s *server) {
		s.run("a")
		restore := s.backUp("log.*", "snapshot.*")
		s.run("epoch", "b")
		s.remove("log.*", "snapshot.*", bothMarks)
		restore(s)
		s.write("acceptedEpoch", "0")
		s.createAcceptFile()
	}, "keys(a,b) last=100000002 epochs=1,1 voters=1", "keys(a,b) last=1 badKeys basis=1"},
	{"accepted keys of an earlier epoch", "alone", func(s *server) {
		s.run("a")
		s.takeKeysOf("x")
		s.write("acceptedEpoch", "5")
		s.createAcceptFile()
	}, "keys(x) last=2 epochs=5,0", "keys(a) last=1 epochs=5,0 badKeys basis=1"},
	{"corrupt log, and keys that differ", "member", func(s *server) {
		s.run(append([]string{"a"}, enableAuth...)...)
		s.run("epoch", "marker", "znode")
		s.damage("log.*", "marker")
		s.write("etcd/0/"+differsName, "")
		s.createAcceptFile()
	}, "keys(a) last=0 epochs=1,0 damage noVote readable=100000001 auth differs voters=1",
		"keys(a) last=100000001 epochs=1,1 damage badKeys differs basis=100000001 auth"},
	{"wrong digest", "member", func(s *server) {
		s.run("znode", "snapshot")
		require.NoError(s, s.recover())
		s.logWrongDigest()
		s.stop()
	}, "keys() last=0 damage noVote readable=1 voters=1", "keys() last=2 damage basis=1"},
	{"resync interrupted before the snapshot", "member", func(s *server) {
		s.run("old", "znode", "znode", "znode", "snapshot", "d")
		s.interruptInstall(filenames.Replacing + "4")
	}, "keys(d,old) last=5 voters=1", "keys(d,old) last=5 basis=5"},
	{"resync interrupted after the snapshot", "member", func(s *server) {
		s.run("old")
		s.interruptInstall(currentName)
	}, "keys(a,b,c) last=4 voters=1", "keys(a,b,c) last=4 basis=4"},
	{"interrupted resync, and old keys", "member", func(s *server) {
		s.run("old")
		restore := s.backUp("etcd")
		s.interruptInstall(currentName)
		restore(s)
	}, "last=4 badKeys lostKeys mayHideKeys voters=1", "keys(old) last=4 badKeys basis=4 lostKeys"},
	{"interrupted resync of a release", "member", func(s *server) {
		s.run("old")
		s.interruptInstall(currentName)
		s.downgrade()
	}, "keys(a,b,c) last=4 voters=1", "keys(a,b,c) last=4 basis=4"},
	{"accepted salvage", "standalone", func(s *server) {
		s.run("fill a", "b", "snapshot")
		restore := s.backUp("etcd")
		s.run("e", "snapshot")
		s.logOnly("c", "compare a", "d")
		restore(s)
		s.remove("log.1", "snapshot.0")
		s.write("etcd/0/"+corruptName, "a")
		s.createAcceptFile()
	}, "keys(b,c,e) last=9", "keys(b,c,e) last=6 badKeys basis=6 lostKeys"},
	{"salvage, or a rebuild from the logs", "standalone", func(s *server) {
		s.run("a", "b")
		s.write("etcd/0/"+corruptName, "a")
	}, "refused", "keys(a,b) last=2 badKeys basis=2"},
	{"corrupt keys that the peers have", "member", func(s *server) {
		s.run("a", "b")
		s.write("etcd/0/"+corruptName, "a")
		s.createAcceptFile()
	}, "last=2 badKeys voters=1", "keys(a,b) last=2 badKeys basis=2"},
	{"corrupt keys ahead of the log", "standalone", func(s *server) {
		s.run("a")
		s.run("b")
		s.remove("log.2", bothMarks)
		s.write("etcd/0/"+corruptName, "")
		s.createAcceptFile()
	}, "refused", "keys(a) last=1 badKeys basis=1"},
	{"salvage without CURRENT", "standalone", func(s *server) {
		s.run("a", "snapshot", "b")
		s.remove("log.1", "snapshot.0", "etcd/"+currentName)
		require.NoError(s, os.Mkdir(s.path("etcd/1"), 0o700))
		s.write("etcd/1/"+idName, "other")
	}, "refused", "keys(a,b) last=2 badKeys basis=2"},
	{"salvage that loses authentication", "standalone", func(s *server) {
		s.run("fill a", "b", "snapshot", "add root", "grant root")
		s.logOnly("compare a", "enable auth", "d")
		s.remove("log.1", "snapshot.0")
		s.write("etcd/0/"+corruptName, "a")
		s.createAcceptFile()
	}, "refused", "keys(b) last=7 badKeys basis=7 lostKeys opensAccess"},
	{"corrupt foreign keys", "standalone", func(s *server) {
		s.run("a", "snapshot", "b")
		s.remove("log.1", "snapshot.0")
		s.takeKeysOf("x")
		s.write("etcd/0/"+corruptName, "")
		s.createAcceptFile()
	}, "refused", "keys() last=2 badKeys basis=2 lostKeys"},
}

// write writes a file below version-2.
func (s *server) write(name, text string) {
	s.Helper()
	require.NoError(s, os.WriteFile(s.path(name), []byte(text), 0o600))
}

// takeKeysOf replaces the key space with that of another server, which has done the steps.
func (s *server) takeKeysOf(steps ...string) {
	other := newPlainServer(s.T, "standalone")
	other.run(steps...)
	other.backUp("etcd")(s)
}

// plainSnapshot is leadersSnapshot for a [plainEngine].
func plainSnapshot(t *testing.T) ([]byte, proto.Zxid) {
	return newPlainServer(t, "member").snapshotData()
}

// runRecovered writes a history that a recovery has continued in epoch 1, on the basis of zxid 7.
func (s *server) runRecovered() {
	require.NoError(s, s.recover())
	defer s.stop()
	s.do("a", "epoch")
	s.r.Replica.Tree().SetOrigin(s.r.Replica.Applied())
	s.r.Replica.Tree().SetBasis(proto.Position{Zxid: 7})
	s.do("snapshot", "b", "snapshot")
}

// interruptInstall installs a leader's snapshot, up to the replacement of a file.
func (s *server) interruptInstall(file string) {
	require.NoError(s, s.recover())
	s.engine.fail = func(call, path string) error {
		if call == "rename" && filepath.Base(path) == file {
			return assert.AnError
		}
		return nil
	}
	require.ErrorIs(s, s.install(plainSnapshot(s.T)), assert.AnError)
	s.engine.fail = func(_, _ string) error { return nil }
	s.stop()
}

// facts has the words that describe a result.
type facts []string

func (f *facts) add(isTrue bool, format string, args ...any) {
	if isTrue {
		*f = append(*f, strings.ReplaceAll(fmt.Sprintf(format, args...), " ", ","))
	}
}

func (f facts) String() string { return strings.Join(f, " ") }

func (s *server) factsOf(r *Recovered) (f facts) {
	if r.Keys != nil {
		f.add(true, "keys(%s)", keysOf(s.T, r.Keys.Store))
	}
	d := r.Disk
	f.add(true, "last=%x", int64(r.Replica.Applied()))
	for _, t := range r.Replica.EtcdTail() {
		f.add(r.Keys != nil && t.Zxid > r.Keys.Store.Applied(), "waiting=%x", int64(t.Zxid))
	}
	f.add(d.AcceptedEpoch+d.CurrentEpoch != 0, "epochs=%d %d", d.AcceptedEpoch, d.CurrentEpoch)
	f.add(r.Damage != "", "damage")
	f.add(r.BadKeys != nil, "badKeys")
	f.add(d.Lost, "noVote")
	f.add(d.Remains.Zxid != 0, "readable=%x", int64(d.Remains.Zxid))
	f.add(d.Remains.LostKeys, "lostKeys")
	f.add(d.HasAuth, "auth")
	f.add(d.KeysDiffer, "differs")
	f.add(d.SnapshotMayHideKeys, "mayHideKeys")
	f.add(d.VotingRecord.LastVoters != "", "voters=%s", d.VotingRecord.LastVoters)
	f.add(d.VotingRecord.Missing, "noVoters")
	return f
}

// attempt is something that is done with a server's files. It calls arm with true once the store is
// open, and with false before it examines the result.
type attempt func(s *server, arm func(bool)) (facts string, err error)

func unarmed(bool) {}

// isRefusal reports whether an error is a verdict on the files, and not the failure of a call.
func isRefusal(err error) bool {
	isVerdict := errors.As(err, new(*KeysError)) || errors.As(err, new(*EpochError)) ||
		errors.As(err, new(*DamageError))
	return isVerdict && !errors.Is(err, assert.AnError)
}

func startFacts(s *server, arm func(bool)) (string, error) {
	h, err := s.open(s.fs)
	require.NoError(s, err)
	arm(true)
	r, err := h.Recover(replica.Clock{Wall: 1})
	arm(false)
	if err != nil {
		require.NoError(s, h.Store.Close())
		if isRefusal(err) {
			return "refused", nil
		}
		return "", err
	}
	s.h, s.r = h, r
	defer s.stop()
	f, voters := s.factsOf(r), must.Get(h.Store.Voters())(s.T)
	f.add(s.member && (s.files("voters") == nil || voters != r.Disk.VotingRecord.LastVoters),
		"unsaved")
	f.add(voters == "standalone", "wasMember")
	if r.Keys != nil { // otherwise the next start would not notice foreign keys
		id := must.Get(h.Keys.readID(r.Keys.Dir))(s.T)
		f.add(id == "" || id != must.Get(h.Keys.synced())(s.T).name, "wrongID")
	}
	return f.String(), nil
}

func remainsFacts(s *server, arm func(bool)) (string, error) {
	h, err := s.open(s.fs)
	require.NoError(s, err)
	arm(true)
	r, err := h.ReadRemains()
	arm(false)
	if err != nil {
		require.NoError(s, h.Store.Close())
		return "", err
	}
	s.h, s.r = h, r.Recovered
	defer s.stop()
	f := s.factsOf(r.Recovered)
	f.add(r.Basis.Zxid != 0, "basis=%x", int64(r.Basis.Zxid))
	f.add(r.Basis.LostKeys, "lostKeys")
	if r.Basis.LostKeys {
		assert.NotContains(s, r.BadKeys.Outcome(), "rebuilt")
	}
	f.add(r.Pending, "pending")
	f.add(r.HasAuth, "auth")
	f.add(r.OpensAccess, "opensAccess")
	return f.String(), nil
}

func (d diskState) newServer(t *testing.T) *server {
	s := newPlainServer(t, d.kind)
	d.prepare(s)
	return s
}

func TestStartInEachState(t *testing.T) {
	for _, d := range diskStates {
		t.Run(d.name, func(t *testing.T) {
			s := d.newServer(t)
			for range 2 { // a start neither hides a loss from the next one, nor undoes a repair
				got, err := startFacts(s, unarmed)
				require.NoError(t, err)
				assert.Equal(t, d.start, got)
			}
			if d.start != "refused" {
				assert.Empty(t, s.files(acceptName), "it would accept a later loss")
			}
		})
	}
}

func TestRemainsInEachState(t *testing.T) {
	for _, d := range diskStates {
		t.Run(d.name, func(t *testing.T) {
			got, err := remainsFacts(d.newServer(t), unarmed)
			require.NoError(t, err)
			assert.Equal(t, d.remains, got)
		})
	}
}

// resync is a member with the key "precious", which gets a leader's snapshot.
type resync struct {
	name   string
	damage func(*server) // before the start; may be nil
	notice func(*server) // after it; may be nil
	kept   string        // the old files that remain
}

var resyncs = []resync{
	{"it is intact", nil, nil, ""},
	{"its tree differs", nil, func(s *server) { s.h.SetDiverged() }, "divergedLogs"},
	{"its keys differ", nil, func(s *server) {
		require.NoError(s, s.h.Keys.SetDiffers(s.r.Keys, true))
	}, "keys"},
	{"its keys differ no longer", nil, func(s *server) {
		require.NoError(s, s.h.Keys.SetDiffers(s.r.Keys, true))
		require.NoError(s, s.h.Keys.SetDiffers(s.r.Keys, false))
	}, ""},
	{"the leader lacks a committed write", nil, func(s *server) {
		_, err := s.h.Truncate(0, 1)
		require.ErrorIs(s, err, storage.ErrCannotTruncate)
	}, "divergedLogs keys"},
	{"the leader lacks a write that may be committed", nil, func(s *server) {
		s.engine.failAll(func() { _, _ = s.h.Truncate(0, 1) }) // the logs cannot be listed
	}, "divergedLogs keys"},
	{"the leader lacks a write of another leader's snapshot", func(s *server) {
		s.run("snapshot")
		s.remove("log.*", "snapshot.0")
		s.run("znode")
	}, func(s *server) { _, _ = s.h.Truncate(0, 4) }, ""},
	{"an intact member joins a recovery", nil, func(s *server) { s.h.SetGivenUp() }, ""},
	{"its log is corrupt", corruptLog, nil, "corruptLogs"},
	{"a corrupt log yields to a recovery", corruptLog, func(s *server) { s.h.SetGivenUp() },
		"corruptLogs keys"},
	{"its keys are corrupt", corruptKeys, nil, "logs"},
	{"its keys are corrupt, and it is ahead", func(s *server) {
		s.run("znode")
		corruptKeys(s)
	}, nil, ""},
	{"its keys are corrupt, and its tree differs", corruptKeys, func(s *server) { s.h.SetDiverged() },
		"divergedLogs"},
	{"corrupt keys yield to a recovery", corruptKeys, func(s *server) { s.h.SetGivenUp() }, "keys"},
}

func corruptLog(s *server) { s.damage("log.*", "precious") }

func corruptKeys(s *server) { s.write("etcd/0/"+corruptName, "precious") }

func (r resync) newServer(t *testing.T) *server {
	s := newPlainServer(t, "member")
	s.run("precious", "znode", "znode", "znode") // as many as the snapshot has
	if r.damage != nil {
		r.damage(s)
	}
	return s
}

// attempt installs a snapshot. Its facts are those of the next start, and the old files.
func (r resync) attempt(data []byte, z proto.Zxid) attempt {
	return func(s *server, arm func(bool)) (string, error) {
		require.NoError(s, s.recover())
		if r.notice != nil {
			r.notice(s)
		}
		arm(true)
		err := s.install(data, z)
		arm(false)
		if err != nil {
			s.abandon()
			return "", err
		}
		var f facts
		f.add(s.files(filenames.Damaged+"*") != nil, "corruptLogs") // until it enters an epoch
		require.NoError(s, errors.Join(s.h.Store.SetAcceptedEpoch(1), s.h.Store.SetCurrentEpoch(1)))
		s.abandon()
		require.NoError(s, s.recover())
		defer s.stop()
		require.Empty(s, verdict(s.r, nil))
		require.Equal(s, "a b c 0x4", fmt.Sprint(s.keys(), " ", s.r.Replica.Applied()))
		f.add(s.files("log.1") != nil, "logs")
		f.add(s.h.DivergedFiles() != nil, "divergedLogs")
		kept, err := s.h.Keys.ReplacedDirs()
		f.add(slices.Equal(kept, []string{s.path("etcd/0")}), "keys")
		return f.String(), err
	}
}

// The old files may have writes that no other server has.
func TestResyncKeepsWhatOnlyThisMemberMayHave(t *testing.T) {
	data, z := plainSnapshot(t)
	for _, r := range resyncs {
		t.Run(r.name, func(t *testing.T) {
			s := r.newServer(t)
			got, err := r.attempt(data, z)(s, unarmed)
			require.NoError(t, err)
			assert.Equal(t, r.kept, got)
			assert.Equal(t, strings.Contains(r.kept, "keys"), s.files("etcd/0") != nil)
		})
	}
}
