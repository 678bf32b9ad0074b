package persist

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/storage"
)

// The tests in this file cause each error that gives advice, and follow the advice to the letter.
// Paths come from the message.

// find returns the groups of a regular expression in a message.
func (s *server) find(message, expression string) []string {
	s.Helper()
	m := regexp.MustCompile(expression).FindStringSubmatch(message)
	require.NotNil(s, m, "%q does not say %q", message, expression)
	return m[1:]
}

func (s *server) moveAway(paths ...string) {
	s.Helper()
	for _, path := range paths {
		if err := os.Rename(path, filepath.Join(s.TempDir(), "moved")); !os.IsNotExist(err) {
			require.NoError(s, err)
		}
	}
}

// followRemoval follows advice of the form "remove A, B and C from DIR and DIR".
func (s *server) followRemoval(message string) {
	s.Helper()
	const files = `(?:[\w.]+, )*[\w.]+ and [\w.]+`
	const dirs = `\S+version-2(?: and \S+version-2)?`
	m := s.find(message, `remove (`+files+`) from (`+dirs+`)`)
	separator := regexp.MustCompile(`, | and `)
	for _, from := range separator.Split(m[1], -1) {
		for _, file := range separator.Split(m[0], -1) {
			s.moveAway(filepath.Join(from, file))
		}
	}
}

func (s *server) followRebuild(message string) {
	s.Helper()
	m := s.find(message, `move (\S+) and (\S+) away: (?:the server then makes|that gives up)`)
	s.moveAway(m...)
}

func (s *server) followAccept(message string) {
	s.Helper()
	require.NoError(s, os.WriteFile(s.find(message, `run: touch '(\S+)'$`)[0], nil, 0o600))
}

func (s *server) followTruncate(message string) {
	s.Helper()
	m := s.find(message, `move later logs away, and run: truncate -s (\d+) '(\S+)'\)`)
	s.followRemoval(message)
	logs := s.files("log.*")
	for len(logs) > 0 && logs[len(logs)-1] != m[1] {
		s.moveAway(logs[len(logs)-1])
		logs = logs[:len(logs)-1]
	}
	size, err := strconv.ParseInt(m[0], 10, 64)
	require.NoError(s, err)
	require.NoError(s, os.Truncate(m[1], size))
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

func TestAdviceForKeys(t *testing.T) {
	// Each of these damages a server whose keys are a, b and c. It returns the message, and a
	// function that restores what the message asks for first.
	type damage func(s *server) (message string, restore func(*server))
	lost := func(s *server) (string, func(*server)) {
		s.run("a")
		restore := s.backUp("etcd")
		s.run("b", "snapshot", "c")
		s.remove("etcd")
		return s.requireRefusal("restore a copy of " + s.path("etcd") + " that is not older"), restore
	}
	absent := func(s *server) (string, func(*server)) {
		s.run("a", "snapshot", "b")
		restore := s.backUp("etcd")
		s.run("c")
		require.NoError(s, os.Remove(s.files("log.*")[0]))
		s.remove("etcd", "snapshot.0")
		s.followRebuild(s.requireRefusal(incomplete))
		return s.requireRefusal("do not go back to the first transaction"), restore
	}
	gap := func(patterns ...string) damage {
		return func(s *server) (string, func(*server)) {
			s.run("a")
			old := s.backUp("etcd")
			s.run("b", "snapshot", "c")
			restore := s.backUp(patterns...)
			s.purge()
			old(s)
			return s.requireRefusal("restore a newer copy of " + s.path("etcd") + ", or the older logs"), restore
		}
	}
	offInRelease := func(s *server) (string, func(*server)) {
		s.run("a", "b", "c", "snapshot")
		s.downgrade()
		s.runWithoutEtcd()
		return s.requireRefusal("unless the etcd API was off"), nil
	}
	withoutLog := func(s *server) (string, func(*server)) {
		s.run("a", "b", "c")
		restore := s.backUp("log.*", "snapshot.*")
		s.remove("log.*", "snapshot.*", markName, begunName, syncedName)
		return s.requireRefusal("restore the missing logs and snapshots"), restore
	}
	foreign := func(s *server) (string, func(*server)) {
		other := newServer(s.T, s.member)
		other.run("x", "y")
		s.run("a", "b", "c")
		restore := s.backUp("etcd")
		other.backUp("etcd")(s)
		return s.requireRefusal("restore this server's own copy of " + s.path("etcd")), restore
	}
	for _, tt := range []struct {
		name   string
		damage damage
		follow func(*server, string) // nil to restore
		want   string
	}{
		{"lost: restore", lost, nil, "a b c"},
		{"lost: rebuild", lost, (*server).followRebuild, "a b c"},
		{"absent: restore", absent, nil, "a b c"},
		{"absent: accept", absent, (*server).followAccept, ""},
		{"gap: restore the keys", gap("etcd"), nil, "a b c"},
		{"gap: restore the logs", gap("log.*"), nil, "a b c"},
		{"gap: accept", gap(), (*server).followAccept, "a"},
		{"off in a release: accept", offInRelease, (*server).followAccept, "a b c"},
		{"without log: restore", withoutLog, nil, "a b c"},
		{"without log: rebuild", withoutLog, (*server).followRebuild, ""},
		{"foreign: restore", foreign, nil, "a b c"},
		{"foreign: rebuild", foreign, (*server).followRebuild, "a b c"},
		{"foreign: accept", foreign, (*server).followAccept, "x y"},
	} {
		bothModes(t, tt.name, func(s *server) {
			message, restore := tt.damage(s)
			if tt.follow != nil {
				tt.follow(s, message)
			} else {
				restore(s)
			}
			s.requireKeys(tt.want)
			if left := s.files(acceptName); left != nil {
				s.Errorf("%s would excuse the next loss too", left)
			}
		})
	}
}

func TestMemberCannotAcceptKeysWithoutTheirLog(t *testing.T) {
	s := newServer(t, true)
	s.run("a")
	s.remove("log.*", "snapshot.*", markName)
	require.NoError(s, os.WriteFile(s.path(acceptName), nil, 0o600))
	assert.NotContains(t, s.requireRefusal(aheadText), "touch")
}

func TestAdviceForKeysThatTheLeaderLacks(t *testing.T) {
	for _, want := range []string{"a b", "a"} {
		s := newServer(t, true)
		s.run("a")
		s.run("b")
		restore := s.backUp("log.*")
		s.remove("log.2", "historyEnd") // as if it had never been logged
		if message := s.h.Keys.NotInLeadersHistory().Error(); want == "a" {
			s.followRebuild(message)
		} else {
			s.find(message, "restore the logs and snapshots that have these transactions")
			restore(s)
		}
		s.requireKeys(want)
	}
}

func TestAdviceForDamagedLog(t *testing.T) {
	for name, follow := range map[string]func(s *server, message string, backup func(*server)){
		"restore a backup": func(s *server, message string, backup func(*server)) {
			s.find(message, "Restore a backup of the data directory")
			s.remove("*")
			backup(s)
			s.requireKeys("a")
		},
		"cut, and keep the keys": func(s *server, message string, _ func(*server)) {
			s.followTruncate(message)
			s.followAccept(s.requireRefusal(aheadText))
			s.requireKeys("a b c d marker")
		},
		"cut, and rebuild the keys": func(s *server, message string, _ func(*server)) {
			s.followTruncate(message)
			s.followRebuild(s.requireRefusal(aheadText))
			s.requireKeys("a b")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newServer(t, false)
			s.run("a")
			backup := s.backUp("*")
			s.run("b", "marker", "c")
			s.run("d")
			s.damage("log.*", "marker")
			follow(s, s.requireRefusal("corrupt at offset"), backup)
		})
	}
}

func TestAdviceForLostEndOfLog(t *testing.T) {
	const short = "but it was durable up to 0x2"
	for _, alone := range []bool{false, true} {
		s := newServer(t, alone)
		s.alone = alone
		s.run("a")
		s.run("znode")
		restore := s.backUp("log.*")
		s.remove("log.2")
		s.requireRefusal(short)
		restore(s)
		s.run()
		s.remove("log.2")
		s.followRemoval(s.requireRefusal(short))
		s.followRebuild(s.requireRefusal(aheadText))
		s.requireKeys("a")
	}
}

// No leader can repair the only member of an ensemble.
func TestAdviceForOnlyMember(t *testing.T) {
	s := newServer(t, true)
	s.alone = true
	s.run("a", "marker", "c")
	s.damage("log.*", "marker")
	s.followTruncate(s.requireRefusal("corrupt at offset"))
	s.followAccept(s.requireRefusal(aheadText))
	s.requireKeys("a c marker")
}

// The accepted keys are of a later epoch, and the first start ends before the member leads.
func TestOnlyMemberAcceptsKeysOfLaterEpoch(t *testing.T) {
	s := newServer(t, true)
	s.alone = true
	s.run("a")
	restore := s.backUp("log.*", "snapshot.*")
	s.run("epoch", "b", "epoch", "c")
	s.remove("log.*", "snapshot.*", markName)
	restore(s)
	for _, name := range []string{"acceptedEpoch", "currentEpoch"} {
		require.NoError(s, os.WriteFile(s.path(name), []byte("1"), 0o600))
	}
	s.followAccept(s.requireRefusal(aheadText))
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
	s.remove("incomplete")
	s.requireRefusal("there is none")
}

func TestAdviceForLostLogs(t *testing.T) {
	for _, alone := range []bool{false, true} {
		s := newServer(t, true)
		s.alone = alone
		s.run("a", "snapshot")
		require.NoError(s, s.recover())
		require.NoError(s, errors.Join(s.h.Store.SetAcceptedEpoch(0), s.h.Store.SetCurrentEpoch(0)))
		require.NoError(s, s.h.MarkLogged())
		s.stop()
		s.remove("log.*")
		s.followRemoval(s.requireRefusal("there are none now"))
		s.requireKeys("a")
	}
}

// The message for a missing log names the next one. Its first record is the one to cut.
func TestAdviceForMissingLog(t *testing.T) {
	s := newServer(t, false)
	s.run("a")
	s.run("b")
	s.run("c")
	require.NoError(s, os.Remove(s.files("log.*")[1]))
	s.followTruncate(s.requireRefusal("does not follow"))
	s.followRebuild(s.requireRefusal(aheadText))
	s.requireKeys("a")
}

func TestAdviceForDamagedMember(t *testing.T) {
	prepare := func() (s *server, advice string, restore func(*server)) {
		s = newServer(t, true)
		s.run("a", "marker", "b")
		restore = s.backUp("log.*", "snapshot.*")
		s.damage("log.*", "marker")
		s.requireRefusal("damaged: ")
		return s, DamageAdvice(s.h.Store, s.r.Damage), restore
	}
	s, advice, restore := prepare()
	restore(s)
	s.requireRefusal("damaged: ")
	require.NoError(s, os.Remove(s.find(advice,
		`undamaged copies of its logs and snapshots, remove (\S+),`)[0]))
	s.requireKeys("a b marker")

	s, advice, _ = prepare()
	m := s.find(advice, `another member is undamaged, move (.*) out of (\S+),`)
	for _, pattern := range regexp.MustCompile(`, | and `).Split(m[0], -1) {
		s.moveAway(s.files(pattern)...)
	}
	s.requireKeys("")

	s, _, restore = prepare()
	s.member = false
	message := s.requireRefusal("the history is incomplete")
	restore(s)
	require.NoError(s, os.Remove(s.find(message, `remove (\S+) only after you have restored`)[0]))
	s.requireKeys("a b marker")
}

func TestAdviceForEpochs(t *testing.T) {
	for _, files := range []map[string]string{
		{"currentEpoch": "5"},
		{"acceptedEpoch": "1", "currentEpoch": "2"},
		{"acceptedEpoch": "x"},
	} {
		s := newServer(t, true)
		s.run("a")
		for name, text := range files {
			require.NoError(s, os.WriteFile(s.path(name), []byte(text), 0o600))
		}
		s.moveAway(s.find(s.requireRefusal("Epoch"), `move (\S+) away: this server then gets`)...)
		s.requireKeys("")
	}
}

// TestAdviceOfStorage follows the advice in the errors of package storage.
func TestAdviceOfStorage(t *testing.T) {
	trustEmpty := func(o *storage.Options) { o.TrustEmpty = true }
	for name, test := range map[string]func(s *server){
		"no snapshot: restore": func(s *server) {
			restore := s.backUp("snapshot.*")
			s.remove("snapshot.*")
			s.requireRefusal("restore the snapshots or correct dataDir")
			restore(s)
		},
		"no snapshot: trust": func(s *server) {
			s.remove("snapshot.*")
			s.requireRefusal("set snapshot.trust.empty=true only if the logs contain the first")
			s.options = trustEmpty
		},
		"no valid snapshot: restore an older one": func(s *server) {
			restore := s.backUp("snapshot.0")
			s.remove("snapshot.0")
			s.damage("snapshot.*", "zookeeper")
			s.requireRefusal("restore an older one")
			restore(s)
		},
		"no valid snapshot: trust": func(s *server) {
			s.remove("snapshot.0")
			s.damage("snapshot.*", "zookeeper")
			s.requireRefusal("set snapshot.trust.empty=true")
			s.options = trustEmpty
		},
		"invalid snapshot: restore": func(s *server) {
			restore := s.backUp("snapshot.*")
			s.remove("log.*")
			s.damage("snapshot.*", "zookeeper")
			s.requireRefusal("restore an undamaged copy")
			restore(s)
		},
		"invalid snapshot: remove": func(s *server) {
			s.remove("log.*")
			s.damage("snapshot.*", "zookeeper")
			message := s.requireRefusal("or remove it together with all logs that begin after it")
			require.NoError(s, os.Remove(s.find(message, `(\S+) is invalid`)[0]))
			s.followRemoval(message)
			s.followAccept(s.requireRefusal(aheadText))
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
			s.requireRefusal("or correct dataLogDir")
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
