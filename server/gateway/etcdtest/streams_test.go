package etcdtest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"zebu/mvcc"
)

// create creates a watch.
type create = pb.WatchCreateRequest

// cancel cancels a watch. progress requests a progress notification. synced repeats that until
// there is one. quiet closes the client's side of the stream.
type (
	cancel   int64
	progress struct{}
	synced   struct{}
	quiet    struct{}
)

// reaches waits until a watch has received an event of a revision or was cancelled by a compaction.
// After such a cancellation etcd no longer answers progress requests.
type reaches struct{ watch, revision int64 }

// A script is a list of steps for a stream of watches: requests on the stream, and calls. Before
// each call, the test waits for all watches created so far. At the end all watches must exist and
// be synced, unless the client has closed its side of the stream.
var scripts = map[string][]any{
	"events": {
		&put{Key: b("a"), Value: b("0")}, &create{Key: b("a")}, &create{Key: b("a"), RangeEnd: b("c"), PrevKv: true},
		&create{Key: b("b"), Filters: []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NOPUT}},
		&create{Key: b("b"), Filters: []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NODELETE}}, &create{},
		&put{Key: b("a"), Value: b("1")}, &put{Key: b("b"), Value: b("1")}, &del{Key: b("a"), RangeEnd: b("c")}, &del{Key: b("a")}, &put{Key: b("c")},
		&txn{Success: list{putOp(&put{Key: b("a"), Value: b("2")}), putOp(&put{Key: b("b")}), delOp(&del{Key: b("c")})}},
		&pb.LeaseGrantRequest{ID: 5, TTL: 100}, &put{Key: b("b"), Lease: 5}, &put{Key: b("a"), Lease: 5}, &pb.LeaseRevokeRequest{ID: 5},
	},
	"history": {
		&put{Key: b("a"), Value: b("0")}, &put{Key: b("a"), Value: b("1")}, &put{Key: b("b"), Value: b("1")}, &del{Key: b("a")}, &put{Key: b("a")},
		&create{Key: b("a"), StartRevision: 1}, &create{Key: b("a"), StartRevision: 3, PrevKv: true}, &create{Key: b("a"), RangeEnd: b("z"), StartRevision: 2},
		&create{Key: b("b"), StartRevision: 5}, &create{Key: b("a"), StartRevision: 6}, &create{Key: b("a"), StartRevision: 8}, &put{Key: b("a")}, &put{Key: b("a")}, &put{Key: b("a")},
	},
	"refusals": {
		&create{Key: b("a"), WatchId: 7}, &create{Key: b("a"), WatchId: 7}, &create{Key: b("b"), RangeEnd: b("a")}, &create{Key: b("a"), RangeEnd: b("a")},
		&create{Key: b("a"), StartRevision: -1}, &create{Key: b("a")}, &create{Key: b("a"), WatchId: 1}, &create{Key: b("a")}, cancel(99), cancel(7), &put{Key: b("a")},
		cancel(0), &create{Key: b("a"), WatchId: 7}, &put{Key: b("a")},
	},
	"compaction": {
		&put{Key: b("a"), Value: b("0")}, &put{Key: b("a"), Value: b("1")}, &put{Key: b("a"), Value: b("2")}, &del{Key: b("a")}, &pb.CompactionRequest{Revision: 4, Physical: true},
		&create{Key: b("a"), StartRevision: 3}, &create{Key: b("a"), StartRevision: 4}, &create{Key: b("a"), StartRevision: 5, PrevKv: true}, &put{Key: b("a")},
		reaches{0, math.MaxInt64}, reaches{1, 6}, reaches{2, 6},
		&pb.CompactionRequest{Revision: 5, Physical: true}, &create{Key: b("a"), StartRevision: 5}, &put{Key: b("a")}, reaches{1, 7}, reaches{2, 7}, reaches{3, 7},
	},
	"progress": {
		progress{}, &create{Key: b("a")}, &create{Key: b("b")}, &put{Key: b("x")}, progress{}, &put{Key: b("a")}, progress{}, cancel(1), progress{}, cancel(0), progress{}, &put{Key: b("x")},
	},
	"progress waits for the future": {
		&create{Key: b("a"), StartRevision: 5}, &create{Key: b("b")}, progress{}, &put{Key: b("b")}, &put{Key: b("b")}, progress{}, &put{Key: b("a")}, &put{Key: b("a")}, progress{},
	},
	"half closed": {&create{Key: b("a")}, &create{Key: b("b")}, quiet{}, &put{Key: b("a")}, &put{Key: b("b")}},
	"fragments": {
		&create{Key: b("f"), RangeEnd: b("g"), Fragment: true}, &create{Key: b("f"), RangeEnd: b("g")},
		&put{Key: b("f1"), Value: bytes.Repeat(b("x"), 1<<20)}, &put{Key: b("f2"), Value: bytes.Repeat(b("x"), 1<<20)}, &put{Key: b("f3"), Value: bytes.Repeat(b("x"), 1<<20)},
		&create{Key: b("f"), RangeEnd: b("g"), Fragment: true, StartRevision: 1}, &create{Key: b("f"), RangeEnd: b("g"), StartRevision: 1}, synced{}, &del{Key: b("f"), RangeEnd: b("g")},
		&create{Key: b("f"), RangeEnd: b("g"), Fragment: true, StartRevision: 1, PrevKv: true},
	},
}

// watching is a stream with the responses received so far.
type watching struct {
	stream     pb.Watch_WatchClient
	responses  chan *pb.WatchResponse
	failed     chan error
	transcript []string
	// revision of the last event by watch; very large if the watch has ended
	reached  map[int64]int64
	created  int
	progress bool // whether progress notifications are recorded
}

func watch(ctx context.Context, conn *grpc.ClientConn) (*watching, error) {
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	if err != nil {
		return nil, err
	}
	w := &watching{stream: stream, reached: map[int64]int64{}, responses: make(chan *pb.WatchResponse, 1000), failed: make(chan error, 1)}
	go func() {
		for {
			r, err := stream.Recv()
			if err != nil {
				w.failed <- err
				return
			}
			w.responses <- r
		}
	}()
	return w, nil
}

// note records a response.
func (w *watching) note(r *pb.WatchResponse) {
	if answersProgress(r) && !w.progress {
		return
	}
	if r.Created {
		w.created++
	}
	if r.CompactRevision != 0 {
		w.reached[r.WatchId] = math.MaxInt64
	}
	head := fmt.Sprintf("watch %d", r.WatchId)
	if len(r.Events) == 0 {
		w.transcript = append(w.transcript, fmt.Sprintf("%s at %d created=%v canceled=%v compacted=%d %q", head, r.Header.Revision, r.Created, r.Canceled, r.CompactRevision, r.CancelReason))
		return
	}
	w.reached[r.WatchId] = r.Events[len(r.Events)-1].Kv.ModRevision
	line := head + " events"
	for _, e := range r.Events {
		s := e.String()
		line += fmt.Sprintf(" %s(%d)", s[:min(len(s), 100)], len(s))
	}
	if r.Fragment {
		line += " ..."
	}
	w.transcript = append(w.transcript, line)
}

func answersProgress(r *pb.WatchResponse) bool { return r.WatchId == mvcc.NoWatch && !r.Created }

// until records responses until fits returns true for one.
func (w *watching) until(t *testing.T, fits func(*pb.WatchResponse) bool) {
	t.Helper()
	for {
		select {
		case r := <-w.responses:
			w.note(r)
			if fits(r) {
				return
			}
		case err := <-w.failed:
			t.Fatalf("the stream failed before the awaited response: %v", err)
		case <-time.After(testTimeout):
			t.Fatal("waited too long")
		}
	}
}

// perWatch groups the responses by watch, because there is no order between watches except for
// their creation. It combines consecutive events into one line, because the distribution of events
// over messages depends on timing. It keeps fragments separate.
func (w *watching) perWatch() (lines []string) {
	var ids []string
	watches := map[string][]string{}
	for _, line := range w.transcript {
		words := strings.SplitN(line, " ", 4)
		id, what := words[1], words[2]
		transcript, known := watches[id]
		if !known {
			ids = append(ids, id)
		}
		last := len(transcript) - 1
		if what == "events" && last >= 0 && strings.Contains(transcript[last], " events ") && !strings.HasSuffix(transcript[last], "...") && !strings.HasSuffix(line, "...") {
			transcript[last] += " " + words[3]
		} else {
			transcript = append(transcript, line)
		}
		watches[id] = transcript
	}
	for _, id := range ids {
		lines = append(lines, watches[id]...)
	}
	return lines
}

// reach waits for an event. The event may have arrived before.
func (w *watching) reach(t *testing.T, to reaches) {
	t.Helper()
	for w.reached[to.watch] < to.revision {
		w.until(t, func(*pb.WatchResponse) bool { return true })
	}
}

// sync requests progress until there is a notification, which means that all watches are synced. It
// does not record the notification.
func (w *watching) sync(t *testing.T, send func(*pb.WatchRequest)) {
	t.Helper()
	again := time.NewTicker(20 * time.Millisecond)
	defer again.Stop()
	late := time.After(testTimeout)
	for {
		select {
		case r := <-w.responses:
			w.note(r)
			if answersProgress(r) {
				return
			}
		case err := <-w.failed:
			t.Fatalf("the stream failed before the answer to the progress request: %v", err)
		case <-late:
			t.Fatal("waited too long")
		case <-again.C:
			send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}})
		}
	}
}

const mark = "zzz-mark"

func play(t *testing.T, addr string, script []any) []string {
	conn := dial(t, addr)
	w, err := watch(t.Context(), conn)
	require.NoError(t, err)
	const markID = 1000
	asked := 1
	send := func(r *pb.WatchRequest) {
		require.NoError(t, w.stream.Send(r))
	}
	begin := func(r *create) {
		send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}})
	}
	// awaitCreated waits until all earlier requests have taken effect. It uses a separate watch,
	// which receives each change after all other watches.
	awaitCreated := func() {
		for w.created < asked {
			w.until(t, func(*pb.WatchResponse) bool { return true })
		}
	}
	begin(&create{Key: b(mark), WatchId: markID})
	marks := 0
	marked := func() {
		marks++
		value := fmt.Sprint(marks)
		call(t.Context(), conn, &put{Key: b(mark), Value: b(value)})
		w.until(t, func(r *pb.WatchResponse) bool {
			return r.WatchId == markID && len(r.Events) > 0 && string(r.Events[len(r.Events)-1].Kv.Value) == value
		})
	}
	open := true
	for _, step := range script {
		switch s := step.(type) {
		case synced:
			awaitCreated()
			w.sync(t, send)
		case *create:
			asked++
			begin(s)
		case cancel:
			awaitCreated()
			send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: int64(s)}}})
			if s != 99 {
				w.until(t, func(r *pb.WatchResponse) bool { return r.Canceled && r.WatchId == int64(s) })
			}
		case reaches:
			awaitCreated()
			open = false
			w.reach(t, s)
		case progress:
			awaitCreated()
			marked()
			w.progress = true
			send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}})
			// the answer to this shows that the progress request was handled
			begin(&create{Key: b("none")})
			asked++
			awaitCreated()
			marked()
			w.progress = false
		case quiet:
			awaitCreated()
			open = false
			require.NoError(t, w.stream.CloseSend())
		default:
			awaitCreated()
			require.NotRegexp(t, "^error", call(t.Context(), conn, s))
		}
	}
	awaitCreated()
	if open {
		w.sync(t, send)
	}
	marked()
	return w.perWatch()
}

func TestWatches(t *testing.T) {
	for name, script := range scripts {
		t.Run(name, func(t *testing.T) {
			both(t, func(t *testing.T, addr string) []string { return play(t, addr, script) })
		})
	}
}

func TestKeepAlive(t *testing.T) {
	both(t, func(t *testing.T, addr string) (transcript []string) {
		conn := dial(t, addr)
		call(t.Context(), conn, &pb.LeaseGrantRequest{ID: 3, TTL: 1000})
		stream, err := pb.NewLeaseClient(conn).LeaseKeepAlive(metadata.AppendToOutgoingContext(t.Context(), "hasleader", "true"))
		require.NoError(t, err)
		for _, id := range []int64{3, 4, 0, 3} {
			require.NoError(t, stream.Send(&pb.LeaseKeepAliveRequest{ID: id}))
			r, err := stream.Recv()
			require.NoError(t, err)
			transcript = append(transcript, text(r))
		}
		stream.CloseSend()
		_, err = stream.Recv()
		return append(transcript, fmt.Sprint(errors.Is(err, io.EOF)))
	})
}
