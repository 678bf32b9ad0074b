package dump

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/internal/monitor/journal"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/storage/timetravel"
	"zebu/storage/timetravel/timetraveltest"
)

const (
	alice proto.SessionID = 0x200000000000001
	bob   proto.SessionID = 0x300000000000002
)

var lineStart = regexp.MustCompile(`(?m)^1970\S+ `)

// expectHistory compares the history without the times of its lines. A line of want that ends with
// "..." is a prefix.
func expectHistory(t *testing.T, h History, want ...string) {
	t.Helper()
	out, err := printed(func(w io.Writer) error { return h.Run(t.Context(), w) })
	require.NoError(t, err)
	got := strings.Split(strings.TrimSpace(lineStart.ReplaceAllString(out, "")), "\n")
	for i, line := range want {
		prefix, open := strings.CutSuffix(line, "...")
		if len(got) != len(want) ||
			(got[i] != line && !(open && strings.HasPrefix(got[i], prefix))) {
			t.Fatalf("want %d lines, with %q, in\n%s", len(want), line, strings.Join(got, "\n"))
		}
	}
}

func TestHistoryOfApacheLog(t *testing.T) {
	expectHistory(t, History{Dir: goldenDir, Only: timetravel.Selection{Path: "/app/b"}},
		"2026-11-21T03:03:29...", "2026-11-21T03:03:29...", "2026-11-21T03:03:29...",
		"# Changes: 3...", "# To bring back what was deleted last: zebu restore "+goldenDir+
			" --zxid 0xf --path /app/b --deleted-until 0x10 --to SERVERS")
}

func TestHistoryOfZnodes(t *testing.T) {
	d := timetraveltest.New(t)
	d.Txn(alice, 0, proto.OpCreateSession, &proto.CreateSessionTxn{Timeout: 4000})
	d.Create(alice, "/a", false)
	d.Create(alice, "/a/old lock", true)
	d.Snapshot()
	d.Purge() // only the snapshot says who owns the lock
	d.Create(bob, "/a/b", false)
	d.Create(bob, "/ab", false)
	d.Multi(bob, timetraveltest.Delete("/a/b"),
		proto.SubTxn{Type: proto.OpError, Data: make([]byte, 4)})
	d.Txn(alice, 0, proto.OpCloseSession, nil)
	d.Txn(0, 0, proto.OpDeleteContainer, &proto.DeleteTxn{Path: "/a/c"})
	d.Multi(bob, timetraveltest.Delete("/a/b"))
	d.Txn(bob, 1, proto.OpDelete, &proto.DeleteTxn{Path: "/a"})

	audit := filepath.Join(t.TempDir(), "audit")
	timetraveltest.Write(t, audit, "2026-03-01 14:31:02,118 INFO o.a.z.a.Slf4jAuditLogger: "+
		"session=0x300000000000002\tuser=10.0.0.7,b o\x1bb\tip=10.0.0.7\toperation=delete\n"+
		"x INFO session=0x200000000000001\tuser=zookeeper\toperation=ephemeralZNodeDeletion\n")
	const byBob = `; client 10.0.0.7 user "b o\x1bb" session 0x300000000000002 opened on server 3`
	h := History{Dir: d.Path, Only: timetravel.Selection{Path: "/a", Below: true}}
	h.AuditFiles = []string{audit}
	expectHistory(
		t,
		h,
		"0x4 create /a/b acl world:anyone:cdrwa"+byBob,
		`0x7 delete "/a/old lock" (session expired); session 0x200000000000001 opened on server 2, `+
			"timeout 4s",
		"0x8 delete /a/c (empty container or expired TTL); by the leader",
		"0x9 delete /a/b (multi)"+byBob,
		"0xa delete /a"+byBob,
		"# Changes: 5. The logs range from 1970-01-01T00:00:04.000Z (0x4) to...",
		"# To bring back what was deleted last: zebu restore "+d.Path+
			" --zxid 0x8 --path /a --deleted-until 0xa --to...",
	)
	h.Only = timetravel.Selection{Path: "/a*", Since: time.Unix(5, 0), Until: time.Unix(6, 0)}
	expectHistory(t, h, "0x5 create /ab ...", "# Changes: 1...")
}

func TestHistoryWarnsAboutEndOfLog(t *testing.T) {
	d := timetraveltest.New(t)
	d.Zxid = proto.MakeZxid(1, 0)
	d.Create(alice, "/a", false)
	for epoch, want := range map[string]bool{"1": true, "2": false} {
		timetraveltest.Write(t, filepath.Join(d.Path, "version-2", "currentEpoch"), epoch)
		h := History{Dir: d.Path, Only: timetravel.Selection{Path: "/a"}, Format: Format{JSON: true}}
		out, err := printed(func(w io.Writer) error { return h.Run(t.Context(), w) })
		first, last, _ := strings.Cut(out, "\n")
		var c change
		var s historySummary
		err = errors.Join(err, json.Unmarshal([]byte(first), &c), json.Unmarshal([]byte(last), &s))
		require.NoError(t, err, "epoch %s:\n%s", epoch, out)
		assert.Equal(t, "create", c.Type, "epoch %s", epoch)
		assert.EqualValues(t, 2, *c.Server, "epoch %s", epoch)
		assert.Equal(t, want, s.MayBeUncommitted, "epoch %s", epoch)
	}
}

// writeKeyLog writes etcd transactions of which several have no effect.
func writeKeyLog(d *timetraveltest.Dir) {
	key := []byte("k\n")
	ifMissing := &pb.TxnRequest{
		Compare: []*pb.Compare{{Key: key, TargetUnion: &pb.Compare_Version{}}},
		Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{
			RequestPut: &pb.PutRequest{Key: key, Value: []byte("v"), Lease: 0xab},
		}}},
	}
	all := &pb.DeleteRangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}
	for _, m := range []mvcc.Message{&pb.LeaseGrantRequest{ID: 0xab, TTL: 5}, ifMissing, ifMissing} {
		d.Etcd(alice, mvcc.NewRecord(m))
	}
	d.Etcd(0, mvcc.NewInternalRecord(&pb.LeaseRevokeRequest{ID: 0xab}, 0))
	for _, m := range []mvcc.Message{all, &pb.PutRequest{Key: key}, all} {
		d.Etcd(bob, mvcc.NewRecord(m))
	}
}

func TestHistoryOfKeys(t *testing.T) {
	d := timetraveltest.New(t)
	writeKeyLog(d)
	audit := filepath.Join(t.TempDir(), "audit")
	line := func(second int64, ip string) string {
		return fmt.Sprintf(`{"time":%q,"msg":"user=ops\tip=%s\toperation=etcdDeleteRange\tkey=k`+
			`\trange_end=l\tresult=success"}`+"\n", time.Unix(second, 0).Format(time.RFC3339), ip)
	}
	timetraveltest.Write(t, audit, line(7, "10.0.0.7")+line(60, "10.0.0.8"))
	h := History{Dir: d.Path, Only: timetravel.Selection{Path: "k\n"}, AuditFiles: []string{audit}}
	expectHistory(
		t,
		h,
		`0x2 etcdPut "k\n" 1 bytes lease ab revision 2 (txn); through server 2`,
		`0x4 etcdDelete "k\n" lease ab revision 3 (lease expired); by the leader`,
		`0x6 etcdPut "k\n" 0 bytes revision 4; through server 3`,
		`0x7 etcdDelete "k\n" revision 5 (range prefix k); client 10.0.0.7 user ops through server 3`,
		"# Changes: 4...",
		"# To bring back...",
	)
}

func TestHistoryOfKeysAfterGap(t *testing.T) {
	d := timetraveltest.New(t)
	d.Create(alice, "/a", false)
	d.Skip(1)
	writeKeyLog(d)
	expectHistory(t, History{Dir: d.Path, Only: timetravel.Selection{Path: "k\n"}},
		"# transactions are missing between 0x1 and 0x3",
		`0x4 etcdPut "k\n" 1 bytes lease ab (txn) if the compares held;...`,
		`0x5 etcdPut "k\n" 1 bytes lease ab (txn) if the compares held;...`,
		`0x6 etcdDelete "k\n" lease ab (lease expired) if it still had the lease;...`,
		"0x7 etcdDelete prefix k if it existed;...",
		`0x8 etcdPut "k\n" 0 bytes if it was not refused;...`,
		"0x9 etcdDelete prefix k if it existed;...",
		"# Changes: 6...", "# The etcd keys before these logs are unknown...")
}

func TestDumpOfDirectory(t *testing.T) {
	d := timetraveltest.New(t)
	d.Create(alice, "/k", false)
	d.Create(alice, "/kk", false)
	d.Skip(1)
	d.Multi(alice, timetraveltest.Delete("/k/a"))
	writeKeyLog(d)
	zxids := regexp.MustCompile(`(?m)^(0x\w+|#)`)
	for want, only := range map[string]timetravel.Selection{
		"0x1 # 0x4":         {Path: "/k", Below: true},
		"# 0x6 0x7 0x9 0xa": {Path: "k\n", Until: time.Unix(10, 0)},
		"# 0xb":             {Since: time.Unix(11, 0)},
	} {
		out, err := printed(func(w io.Writer) error {
			return Logs(t.Context(), w, []string{d.Path}, Format{}, only)
		})
		if got := strings.Join(zxids.FindAllString(out, -1), " "); err != nil || got != want {
			t.Errorf("%+v: %v; want %s in\n%s", only, err, want, out)
		}
	}
	timetraveltest.Write(t, filepath.Join(d.Path, "version-2", "log.1"), "not a log of a server")
	out, err := dumpLogs(d.Path, Format{})
	assert.Error(t, err, out)
	assert.Contains(t, out, "corrupt at offset 0")
	assert.Contains(t, out, "\n0xb ")
}

func TestTimesAfterClockStep(t *testing.T) {
	d := timetraveltest.New(t)
	d.ClockError = 7200_000
	d.Create(alice, "/a", false)
	d.ClockError = 0
	d.Create(alice, "/b", false)
	const note = "# --since and --until may hide changes, because the clock went back"
	only := timetravel.Selection{Path: "/a", Until: time.Unix(10, 0)}
	expectHistory(t, History{Dir: d.Path, Only: only}, "# Changes: 0...", note+"...")
	var out strings.Builder
	err := Logs(t.Context(), &out, []string{d.Path}, Format{}, only)
	if err != nil || !strings.Contains(out.String(), note) {
		t.Errorf("got %q, %v; want %q", &out, err, note)
	}
}

func TestHistoryFindsZnodeInAnySpelling(t *testing.T) {
	d := timetraveltest.New(t)
	d.Create(alice, "/kafka/app", false)
	for _, path := range []string{"/kafka/app/", "kafka/app", "/kafka//app"} {
		h := History{Dir: d.Path, Only: timetravel.Selection{Path: path}}
		expectHistory(t, h, "0x1 create /kafka/app...", "# Changes: 1...")
	}
	h := History{Dir: d.Path, Only: timetravel.Selection{Path: "/app", Chroot: "/kafka"}}
	expectHistory(t, h, "0x1 create /kafka/app...", "# Changes: 1...", "# With the chroot...")
}

func TestHistoryRestoresWhatWasDeletedBelowThePath(t *testing.T) {
	d := timetraveltest.New(t)
	d.Create(alice, "/app", false)
	d.Multi(bob, timetraveltest.Delete("/app/a/1"))
	d.Multi(bob, timetraveltest.Delete("/app/ab"))
	for _, path := range []string{"/", "/app", "/a*"} {
		h := History{Dir: d.Path, Only: timetravel.Selection{Path: path, Below: true}}
		expectHistory(t, h, "0x1...", "0x2...", "0x3...", "# Changes: 3...",
			"# To bring back what was deleted last: zebu restore "+d.Path+
				" --zxid 0x1 --path /app --deleted-until 0x3 --to SERVERS")
	}
}

func TestHistoryTellsPasswordsApart(t *testing.T) {
	d := timetraveltest.New(t)
	var writers []journal.Entry
	for i, digest := range []string{"super:real", "super:x", "ops:a", "ops:b", "app:a", "app:a"} {
		session, ids := alice+proto.SessionID(i), []proto.ID{{Scheme: "digest", ID: digest}}
		if i == 0 {
			ids = append(ids, proto.ID{Scheme: "super"})
		}
		d.Create(session, "/a", false)
		writers = append(writers, journal.Entry{Event: journal.Event{
			Session: session.String(),
			Users:   journal.Users(ids),
			Facts:   journal.PasswordTags(ids),
		}})
	}
	source := func(context.Context) ([]journal.Entry, []string) { return writers, nil }
	h := History{Dir: d.Path, Only: timetravel.Selection{Path: "/a"}, Clients: []ClientSource{source}}
	out, err := printed(func(w io.Writer) error { return h.Run(t.Context(), w) })
	for user, want := range map[string]int{"super ": 1, "super(unproven)": 1, "ops(": 2, "app ": 2} {
		if got := strings.Count(out, "user "+user); got != want || err != nil {
			t.Errorf("got %q %d times, want %d (error %v):\n%s", user, got, want, err, out)
		}
	}
}

// TestHistoryWithLargeServerIDs covers ids of which a session id has only the lowest byte.
func TestHistoryWithLargeServerIDs(t *testing.T) {
	const line = "0x1 create /a acl world:anyone:cdrwa; session 0x200000000000001"
	for _, c := range []struct{ myid, voters, want string }{
		{"1026", "", " opened on server 1026"},
		{"1", "1 1026 3", " opened on server 1026"},
		{"1", "1 3", " opened on server 2"},
		{"2", "2 258 514", ""},
		{"1001", "", ""},
	} {
		d := timetraveltest.New(t)
		d.Create(alice, "/a", false)
		timetraveltest.Write(t, filepath.Join(d.Path, "myid"), c.myid+"\n")
		timetraveltest.Write(t, filepath.Join(d.Path, "version-2", "voters"), c.voters+"\n")
		h := History{Dir: d.Path, Only: timetravel.Selection{Path: "/a"}}
		expectHistory(t, h, line+c.want, "# Changes: 1...")
	}
}
