package replicastore

import (
	"bytes"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/test/harness/level"
)

// valueOf returns a value that is so long that it is stored in a segment.
func valueOf(key string) []byte { return bytes.Repeat([]byte("<"+key+">"), 200) }

// logOnly runs the server, which logs transactions that its keys do not get.
func (s *server) logOnly(steps ...string) {
	s.Helper()
	require.NoError(s, s.recover())
	defer s.stop()
	for _, step := range steps {
		s.log(step)
	}
}

// damageValue damages the first value that the step "fill" has given a key.
func (s *server) damageValue(key string) {
	s.Helper()
	s.damage("etcd/*/*.segment", string(valueOf(key)))
}

// requireIntact checks that all revisions that are left can be read, and have their own values.
func (s *server) requireIntact(compacted int64) {
	s.Helper()
	require.NoError(s, s.recover())
	defer s.stop()
	store := s.r.Keys.Store
	if got := store.Compacted(); got != compacted {
		s.Errorf("compacted at %d, want %d", got, compacted)
	}
	for rev := max(1, compacted); rev <= store.Revision(); rev++ {
		all, err := store.Range(&pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, Revision: rev})
		require.NoError(s, err)
		for _, kv := range all.Kvs {
			if value := string(kv.Value); value != "-" && value != string(valueOf(string(kv.Key))) {
				s.Errorf("revision %d of %s has the value %q", rev, kv.Key, value)
			}
		}
	}
}

func TestSalvage(t *testing.T) {
	for name, tt := range map[string]struct {
		applied, logged []string // after a has been filled at revision 2, and b at 3
		says, keys      string
		compacted       int64
	}{
		"an old revision": {
			applied:   []string{"a", "c", "create b"},
			says:      "the revisions before 4 are lost, but no key",
			keys:      "a b c",
			compacted: 4,
		},
		"a current value": {
			applied:   []string{"snapshot", "c"},
			says:      `the keys ["a"] and all old revisions are lost`,
			keys:      "b c",
			compacted: 5,
		},
		"the log replaces it": {
			logged:    []string{"c", "a", "compare a", "d"},
			says:      `the keys ["a"]`,
			keys:      "a b c d",
			compacted: 5,
		},
		"the log finds that the key exists": {
			logged:    []string{"create a", "compare b"},
			says:      `the keys ["a"]`,
			keys:      "b equal",
			compacted: 5,
		},
		"the log compares it": {
			logged:    []string{"c", "compare a", "d"},
			says:      "so may be the etcd writes from 0x4 on",
			keys:      "b c",
			compacted: 5,
		},
		"the log keeps it": {
			logged:    []string{"keep a", "d"},
			says:      "so may be the etcd writes from 0x3 on",
			keys:      "b",
			compacted: 4,
		},
	} {
		for _, alone := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				s := newServer(t, alone)
				s.alone = alone
				s.run(append([]string{"fill a", "fill b"}, tt.applied...)...)
				s.logOnly(tt.logged...)
				s.damageValue("a")
				damaged, err := os.ReadFile(s.files("etcd/*/*.segment")[0])
				require.NoError(s, err)
				s.requireRefusal(tt.says)
				s.createAcceptFile()
				s.requireKeys(tt.keys)
				s.requireIntact(tt.compacted)
				kept, err := os.ReadFile(s.files("etcd/damaged.*/*.segment")[0])
				if err != nil || !bytes.Equal(kept, damaged) || s.files(acceptName) != nil {
					t.Errorf("want the damaged file kept, and no %s: %v; the files are\n%s",
						acceptName, err, s.listing())
				}
			})
		}
	}
}

func TestSalvageNamesEachKeyOfLostSegment(t *testing.T) {
	s := newServer(t, false)
	var steps []string
	for _, key := range strings.Split("abcdefghijkl", "") {
		steps = append(steps, "fill "+key)
	}
	s.run(append(steps, "small", "large", "snapshot", "znode")...)
	s.purge() // so that the keys cannot be made again
	s.remove("etcd/*/*.segment")
	var problem *KeysError
	err := s.recover()
	require.ErrorAs(t, err, &problem)
	require.Len(t, problem.LostKeys, len(steps))
	s.find(problem.Error(), `"j"\] and 2 more`)
	s.createAcceptFile()
	s.requireKeys("large small")
}

// spoilers are ways to damage a whole file.
var spoilers = map[string]func(path string) error{
	"missing": os.Remove,
	"junk": func(path string) error {
		return os.WriteFile(path, bytes.Repeat([]byte{0xa5}, 600<<10), 0o600)
	},
}

func TestSalvageOfLargeValue(t *testing.T) {
	for name, spoil := range spoilers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newServer(t, false)
			s.run("fill large", "large", "b") // the older value must not come back
			if name == "junk" {
				s.remove("etcd/*/*.outline") // as older versions leave it
				s.run()
			}
			require.NoError(s, spoil(s.files("etcd/*/*.value")[0]))
			s.requireRefusal(`the keys ["large"]`)
			s.createAcceptFile()
			s.requireKeys("b")
		})
	}
}

// newPurgedServer returns a server with two tables, whose logs have only the writes of the second.
func newPurgedServer(t *testing.T) *server {
	s := newServer(t, false)
	s.run("fill a", "large", "snapshot")
	s.run(slices.Concat([]string{"create a", "b"}, enableAuth, []string{"snapshot"})...)
	s.purge()
	return s
}

func TestSalvageOfOtherFiles(t *testing.T) {
	prepared := newPurgedServer(t)
	for _, c := range [][2]string{
		{"0/MANIFEST", "junk"},
		{"0/MANIFEST", "missing"},
		{"0/STATE", "junk"},
		{"0/*2.sst", "junk"},
		{"CURRENT", "missing"},
	} {
		t.Run(c[0]+" "+c[1], func(t *testing.T) {
			t.Parallel()
			s := newServer(t, false)
			require.NoError(s, copyAll(prepared.dataDir, s.dataDir))
			require.NoError(s, spoilers[c[1]](s.files("etcd/" + c[0])[0]))
			s.requireRefusal("without any loss")
			s.createAcceptFile()
			s.requireAuth(true)
			s.requireOnly("a b large")
		})
	}
}

func TestSalvageDoesNotGuess(t *testing.T) {
	prepared := newPurgedServer(t)
	for name, lost := range map[string][]string{
		"records that no log has":        {"etcd/0/*1.sst"},
		"the enabling of authentication": {"etcd/0/*2.sst", "log.*", bothMarks},
		"the key of a value":             {"etcd/0/*.value", "etcd/0/*.outline"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newServer(t, false)
			require.NoError(s, copyAll(prepared.dataDir, s.dataDir))
			s.remove(lost...)
			require.NoError(s, os.WriteFile(s.path(acceptName), []byte(accessWord), 0o600))
			s.requireRefusal("all keys, leases and users are lost")
		})
	}
}

func TestSalvageOpensNoAccess(t *testing.T) {
	s := newServer(t, false)
	s.run(append([]string{"fill a", "b"}, enableAuth...)...)
	s.damageValue("a")
	s.requireRefusal(`the keys ["a"]`)
	s.createAcceptFile()
	s.requireAuth(true)
	s.requireOnly("b")

	s = newServer(t, false)
	s.run("fill a")
	s.logOnly(append([]string{"compare a"}, enableAuth...)...)
	s.damageValue("a")
	require.NoError(s, os.WriteFile(s.path(acceptName), nil, 0o600))
	s.requireRefusal("so may be the etcd writes")
}

// The other members have the value, and keys that lack it would differ from theirs.
func TestMemberWithPeersDoesNotSalvage(t *testing.T) {
	s := newServer(t, true)
	s.run("fill a")
	s.damageValue("a")
	require.NoError(s, os.WriteFile(s.path(acceptName), nil, 0o600))
	assert.NotContains(t, s.requireRefusal(mvcc.ErrDamaged.Error()), "touch")
}

// TestKillDuringSalvage ends the server before each change of its files in turn.
func TestKillDuringSalvage(t *testing.T) {
	level.NeedAll(t)
	prepared := newServer(t, false)
	prepared.run(append([]string{"fill a", "fill b"}, enableAuth...)...)
	prepared.damageValue("a")
	prepared.requireRefusal(`the keys ["a"]`)
	prepared.createAcceptFile()
	for changes, finished := 0, false; !finished; changes++ {
		s := newServer(t, false)
		require.NoError(s, copyAll(prepared.dataDir, s.dataDir))
		left := changes
		s.fs = vfs.NewFaulty(vfs.OS, func(op vfs.Op, _ string) *vfs.Fault {
			if op == vfs.OpRename || op == vfs.OpRemove {
				left--
			}
			if left < 0 && op != vfs.OpClose {
				return &vfs.Fault{Err: syscall.EROFS}
			}
			return nil
		})
		finished = s.recover() == nil
		if finished {
			s.stop()
		}
		s.fs = vfs.OS
		s.requireAuth(true)
		s.requireOnly("b")
		if len(s.files("etcd/*/*.segment")) != 2 {
			t.Fatalf("after %d changes, the files are\n%s", changes, s.listing())
		}
	}
}
