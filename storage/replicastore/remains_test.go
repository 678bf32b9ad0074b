package replicastore

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/storage"
	"zebu/test/harness/must"
)

// The tests in this file cause each kind of loss, and check what an operator gets who accepts it.

// remains accepts any loss in the server's own directory, which no start may use afterwards.
func (s *server) remains() *Remains {
	s.Helper()
	h, err := s.open(s.fs)
	require.NoError(s, err)
	r, err := h.ReadRemains()
	require.NoError(s, err)
	s.h, s.r = h, r.Recovered
	s.Cleanup(s.stop)
	return r
}

// requireRemains checks the keys and the last zxid that are left.
func (s *server) requireRemains(keys string, last proto.Zxid) *Remains {
	s.Helper()
	r := s.remains()
	assert.Equal(s, keys, s.keys(), "keys")
	assert.Equal(s, last, r.Replica.Applied(), "last zxid")
	return r
}

// find returns the groups of a regular expression in a message.
func (s *server) find(message, expression string) []string {
	s.Helper()
	m := regexp.MustCompile(expression).FindStringSubmatch(message)
	require.NotNil(s, m, "%q does not say %q", message, expression)
	return m[1:]
}

// removeKeys and createAcceptFile are the ways of release 0.3.0, which still work.
func (s *server) removeKeys() { s.remove("etcd", begunName) }

func (s *server) createAcceptFile() {
	s.Helper()
	require.NoError(s, os.WriteFile(s.path(acceptName), nil, 0o600))
}

// damage changes the first byte of a text in the last file that contains it.
func (s *server) damage(pattern, text string) {
	s.Helper()
	paths := s.files(pattern)
	for i := len(paths) - 1; i >= 0; i-- {
		b, err := os.ReadFile(paths[i])
		require.NoError(s, err)
		if at := bytes.Index(b, []byte(text)); at >= 0 {
			b[at] ^= 0x20
			require.NoError(s, os.WriteFile(paths[i], b, 0o600))
			return
		}
	}
	s.Fatalf("no file %s contains %q", pattern, text)
}

// keysDamage damages a server whose keys are a, b and c. It returns a function that restores the
// files, or nil.
type keysDamage func(s *server) (restore func(*server))

func lostKeys(s *server) func(*server) {
	s.run("a")
	restore := s.backUp("etcd")
	s.run("b", "snapshot", "c")
	s.remove("etcd")
	s.requireRefusal(incomplete)
	return restore
}

func absentKeys(s *server) func(*server) {
	s.run("a", "snapshot", "b")
	restore := s.backUp("etcd")
	s.run("c")
	require.NoError(s, os.Remove(s.files("log.*")[0]))
	s.remove("snapshot.0")
	s.removeKeys()
	s.requireRefusal("do not go back to the first transaction")
	return restore
}

func keysWithGap(restored ...string) keysDamage {
	return func(s *server) func(*server) {
		s.run("a")
		old := s.backUp("etcd")
		s.run("b", "snapshot", "c")
		restore := s.backUp(restored...)
		s.purge()
		old(s)
		s.requireRefusal("the logs do not lead from there to the snapshot")
		return restore
	}
}

func keysOffInRelease(s *server) func(*server) {
	s.run("a", "b", "c", "snapshot")
	s.downgrade()
	s.runWithoutEtcd()
	s.requireRefusal("unless the etcd API was off")
	return nil
}

func keysWithoutLog(s *server) func(*server) {
	s.run("a", "b", "c")
	restore := s.backUp("log.*", "snapshot.*")
	s.remove("log.*", "snapshot.*", bothMarks, begunName, syncedName)
	s.requireRefusal(aheadText)
	return restore
}

func foreignKeys(s *server) func(*server) {
	other := newServer(s.T, s.member)
	other.run("x", "y")
	s.run("a", "b", "c")
	restore := s.backUp("etcd")
	other.backUp("etcd")(s)
	s.requireRefusal("another history")
	return restore
}

func TestRemainsOfKeys(t *testing.T) {
	for _, tt := range []struct {
		name     string
		damage   keysDamage
		want     string
		lostKeys bool
	}{
		{name: "lost", damage: lostKeys, want: "a b c"},
		{name: "absent", damage: absentKeys, want: "", lostKeys: true},
		{name: "gap", damage: keysWithGap(), want: "a", lostKeys: true},
		{name: "off in a release", damage: keysOffInRelease, want: "a b c", lostKeys: true},
		{name: "without log", damage: keysWithoutLog, want: "a b c"},
		{name: "foreign", damage: foreignKeys, want: "a b c"},
	} {
		bothModes(t, tt.name, func(s *server) {
			tt.damage(s)
			if s.member {
				assert.Equal(s, tt.lostKeys, s.r.Disk.Remains.LostKeys, "what the member reports")
			}
			r := s.remains()
			assert.Equal(s, tt.want, s.keys(), "keys")
			assert.Equal(s, tt.lostKeys, r.Basis.LostKeys, "LostKeys")
			assert.False(s, r.OpensAccess, "OpensAccess")
			require.NotNil(s, r.BadKeys, "the accepted problem")
			assert.NotEmpty(s, r.BadKeys.Outcome(), "the outcome of %q", r.BadKeys.Problem)
		})
	}
}

func TestRepairOfKeysByHand(t *testing.T) {
	rebuild, accept := (*server).removeKeys, (*server).createAcceptFile
	for _, tt := range []struct {
		name   string
		damage keysDamage
		repair func(*server) // nil to restore
		want   string
	}{
		{"lost: restore", lostKeys, nil, "a b c"},
		{"lost: rebuild", lostKeys, rebuild, "a b c"},
		{"absent: restore", absentKeys, nil, "a b c"},
		{"absent: accept", absentKeys, accept, ""},
		{"gap: restore the keys", keysWithGap("etcd"), nil, "a b c"},
		{"gap: restore the logs", keysWithGap("log.*"), nil, "a b c"},
		{"gap: accept", keysWithGap(), accept, "a"},
		{"off in a release: accept", keysOffInRelease, accept, "a b c"},
		{"without log: restore", keysWithoutLog, nil, "a b c"},
		{"without log: rebuild", keysWithoutLog, rebuild, ""},
		{"foreign: restore", foreignKeys, nil, "a b c"},
		{"foreign: rebuild", foreignKeys, rebuild, "a b c"},
		{"foreign: accept", foreignKeys, accept, "x y"},
	} {
		bothModes(t, tt.name, func(s *server) {
			repair := tt.damage(s)
			if tt.repair != nil {
				repair = tt.repair
			}
			repair(s)
			s.requireKeys(tt.want)
			assert.Empty(s, s.files(acceptName), "a file that would excuse the next loss too")
		})
	}
}

func TestMemberCannotAcceptKeysWithoutTheirLog(t *testing.T) {
	s := newServer(t, true)
	s.run("a")
	s.remove("log.*", "snapshot.*", bothMarks)
	s.createAcceptFile()
	s.requireRefusal(aheadText)
}

func TestRemainsOfLogs(t *testing.T) {
	for _, tt := range []struct {
		name   string
		damage func(*server)
		says   string
		last   proto.Zxid
	}{
		{"a record", func(s *server) { s.damage("log.*", "marker") }, "corrupt at offset", 2},
		{"a log in the middle", func(s *server) { s.remove("log.2") }, "does not follow", 1},
		{"the last log", func(s *server) { s.remove("log.5") }, "was durable up to 0x5", 4},
		{"the last header", func(s *server) { s.damage("log.5", "ZKLG") }, "log.5", 4},
		{"all logs", func(s *server) { s.remove("log.*") }, "there are none now", 0},
		{"the snapshot", func(s *server) { s.remove("snapshot.*") }, "contains no snapshot", 5},
		{"its bytes", func(s *server) { s.damage("snapshot.*", "zookeeper") }, "no valid snapshot", 5},
		{"the first log too", func(s *server) { s.remove("snapshot.*", "log.1") }, "no snapshot", 0},
	} {
		bothModes(t, tt.name, func(s *server) {
			s.run("a")
			s.run("b", "marker", "c")
			s.run("d")
			tt.damage(s)
			s.requireRefusal(tt.says)
			if s.member {
				assert.Equal(s, tt.last, s.r.Disk.Remains.Zxid, "what the member reports as readable")
			}
			r := s.requireRemains("a b c d marker", tt.last) // the keys keep their writes
			assert.Contains(s, r.Damage, tt.says)
			assert.False(s, r.Basis.LostKeys, "LostKeys")
		})
	}
}

func TestRemainsOfLogsAndKeys(t *testing.T) {
	bothModes(t, "", func(s *server) {
		s.run("a", "b", "marker", "c")
		s.damage("log.*", "marker")
		s.remove("etcd")
		r := s.requireRemains("a b", 2)
		assert.NotContains(s, r.BadKeys.Outcome(), "without any loss")
	})
}

// The keys are made again from logs that are cut off before authentication is enabled.
func TestRemainsThatLackAuthentication(t *testing.T) {
	for step, opens := range map[string]bool{"early": true, "late": false} {
		bothModes(t, step, func(s *server) {
			s.run(append(append([]string{"a", "early"}, enableAuth...), "late")...)
			s.run()
			s.damage("log.*", step)
			s.remove("etcd")
			assert.Equal(s, opens, s.remains().OpensAccess, "OpensAccess")
		})
	}
}

// The accepted keys are of a later epoch, and the first start ends before the member leads.
func TestOnlyMemberAcceptsKeysOfLaterEpoch(t *testing.T) {
	s := newServer(t, true)
	s.alone = true
	s.run("a")
	restore := s.backUp("log.*", "snapshot.*")
	s.run("epoch", "b", "epoch", "c")
	s.remove("log.*", "snapshot.*", bothMarks)
	restore(s)
	for _, name := range []string{"acceptedEpoch", "currentEpoch"} {
		require.NoError(s, os.WriteFile(s.path(name), []byte("1"), 0o600))
	}
	s.requireRefusal(aheadText)
	s.createAcceptFile()
	require.NoError(s, s.recover())
	if last := s.r.Replica.Applied().Epoch(); s.r.Disk.AcceptedEpoch < last {
		t.Errorf("it has accepted epoch %d, and ends in %d", s.r.Disk.AcceptedEpoch, last)
	}
	s.stop()
	s.requireKeys("a b c")
}

// A start with damaged logs must not cover up that the keys are lost.
func TestKeysStayLostAfterRepairOfLogs(t *testing.T) {
	s := newServer(t, true)
	s.run("a", "snapshot", "znode", "snapshot", "marker", "znode")
	s.purge()
	s.remove("etcd*")
	restore := s.backUp("log.*")
	s.damage("log.*", "marker")
	s.requireRefusal("damaged: ")
	restore(s)
	s.requireRefusal("there is none")
}

func TestRemainsWithDamagedEpochs(t *testing.T) {
	for want, files := range map[proto.Epoch]map[string]string{
		5: {"currentEpoch": "5"},
		2: {"acceptedEpoch": "1", "currentEpoch": "2"},
		0: {"acceptedEpoch": "x"},
	} {
		s := newServer(t, true)
		s.run("a")
		for name, text := range files {
			require.NoError(s, os.WriteFile(s.path(name), []byte(text), 0o600))
		}
		require.ErrorAs(s, s.recover(), new(*EpochError), "with %v", files)
		r := s.requireRemains("a", 1)
		assert.Equal(s, want, r.Disk.AcceptedEpoch, "the highest epoch in %v", files)
		assert.Contains(s, r.Damage, "Epoch")
	}
}

// The accepted epoch never decreases, whatever the state of the epoch files.
func TestDamagedMemberKeepsItsAcceptedEpoch(t *testing.T) {
	for _, c := range []struct {
		name, accepted, current string
		want                    proto.Epoch // 0 if the member must not start
	}{
		{name: "as they are", accepted: "5", current: "4", want: 5},
		{name: "no files", want: 1}, // the epoch of log.100000001
		{name: "accepted missing", current: "4", want: 4},
		{name: "accepted too small", accepted: "0", current: "0", want: 1},
		{name: "current unreadable", accepted: "5", current: "x", want: 5},
		{name: "accepted unreadable", accepted: "\x00", current: "4"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newServer(t, true)
			s.run("epoch", "marker")
			s.damage("log.*", "marker")
			texts := map[string]string{"acceptedEpoch": c.accepted, "currentEpoch": c.current}
			for name, text := range texts {
				if text != "" {
					require.NoError(s, os.WriteFile(s.path(name), []byte(text), 0o600))
				}
			}
			if c.want == 0 {
				require.ErrorAs(s, s.recover(), new(*EpochError))
				return
			}
			require.NoError(s, s.recover())
			defer s.stop()
			assert.Equal(s, c.want, s.r.Disk.AcceptedEpoch, "in memory")
			assert.Equal(s, c.want, must.Get(s.h.Store.AcceptedEpoch())(t), "on the disk")
		})
	}
}

func TestWrongNameOfASnapshotIsNotAccepted(t *testing.T) {
	s := newServer(t, false)
	s.run("a", "b", "snapshot")
	require.NoError(s, os.Rename(s.path("snapshot.2"), s.path("snapshot.9")))
	h := must.Get(s.open(s.fs))(t)
	defer h.Store.Close()
	_, err := h.ReadRemains()
	assert.ErrorContains(t, err, "should be snapshot.2")
}

// TestRepairOfStorage undoes what the errors of package storage describe.
func TestRepairOfStorage(t *testing.T) {
	trustEmpty := func(o *storage.Options) { o.TrustEmpty = true }
	for name, test := range map[string]func(s *server){
		"no snapshot: restore": func(s *server) {
			restore := s.backUp("snapshot.*")
			s.remove("snapshot.*")
			s.requireRefusal("contains no snapshot")
			restore(s)
		},
		"no snapshot: trust": func(s *server) {
			s.remove("snapshot.*", bothMarks)
			s.requireRefusal("set snapshot.trust.empty=true only if the logs contain the first")
			s.options = trustEmpty
		},
		"no valid snapshot: restore an older one": func(s *server) {
			restore := s.backUp("snapshot.0")
			s.remove("snapshot.0")
			s.damage("snapshot.*", "zookeeper")
			s.requireRefusal("no valid snapshot")
			restore(s)
		},
		"no valid snapshot: trust": func(s *server) {
			s.remove("snapshot.0")
			s.damage("snapshot.*", "zookeeper")
			s.requireRefusal("no valid snapshot")
			s.options = trustEmpty
		},
		"invalid snapshot: restore": func(s *server) {
			restore := s.backUp("snapshot.*")
			s.remove("log.*")
			s.damage("snapshot.*", "zookeeper")
			s.requireRefusal("is invalid, and without it")
			restore(s)
		},
		"wrong name of a snapshot": func(s *server) {
			require.NoError(s, os.Rename(s.path("snapshot.2"), s.path("snapshot.9")))
			m := s.find(s.requireRefusal("the name is wrong"),
				`(\S+snapshot.9).* should be ([\w.]+)`)
			require.NoError(s, os.Rename(m[0], s.path(m[1])))
		},
		"logs in dataDir": func(s *server) {
			s.options = func(o *storage.Options) { o.LogDir = filepath.Dir(s.dataDir) }
			require.NoError(s, os.Mkdir(filepath.Join(filepath.Dir(s.dataDir), "version-2"), 0o700))
			s.requireRefusal("correct dataDir and dataLogDir")
			s.options = nil
		},
		"wrong dataLogDir": func(s *server) {
			s.run("znode")
			logs, empty := s.TempDir(), s.TempDir()
			require.NoError(s, os.Mkdir(filepath.Join(logs, "version-2"), 0o700))
			for _, path := range s.files("log.*") {
				require.NoError(s, os.Rename(path, filepath.Join(logs, "version-2", filepath.Base(path))))
			}
			s.options = func(o *storage.Options) { o.LogDir, o.AutoCreateDir = empty, false }
			require.NoError(s, os.Mkdir(s.find(s.requireRefusal("create it"), `^(\S+) does not exist`)[0],
				0o700))
			s.requireRefusal("check dataLogDir")
			s.options = func(o *storage.Options) { o.LogDir = logs }
		},
		"etcd transaction without the API": func(s *server) {
			s.remove("snapshot.2")
			s.etcdOff = true
			s.requireRefusal("set etcd.clientPort")
			s.etcdOff = false
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newServer(t, false)
			s.run("a", "b", "snapshot")
			test(s)
			s.requireKeys("a b")
		})
	}
}

func TestKeysCountWithEtcdsFlags(t *testing.T) {
	s := newServer(t, true)
	s.etcdFlags = true
	s.run(append([]string{"a"}, enableAuth...)...)
	s.remove("log.*")
	s.requireRefusal(noLogsText)
	assert.EqualValues(t, 4, s.r.Disk.Remains.Zxid, "what the member reports")
	assert.True(t, s.r.Disk.HasAuth, "it reports authentication")
	assert.EqualValues(t, 4, s.remains().Basis.Zxid, "the basis")
}
