package gateway

import (
	"context"
	"errors"
	"io"
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"zebu/mvcc"
	"zebu/server/gateway/internal/budget"
	"zebu/server/internal/watchbudget"
)

// watchServer is etcd's Watch service.
type watchServer struct {
	*Server
	acceptsFrames bool // only gRPC streams do
}

// watchStream is a client's stream with its watches. One goroutine sends responses, and another
// receives the client's requests.
type watchStream struct {
	*watchServer
	stream  pb.Watch_WatchServer
	watches Watches
	guard   *watchGuard
	// client is an empty reservation on the client's connection; nil inside the process.
	client *budget.Reservation

	// mu guards the fields below. A goroutine also holds it while it sends.
	mu         fairLock
	requested  int // number of requests to create a watch
	handled    int // number of those that have been answered, rejections included
	rejections []rejection
	over       bool // nothing more may be sent
}

// fairLock is a lock for long waits, which goes to the goroutine that has waited longest. Its
// capacity is 1.
type fairLock chan struct{}

func (l fairLock) Lock()   { l <- struct{}{} }
func (l fairLock) Unlock() { <-l }

// rejection is the answer to a create request that was refused here. It must be sent in order,
// because clients match answers with create requests by their order.
type rejection struct {
	after  int // number of create requests to answer first
	reason string
}

// Watch implements pb.WatchServer.
func (s *watchServer) Watch(stream pb.Watch_WatchServer) error {
	ws := &watchStream{
		watchServer: s,
		stream:      stream,
		watches:     s.Node.OpenWatches(),
		mu:          make(fairLock, 1),
	}
	ctx, cancel := context.WithCancelCause(stream.Context())
	ws.guard = &watchGuard{
		Server:  s.Server,
		ctx:     ctx,
		end:     cancel,
		watches: ws.watches,
		mu:      make(fairLock, 1),
		byID:    map[int64]*guardedWatch{},
	}
	ws.guard.follow()
	defer cancel(nil)
	if s.acceptsFrames {
		ws.client = s.newReservation(ctx)
	}
	if ws.client != nil {
		defer ws.client.Conn().AddWatches(ws.watches)()
	}
	go func() {
		err := ws.receive()
		if errors.Is(err, io.EOF) {
			<-stream.Context().Done() // the client may close its side and still receive events
		} else {
			cancel(err)
		}
		ws.watches.Close()
		ws.guard.close()
	}()
	err := ws.send(ctx)
	ws.mu.Lock()
	ws.over = true
	ws.mu.Unlock()
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	if errors.Is(err, context.Canceled) {
		err = rpctypes.ErrGRPCWatchCanceled
	}
	return err
}

func (ws *watchStream) receive() error {
	for {
		r, err := ws.stream.Recv()
		if err != nil {
			return err
		}
		// A client that does not read blocks this lock. Then no more of its requests are handled,
		// so answers cannot accumulate.
		ws.mu.Lock()
		if _, ok := r.RequestUnion.(*pb.WatchRequest_CreateRequest); ok {
			ws.requested++
		}
		ws.mu.Unlock()
		switch u := r.RequestUnion.(type) {
		case *pb.WatchRequest_CreateRequest:
			err = ws.create(u.CreateRequest)
		case *pb.WatchRequest_CancelRequest:
			ws.watches.Cancel(u.CancelRequest.WatchId)
		case *pb.WatchRequest_ProgressRequest:
			ws.watches.Progress()
		}
		if err != nil {
			return err
		}
	}
}

func (ws *watchStream) create(r *pb.WatchCreateRequest) error {
	if len(r.Key) == 0 {
		r.Key = []byte{0} // the smallest key
	}
	permit := func() error { return ws.permit(ws.stream.Context(), r) }
	err := ws.outlastStall(ws.requested > 1, permit)
	if err == errNoState { // this server has no state now, but another one may have it
		return errNotJoined
	}
	// For a negative start revision Create returns the error, even if the client has no permission.
	switch {
	case err != nil && !isDenied(err):
		return err
	case err != nil && r.StartRevision >= 0:
		return ws.reject(err)
	}
	ws.guard.create(r)
	return nil
}

// isDenied reports whether err says that the client has no permission.
func isDenied(err error) bool {
	return err == rpctypes.ErrGRPCPermissionDenied || err == rpctypes.ErrGRPCInvalidAuthToken ||
		err == rpctypes.ErrGRPCAuthOldRevision || err == rpctypes.ErrGRPCUserEmpty
}

// reject answers a create request for which the client has no permission.
func (ws *watchStream) reject(why error) error {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.rejections = append(ws.rejections, rejection{ws.requested - 1, why.Error()})
	return ws.sendRejections()
}

// sendRejections sends each rejection once all earlier create requests are answered. The caller
// holds mu.
func (ws *watchStream) sendRejections() error {
	for len(ws.rejections) > 0 && ws.rejections[0].after == ws.handled && !ws.over {
		r := &pb.WatchResponse{
			Header:       ws.header(),
			WatchId:      mvcc.NoWatch,
			Created:      true,
			Canceled:     true,
			CancelReason: ws.rejections[0].reason,
		}
		ws.rejections = ws.rejections[1:]
		ws.handled++
		if err := ws.sendMessage(r, nil, 0); err != nil {
			return err
		}
	}
	return nil
}

// send sends responses until an error occurs, and returns the error.
func (ws *watchStream) send(ctx context.Context) error {
	if ws.client.IsJSON() {
		ws.watches.UseJSON(watchbudget.JSON{
			MaxSize: int(min(ws.MaxUnread/budget.JSONCost, math.MaxInt32)),
			Copies:  budget.JSONCost - 1,
		})
	}
	for {
		list, err := ws.watches.Next(ctx)
		if err != nil {
			return err
		}
		for i := range list {
			if err := ws.sendResponse(&list[i]); err != nil {
				return err
			}
		}
	}
}

func (ws *watchStream) sendResponse(d *mvcc.WatchResponse) error {
	d, err := ws.guard.filter(d)
	if d == nil {
		return err
	}
	head := &pb.WatchResponse{
		Header:          &pb.ResponseHeader{},
		WatchId:         d.Watch,
		Created:         d.Created,
		Canceled:        d.Canceled,
		CompactRevision: d.CompactRevision,
		CancelReason:    d.Reason,
	}
	ws.fill(head.Header)
	head.Header.Revision = d.Revision
	ws.sampleEvents(ws.stream.Context(), d)
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if err := ws.sendEvents(head, d); err != nil {
		return err
	}
	if d.Created {
		ws.handled++
		return ws.sendRejections()
	}
	return nil
}

func (ws *watchStream) sendEvents(head *pb.WatchResponse, d *mvcc.WatchResponse) error {
	if d.Fragment && len(d.Events) > 1 {
		whole := *head
		whole.Events = d.Events
		if limit := min(ws.MaxRequestBytes+requestOverhead, maxFragment); whole.Size() >= limit {
			return ws.sendFragments(head, d.Events, limit)
		}
	}
	return ws.sendMessage(head, d.Events, d.Bytes)
}

// sendMessage sends events of about size bytes. The node counts their memory only until the next
// call of Next, so it returns when the client has read them. Small ones can go ahead, because
// gRPC's flow control limits them.
func (ws *watchStream) sendMessage(head *pb.WatchResponse, events []*mvccpb.Event, size int) error {
	if !ws.acceptsFrames {
		head.Events = events
		return ws.stream.SendMsg(head)
	}
	message, isLarge := &answer{message: head}, size > watchbudget.SmallResponse
	if isLarge {
		encoded, release := ws.shared.ofLarge(events)
		defer release()
		message.message = &frame{head, encoded}
	} else if len(events) > 0 {
		message.message = &frame{head, ws.shared.ofSmall(events)}
	}
	if ws.client == nil || (!isLarge && !ws.client.IsJSON()) {
		return ws.stream.SendMsg(message)
	}
	var sent <-chan struct{}
	message.reserved, sent = ws.client.NewReceipt()
	if err := ws.stream.SendMsg(message); err != nil {
		return err
	}
	// gRPC keeps the message even if the server ends the stream, so only the client ends this wait.
	ctx := transportContext(ws.stream.Context())
	select {
	case <-sent:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// transportContext returns gRPC's own context of a stream, which [openStream] has replaced.
func transportContext(ctx context.Context) context.Context {
	s, ok := grpc.ServerTransportStreamFromContext(ctx).(interface{ Context() context.Context })
	if ok {
		return s.Context()
	}
	return ctx
}

// maxFragment is the size of the largest message that gRPC clients outside Go accept by default.
const maxFragment = 4 << 20

// sendFragments sends events in several messages. Each is smaller than limit bytes, unless a single
// event is larger.
func (ws *watchStream) sendFragments(
	head *pb.WatchResponse, events []*mvccpb.Event, limit int,
) error {
	for len(events) > 0 {
		part := *head
		part.Fragment = true
		size := part.Size()
		n := 0
		for n < len(events) {
			// This adds the same number of bytes as in part.Size: the event, its length and its
			// tag.
			e := &pb.WatchResponse{Events: events[n : n+1]}
			size += e.Size()
			if n > 0 && size >= limit {
				break
			}
			n++
		}
		part.Fragment = n < len(events)
		if err := ws.sendMessage(&part, events[:n], limit); err != nil {
			return err
		}
		events = events[n:]
	}
	return nil
}
