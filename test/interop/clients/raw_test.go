package clients

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sort"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// rawCase is a test that sends frames which no client library sends, and records the answers. The
// records of Apache ZooKeeper and zebu must be equal. If they differ, knownDifference says
// why.
type rawCase struct {
	name            string
	run             func(x *rawRun)
	knownDifference string
	// anyZxid, if set, says why zxids may differ.
	anyZxid string
}

var relativeZxid = regexp.MustCompile(`z\+\d+`)

// rawRun is a run of one case on one server.
type rawRun struct {
	addr      string
	base      proto.Zxid // the server's zxid at the start of the case
	startTime time.Time
	lines     []string
	conns     []*peertest.RawClient
	err       error
	skipped   []proto.OpCode // requests that are not sent
}

func (run *rawRun) logf(format string, args ...any) {
	run.lines = append(run.lines, fmt.Sprintf(format, args...))
}

// fail ends the case because of an error in the test itself.
func (run *rawRun) fail(err error) {
	if run.err == nil {
		run.err = err
	}
}

// dial opens a connection without a handshake.
func (run *rawRun) dial() *peertest.RawClient {
	w, err := peertest.DialRaw(run.addr)
	if err != nil {
		run.fail(err)
		return nil
	}
	run.conns = append(run.conns, w)
	return w
}

// session opens a connection with a new session.
func (run *rawRun) session() *peertest.RawClient {
	w, err := peertest.ConnectRaw(run.addr, 10*time.Second)
	if err != nil {
		run.fail(err)
		return nil
	}
	run.conns = append(run.conns, w)
	return w
}

// zxid formats a zxid relative to the start of the case. Zxids of earlier cases become "old".
func (run *rawRun) zxid(z proto.Zxid) string {
	switch {
	case z <= 0:
		return fmt.Sprint(int64(z))
	case z < run.base:
		return "old"
	}
	return fmt.Sprintf("z%+d", int64(z-run.base))
}

func (run *rawRun) millis(m proto.Millis) string {
	switch at := time.UnixMilli(int64(m)); {
	case m == 0:
		return "0"
	case at.Before(run.startTime.Add(-time.Second)):
		return "past"
	case at.After(time.Now().Add(time.Second)):
		return fmt.Sprintf("future(%d)", m)
	}
	return "now"
}

func (run *rawRun) owner(s proto.SessionID) string {
	for i, w := range run.conns {
		if s != 0 && w.ConnectResponse.SessionID == s {
			return fmt.Sprintf("conn%d", i)
		}
	}
	return fmt.Sprint(int64(s))
}

func (run *rawRun) stat(s proto.Stat) string {
	return fmt.Sprintf("[cz=%s mz=%s ct=%s mt=%s v=%d cv=%d av=%d eo=%s dl=%d nc=%d pz=%s]", run.zxid(s.Czxid), run.zxid(s.Mzxid),
		run.millis(s.Ctime), run.millis(s.Mtime), s.Version, s.Cversion, s.Aversion, run.owner(s.EphemeralOwner), s.DataLength,
		s.NumChildren, run.zxid(s.Pzxid))
}

// exchange sends one request with a normal xid. It records the reply and all events before it.
func (run *rawRun) exchange(w *peertest.RawClient, what string, op proto.OpCode, body peertest.Record) {
	if run.err != nil || slices.Contains(run.skipped, op) {
		return
	}
	if _, err := w.Send(op, body); err != nil {
		run.logf("%s => closed", what)
		return
	}
	run.collect(w, what, op)
}

// collect records events and one reply.
func (run *rawRun) collect(w *peertest.RawClient, what string, op proto.OpCode) {
	for {
		f, err := w.ReadReply()
		if err != nil {
			run.logf("%s => %s", what, describeReadError(err))
			return
		}
		if f.Xid == proto.XidWatcherEvent {
			run.logf("%s: %s", what, run.event(f))
			continue
		}
		run.logf("%s => xid=%d zxid=%s err=%v %s", what, f.Xid-w.Xid, run.zxid(f.Zxid), f.Err, run.body(op, f))
		return
	}
}

// describeReadError distinguishes a closed connection from a timeout.
func describeReadError(err error) string {
	var t net.Error
	if errors.As(err, &t) && t.Timeout() {
		return "silence"
	}
	return "closed"
}

func (run *rawRun) event(f peertest.Reply) string {
	var e proto.WatcherEvent
	d := proto.NewDecoder(f.Body)
	e.Decode(&d)
	return fmt.Sprintf("event %d state %d %s zxid=%s err=%v left=%d", e.Type, e.State, e.Path, run.zxid(f.Zxid), f.Err, d.Remaining())
}

// body describes the body of a reply, including unexpected bytes at its end.
func (run *rawRun) body(op proto.OpCode, f peertest.Reply) string {
	if f.Err != proto.OK || len(f.Body) == 0 {
		return fmt.Sprintf("body=%x", f.Body)
	}
	d := proto.NewDecoder(f.Body)
	s := run.record(op, &d)
	if d.Err() != nil || d.Remaining() != 0 {
		s += fmt.Sprintf(" (%v, left %d)", d.Err(), d.Remaining())
	}
	return s
}

func (run *rawRun) record(op proto.OpCode, d *proto.Decoder) string {
	switch op {
	case proto.OpCreate, proto.OpSync:
		return d.Str()
	case proto.OpCreate2, proto.OpCreateContainer, proto.OpCreateTTL:
		var r proto.Create2Response
		r.Decode(d)
		return r.Path + " " + run.stat(r.Stat)
	case proto.OpExists, proto.OpSetData, proto.OpSetACL:
		var s proto.Stat
		s.Decode(d)
		return run.stat(s)
	case proto.OpGetData:
		var r proto.GetDataResponse
		r.Decode(d)
		return fmt.Sprintf("%q(%t) %s", r.Data, r.Data == nil, run.stat(r.Stat))
	case proto.OpGetACL:
		var r proto.GetACLResponse
		r.Decode(d)
		return fmt.Sprintf("%v %s", r.ACL, run.stat(r.Stat))
	case proto.OpGetChildren, proto.OpGetEphemerals:
		var r proto.StringsResponse
		r.Decode(d)
		sort.Strings(r.Strings)
		return fmt.Sprintf("%q", r.Strings)
	case proto.OpGetChildren2:
		var r proto.GetChildren2Response
		r.Decode(d)
		sort.Strings(r.Children)
		return fmt.Sprintf("%q %s", r.Children, run.stat(r.Stat))
	case proto.OpMulti, proto.OpMultiRead:
		return run.multi(d)
	case proto.OpWhoAmI:
		var r proto.WhoAmIResponse
		r.Decode(d)
		sort.Slice(r.ClientInfo, func(i, j int) bool { return r.ClientInfo[i].AuthScheme < r.ClientInfo[j].AuthScheme })
		return fmt.Sprint(r.ClientInfo)
	}
	rest := d.Rest()
	for d.Remaining() > 0 {
		d.Byte()
	}
	return fmt.Sprintf("body=%x", rest)
}

func (run *rawRun) multi(d *proto.Decoder) string {
	var all []string
	for d.Err() == nil {
		var h proto.MultiHeader
		h.Decode(d)
		s := fmt.Sprintf("{%d %t %d", h.Op, h.Done, h.Err)
		switch {
		case h.Done:
			return strings.Join(append(all, s+"}"), " ")
		case h.Op == proto.OpError:
			s += fmt.Sprintf(" %v", proto.ErrCode(d.Int32()))
		case h.Op == proto.OpDelete || h.Op == proto.OpCheck:
		default:
			s += " " + run.record(h.Op, d)
		}
		all = append(all, s+"}")
	}
	return strings.Join(all, " ")
}

// recordZxids records how many zxids the requests so far have used.
func (run *rawRun) recordZxids(control *peertest.RawClient) {
	if run.err != nil {
		return
	}
	f, err := control.Call(proto.OpSync, &proto.PathRequest{Path: "/"})
	if err != nil {
		run.fail(err)
		return
	}
	run.logf("the server is at %s", run.zxid(f.Zxid))
}

// runRaw runs a case and returns the recorded lines.
func runRaw(t *testing.T, c rawCase, addr string) []string {
	t.Helper()
	control, err := peertest.ConnectRaw(addr, 30*time.Second)
	require.NoError(t, err)
	defer control.Close()
	f, err := control.Call(proto.OpSync, &proto.PathRequest{Path: "/"})
	require.NoError(t, err)
	x := &rawRun{addr: addr, base: f.Zxid, startTime: time.Now()}
	defer func() {
		for _, w := range x.conns {
			w.Close()
		}
		// Close the session now, so that it does not expire during a later case.
		_, _ = control.Call(proto.OpCloseSession, nil) // the result does not matter
	}()
	c.run(x)
	if x.err != nil {
		t.Fatalf("%v; so far:\n%s", x.err, strings.Join(x.lines, "\n"))
	}
	// Close the sessions that the case has left open, for the same reason.
	for _, w := range x.conns {
		if w.ConnectResponse.SessionID != 0 {
			endSession(addr, w)
		}
	}
	return x.lines
}

// endSession closes a session, even if its connection is closed already.
func endSession(addr string, w *peertest.RawClient) {
	w.Close()
	w.LastZxid = 0
	if again, err := peertest.ResumeRaw(addr, w); err == nil {
		_, _ = again.Call(proto.OpCloseSession, nil) // the session may be closed already
		again.Close()
	}
}

// TestRawProtocol compares the answers of both servers to unusual requests, frame by frame.
func TestRawProtocol(t *testing.T) {
	factories := peertest.BothFactories(t)
	var addrs [2]string
	for i, m := range factories {
		c := peers.Config{Dir: filepath.Join(t.TempDir(), fmt.Sprint(i)), Extra: []string{"minSessionTimeout=1000", "maxSessionTimeout=60000"}, Properties: peertest.Properties}
		addrs[i] = peertest.StartServer(t, m, c).Addr
	}
	cases := rawCases()
	// The cases with deliberate differences come last, because some of them damage Apache
	// ZooKeeper.
	sort.SliceStable(cases, func(i, j int) bool { return cases[i].knownDifference == "" && cases[j].knownDifference != "" })
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			var got [2][]string
			for i := range factories {
				got[i] = runRaw(t, c, addrs[i])
			}
			if os.Getenv("INTEROP_SHOW") != "" {
				t.Logf("on %s:\n%s", factories[0].Name(), strings.Join(got[0], "\n"))
			}
			compareRaw(t, c, factories, got)
		})
	}
}

func compareRaw(t *testing.T, c rawCase, factories [2]peers.Factory, got [2][]string) {
	same := true
	for i := range max(len(got[0]), len(got[1])) {
		line := func(j int) string {
			switch {
			case i >= len(got[j]):
				return "(nothing)"
			case c.anyZxid != "":
				return relativeZxid.ReplaceAllString(got[j][i], "z")
			}
			return got[j][i]
		}
		if line(0) == line(1) {
			continue
		}
		same = false
		report := t.Errorf
		if c.knownDifference != "" {
			report = t.Logf
		}
		report("\n  %-13s %s\n  %-13s %s", factories[0].Name(), line(0), factories[1].Name(), line(1))
	}
	if same && c.knownDifference != "" && factories[0] != factories[1] {
		t.Errorf("no difference, though one is documented: %s", c.knownDifference)
	}
}

// i32 and i64 encode big-endian integers. str encodes a Jute string.
func i32(v int32) []byte { return binary.BigEndian.AppendUint32(nil, uint32(v)) }
func i64(v int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(v)) }

func str(s string) []byte { return append(i32(int32(len(s))), s...) }
