package clients

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/internal/monitor/traffic"
	"zebu/proto"
	"zebu/replica"
)

type body interface{ Append([]byte) []byte }

// inMulti returns an operation as the part of a multi.
func inMulti(op proto.OpCode, b body) string {
	return string(b.Append((&proto.MultiHeader{Op: op}).Append(nil)))
}

func TestPathsOfRequests(t *testing.T) {
	acl := []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "world", ID: "anyone"}}}
	encode := func(b body) string { return string(b.Append(nil)) }
	sequential := &proto.CreateRequest{Path: "/q", ACL: acl, Flags: proto.PersistentSequential}
	check := inMulti(proto.OpCheck, &proto.PathVersion{Path: "/checked"})
	end := encode(&proto.MultiHeader{Op: -1, Done: true, Err: -1})
	set := inMulti(proto.OpSetData, &proto.SetDataRequest{Path: "/set"})
	read := encode(&proto.PathWatchRequest{Path: "/a"})

	for name, test := range map[string]struct {
		op        proto.OpCode
		body      string
		inTraffic traffic.Target
		inTrace   string
	}{
		"read":           {proto.OpGetData, read, traffic.Target{Name: "/a"}, "/a"},
		"ping":           {proto.OpPing, read, traffic.Target{}, ""},
		"end of session": {proto.OpCloseSession, read, traffic.Target{}, ""},
		"truncated":      {proto.OpGetData, read[:5], traffic.Target{}, ""},
		"empty path": {
			proto.OpExists, encode(&proto.PathWatchRequest{}), traffic.Target{}, "",
		},
		"relative path": {
			proto.OpExists, encode(&proto.PathWatchRequest{Path: "a"}), traffic.Target{}, "",
		},
		"only a check": {
			proto.OpMulti, check + end, traffic.Target{Name: "/checked"}, "/checked",
		},
		"write and check": {proto.OpMulti, set + check + end, traffic.Target{Name: "/set"}, "/set"},
		"truncated multi": {
			proto.OpMulti, check + set[:len(set)-1], traffic.Target{Name: "/checked"}, "/checked",
		},
		"several reads": {
			proto.OpMultiRead, inMulti(proto.OpGetData, &proto.PathWatchRequest{Path: "/a"}) + end,
			traffic.Target{Name: "/a"}, "/a",
		},
		"sequential node": {
			proto.OpCreate, encode(sequential), traffic.Target{Name: "/q", IsPrefix: true}, "/q",
		},
		"watches of children": {
			proto.OpSetWatches, encode(&proto.SetWatches{ChildWatches: []string{"/c", "/d"}}),
			traffic.Target{Name: "/c"}, "",
		},
	} {
		req := &replica.Request{Op: test.op, Body: []byte(test.body)}
		if got := targetOf(req); got != test.inTraffic {
			t.Errorf("%s: the traffic shows %+v, want %+v", name, got, test.inTraffic)
		}
		if got := tracedPath(req); got != test.inTrace {
			t.Errorf("%s: an incident shows %q, want %q", name, got, test.inTrace)
		}
	}
}

func TestPathQueue(t *testing.T) {
	var q pathQueue
	long := "/" + strings.Repeat("x", 1000)
	q.push("/first")
	for range 1000 {
		q.push(long)
		q.push("/first")
		for _, want := range []string{"/first", long[:maxQueuedPath]} {
			require.Equal(t, want, string(q.pop()))
		}
	}
	if most := 4 * maxQueuedPath; len(q.buf) > most {
		t.Errorf("the queue keeps %d bytes, want at most %d", len(q.buf), most)
	}
	q.pop()
	if got := q.pop(); got != nil {
		t.Errorf("an empty queue returns %q, want nothing", got)
	}
}
