package replicastore

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/storage"
	"zebu/storage/filenames"
	"zebu/test/harness/must"
)

const (
	bothMarks    = "*" + filenames.HistoryEnd
	lostMarkText = "historyEnd is corrupt or missing"
	noLogsText   = "there are none now"
)

// memberWithLogs has a snapshot with the key "a", and has logged the steps after it.
func memberWithLogs(t *testing.T, steps ...string) *server {
	s := newServer(t, true)
	s.run("a", "snapshot")
	require.NoError(s, s.recover())
	require.NoError(s, errors.Join(s.h.Store.SetAcceptedEpoch(0), s.h.Store.SetCurrentEpoch(0)))
	for _, step := range steps {
		s.log(step)
	}
	s.stop()
	return s
}

// moveLogs sets dataLogDir, and moves only the logs there. It returns their new directory.
func (s *server) moveLogs() string {
	s.Helper()
	logDir := s.TempDir()
	dir := filenames.Dir(logDir)
	require.NoError(s, os.Mkdir(dir, 0o700))
	for _, log := range s.files("log.*") {
		require.NoError(s, os.Rename(log, filepath.Join(dir, filepath.Base(log))))
	}
	s.options = func(o *storage.Options) { o.LogDir = logDir }
	return dir
}

// forEachKindOfServer runs a test on each kind of server, after it has written two logs.
func forEachKindOfServer(t *testing.T, test func(s *server)) {
	for _, kind := range []string{"standalone", "only member", "member with peers"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			s := newServer(t, kind != "standalone")
			s.alone = kind == "only member"
			s.etcdOff = true // keys that are ahead of the logs would show the loss too
			s.run("znode")
			require.NoError(s, s.recover())
			if s.member {
				store := s.h.Store
				require.NoError(s, errors.Join(store.SetAcceptedEpoch(0), store.SetCurrentEpoch(0)))
			}
			s.log("znode")
			s.stop()
			test(s)
		})
	}
}

func TestLogsMoveWithoutTheirMark(t *testing.T) {
	forEachKindOfServer(t, func(s *server) {
		s.moveLogs()
		s.run("znode")
		assert.Empty(s, s.files(filenames.HistoryEnd), "a mark that has stayed in dataDir")
		s.run()
	})
}

func TestLastLogIsNotMoved(t *testing.T) {
	forEachKindOfServer(t, func(s *server) {
		s.remove("log.2")
		s.moveLogs()
		s.requireRefusal("it was durable up to 0x2")
	})
}

// The operator brings the files back one by one. No start has stored its verdict.
func TestPartialRepairIsNoticed(t *testing.T) {
	forEachKindOfServer(t, func(s *server) {
		restoreFirst, restoreLast := s.backUp("log.1"), s.backUp("log.2")
		s.remove("log.*", filenames.HistoryEnd)
		before := s.files("*")
		s.requireRefusal(noLogsText)
		assert.Equal(s, before, s.files("*"), "the files after a start with damage")
		restoreFirst(s)
		s.requireRefusal("it was durable up to 0x2")
		restoreLast(s)
		s.run()
	})
}

func TestLossOfLogsAndRecords(t *testing.T) {
	for lost, want := range map[string]string{
		"historyEnd":                       "",
		"copy.historyEnd":                  "",
		"log.2 historyEnd":                 "it was durable up to 0x2",
		"log.2 copy.historyEnd":            "it was durable up to 0x2",
		"log.2 acceptedEpoch currentEpoch": "it was durable up to 0x2",
		"log.* historyEnd":                 noLogsText,
		"log.*":                            noLogsText,
		"log.* currentEpoch":               noLogsText,
		"log.* snapshot.*":                 noLogsText,
		"log.* snapshot.* currentEpoch":    noLogsText,
	} {
		t.Run(lost, func(t *testing.T) {
			forEachKindOfServer(t, func(s *server) {
				s.remove(strings.Fields(lost)...)
				if want == "" {
					s.run()
				} else {
					s.requireRefusal(want)
				}
			})
		})
	}
}

// A job that removes old files takes the logs of a quiet server, whose snapshot has all writes.
func TestLogsThatTheSnapshotContainsAreNoLoss(t *testing.T) {
	forEachKindOfServer(t, func(s *server) {
		s.run("snapshot")
		s.remove("log.*", filenames.HistoryEnd)
		s.run("znode")
	})
}

func TestLossOfLogsWithoutSyncs(t *testing.T) {
	forEachKindOfServer(t, func(s *server) {
		s.options = func(o *storage.Options) { o.NoSync = true }
		s.run("znode")
		s.remove("log.3") // a power cut may do that
		s.run()
		s.remove("log.*")
		s.requireRefusal(noLogsText)
	})
}

func TestMemberNoticesThatItsOldDataLogDirIsBack(t *testing.T) {
	s := newServer(t, true)
	s.etcdOff = true
	volume, mountPoint := s.TempDir(), s.TempDir()
	useLogDir := func(dir string) { s.options = func(o *storage.Options) { o.LogDir = dir } }
	require.NoError(s, os.Mkdir(filenames.Dir(mountPoint), 0o700))
	write := func() {
		require.NoError(s, errors.Join(s.h.Store.SetAcceptedEpoch(0), s.h.Store.SetCurrentEpoch(0)))
		s.log("znode")
	}
	useLogDir(volume)
	require.NoError(s, s.recover())
	write()
	leadersState := s.r.Replica
	s.stop()

	useLogDir(mountPoint)
	require.NoError(s, s.recover())
	s.r.Replica = leadersState
	_, err := s.h.Install(leadersState.Image(), nil, nil)
	require.NoError(s, err)
	write()
	s.do("snapshot", "znode")
	s.stop()
	s.run()

	useLogDir(volume)
	s.requireRefusal("it was durable up to 0x3")
	useLogDir(mountPoint)
	s.run()
}

// The volume of dataLogDir is rolled back to an earlier stop, and dataDir is not.
func TestOlderDataLogDirIsNoticed(t *testing.T) {
	forEachKindOfServer(t, func(s *server) {
		logs := s.moveLogs()
		s.run()
		older := s.TempDir()
		require.NoError(s, os.CopyFS(filenames.Dir(older), os.DirFS(logs)))
		s.run("znode")
		s.options = func(o *storage.Options) { o.LogDir = older }
		s.requireRefusal("it was durable up to 0x3")
	})
}

// The leader's snapshot has replaced the evidence, but the member has not entered the epoch yet.
func TestDamageOutlastsAnUnfinishedRepair(t *testing.T) {
	s := memberWithLogs(t, "znode")
	s.etcdOff = true
	s.remove("etcd*", syncedName, "log.2")
	require.NoError(s, s.recover())
	_, err := s.h.Install(s.r.Replica.Image(), nil, nil)
	require.NoError(s, err)
	s.stop()
	s.requireRefusal("it was durable up to 0x2")
	require.NoError(s, s.recover())
	require.NoError(s, s.h.Store.SetCurrentEpoch(0))
	s.stop()
	s.run()
}

func TestMarksAreOutOfDateAfterAnotherProgramsEpoch(t *testing.T) {
	s := memberWithLogs(t, "znode")
	s.remove("log.2")
	require.NoError(s, os.WriteFile(s.path(filenames.HistoryEnd), make([]byte, 16), 0o600))
	require.NoError(s, os.WriteFile(s.path("acceptedEpoch"), []byte("1"), 0o600))
	require.NoError(s, os.WriteFile(s.path("currentEpoch"), []byte("1"), 0o600))
	s.requireKeys("a")
}

// asRelease gives a stopped server the files of release 0.3.0, or without the marks those of 0.2.0.
func (s *server) asRelease(withMarks bool) {
	s.Helper()
	if withMarks {
		end := must.Get(os.ReadFile(s.path(filenames.HistoryEnd)))(s.T)
		require.NoError(s, os.WriteFile(s.path("copy.logged"), end, 0o600))
	} else {
		s.remove(filenames.HistoryEnd)
	}
	s.remove(filenames.HistoryEndCopy)
	require.NoError(s, os.WriteFile(s.path("logged"), []byte("log.2"), 0o600))
}

func TestFilesOfReleases(t *testing.T) {
	for _, tt := range []struct {
		name      string
		withMarks bool
		want      string
		change    func(*server)
	}{
		{"0.3.0", true, "", func(*server) {}},
		{"0.3.0, moved logs", true, "", func(s *server) { s.moveLogs() }},
		{"0.3.0, lost end", true, "durable up to 0x2", func(s *server) {
			s.remove("log.2", filenames.HistoryEnd)
		}},
		{"0.3.0, both marks damaged", true, lostMarkText, func(s *server) {
			s.damage("copy.logged", "ZEND")
			s.damage(filenames.HistoryEnd, "ZEND")
		}},
		{"0.2.0", false, "", func(*server) {}},
		{"0.2.0, lost logs", false, noLogsText, func(s *server) { s.remove("log.*") }},
		{"0.2.0, replaced logs", false, "", func(s *server) {
			require.NoError(s, os.Rename(s.path("log.2"), s.path("replaced.log.2")))
			s.remove("log.*")
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			forEachKindOfServer(t, func(s *server) {
				s.asRelease(tt.withMarks)
				tt.change(s)
				if tt.want != "" {
					s.requireRefusal(tt.want)
					return
				}
				s.run()
				assert.Empty(s, s.files("*logged"), "files of the release")
			})
		})
	}
}

// Release 0.3.0 has run again, and has truncated the history without lowering the copy.
func TestCopyIsOutOfDateAfterARelease(t *testing.T) {
	s := memberWithLogs(t, "znode", "znode")
	restoreCopy := s.backUp(filenames.HistoryEndCopy)
	require.NoError(s, s.recover())
	require.NoError(s, s.h.TruncateLog(s.r.Replica.Applied()-1))
	s.stop()
	s.asRelease(true)
	restoreCopy(s)
	s.requireKeys("a")
}

func TestMemberOfAReleaseThatWaits(t *testing.T) {
	s := memberWithLogs(t, "b")
	s.asRelease(true)
	const text = "a reason (restore them or correct dataLogDir, and remove a file)\n\nmore\n"
	require.NoError(s, os.WriteFile(s.path("incomplete"), []byte(text), 0o600))
	assert.NotContains(t, s.requireRefusal("damaged: a reason"), "remove")
	assert.EqualValues(t, 2, s.r.Disk.Remains.Zxid, "readable")
	s.requireRemains("a b", 2)
}
