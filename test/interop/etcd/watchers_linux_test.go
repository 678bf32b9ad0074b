package etcd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"zebu/test/harness/must"
)

// link is a client's way to the server, which can be slow or frozen until isFree is closed.
type link struct {
	addr     string
	rate     int // bytes per second; 0 for no limit
	isFrozen atomic.Bool
	isFree   <-chan struct{}
}

type linkConn struct {
	net.Conn
	*link
}

func (l *link) dial(ctx context.Context, _ string) (net.Conn, error) {
	c, err := (&net.Dialer{}).DialContext(ctx, "tcp", l.addr)
	if err != nil {
		return nil, err
	}
	return linkConn{c, l}, c.(*net.TCPConn).SetReadBuffer(128 << 10)
}

func (c linkConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.isFrozen.Load() {
		<-c.isFree
	} else if c.rate > 0 {
		select {
		case <-time.After(time.Duration(n) * time.Second / time.Duration(c.rate)):
		case <-c.isFree:
		}
	}
	return n, err
}

// connect returns a gRPC connection that buffers little, so that the server holds what is unread.
func (l *link) connect(t *testing.T) *grpc.ClientConn {
	conn := must.Get(grpc.NewClient("passthrough:///"+l.addr, grpc.WithContextDialer(l.dial),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(64<<10), grpc.WithStaticConnWindowSize(1<<20),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(64<<20))))(t)
	t.Cleanup(func() { conn.Close() })
	return conn
}

// watcher watches one key, and checks that it gets each version of it.
type watcher struct {
	link     *link
	request  *pb.WatchCreateRequest
	stream   pb.Watch_WatchClient // nil for JSON
	receive  func() (*pb.WatchResponse, error)
	version  atomic.Int64 // of the last event
	progress atomic.Int64 // the number of progress replies
	ended    atomic.Pointer[error]
}

var errWatchCompacted = errors.New("the watch is cancelled by a compaction")

func (w *watcher) openGRPC(t *testing.T, conn *grpc.ClientConn) {
	w.stream = must.Get(pb.NewWatchClient(conn).Watch(t.Context()))(t)
	create := &pb.WatchRequest_CreateRequest{CreateRequest: w.request}
	require.NoError(t, w.stream.Send(&pb.WatchRequest{RequestUnion: create}))
	w.receive = w.stream.Recv
}

func (w *watcher) openJSON(t *testing.T) {
	body := must.Get(json.Marshal(map[string]any{"create_request": w.request}))(t)
	request := must.Get(http.NewRequestWithContext(t.Context(), http.MethodPost,
		"http://"+w.link.addr+"/v3/watch", strings.NewReader(string(body))))(t)
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) {
		return w.link.dial(ctx, addr)
	}
	response := must.Get((&http.Transport{DialContext: dial}).RoundTrip(request))(t)
	t.Cleanup(func() { response.Body.Close() })
	lines := json.NewDecoder(response.Body)
	w.receive = func() (*pb.WatchResponse, error) {
		type keyValue struct {
			Version int64 `json:",string"`
			Value   []byte
		}
		var line struct {
			Result struct {
				Created, Canceled bool
				CompactRevision   int64 `json:"compact_revision,string"`
				Events            []struct {
					Kv     keyValue
					PrevKv keyValue `json:"prev_kv"`
				}
			}
		}
		err := lines.Decode(&line)
		got := line.Result
		r := &pb.WatchResponse{
			Created:         got.Created,
			Canceled:        got.Canceled,
			CompactRevision: got.CompactRevision,
		}
		for _, e := range got.Events {
			r.Events = append(r.Events, &mvccpb.Event{
				Kv:     &mvccpb.KeyValue{Version: e.Kv.Version, Value: e.Kv.Value},
				PrevKv: &mvccpb.KeyValue{Version: e.PrevKv.Version, Value: e.PrevKv.Value},
			})
		}
		return r, err
	}
}

// valueOf returns a value that shows its version.
func valueOf(version int64, size int) []byte {
	value := make([]byte, size)
	value[size-1] = byte(version)
	return value
}

func isVersion(kv *mvccpb.KeyValue, version int64, size int) bool {
	return kv != nil && kv.Version == version && len(kv.Value) == size &&
		kv.Value[size-1] == byte(version)
}

// read receives events with values of a size until the watch ends.
func (w *watcher) read(size int) {
	var err error
	for err == nil {
		var r *pb.WatchResponse
		r, err = w.receive()
		if err == nil {
			err = w.check(r, size)
		}
	}
	w.ended.Store(&err)
}

func (w *watcher) check(r *pb.WatchResponse, size int) error {
	switch {
	case r.CompactRevision != 0:
		return errWatchCompacted
	case r.Canceled:
		return fmt.Errorf("the watch is cancelled: %s", r.CancelReason)
	case len(r.Events) == 0:
		w.progress.Add(1)
	}
	for _, e := range r.Events {
		last := w.version.Load()
		if !isVersion(e.Kv, last+1, size) || (w.request.PrevKv && !isVersion(e.PrevKv, last, size)) {
			return fmt.Errorf("a wrong event of version %d follows version %d", e.Kv.Version, last)
		}
		w.version.Add(1)
	}
	return nil
}

func (w *watcher) err() error {
	if err := w.ended.Load(); err != nil {
		return *err
	}
	return nil
}
