package gateway

import (
	"context"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/status"

	"zebu/mvcc"
	"zebu/server/admission"
	"zebu/server/gateway/internal/budget"
)

// longSelection is the time from which the selection of keys counts as costly.
const longSelection = time.Millisecond

// clientOf returns the connection of a call as the scheduler knows it. It returns nil if the call
// has no connection.
func (s *Server) clientOf(ctx context.Context) *admission.Client {
	r, ok := ctx.Value(reservationKey{}).(*budget.Reservation)
	if !ok {
		r = s.newReservation(ctx)
	}
	if r == nil {
		return nil
	}
	return &r.Conn().Admission
}

// work is the making of one answer. When that has become costly, it goes on only in turns.
type work struct {
	ctx     context.Context
	turns   *admission.Scheduler
	client  *admission.Client // nil if it takes no turns
	reading admission.Reading
	cost    int // since the last check of the turn
}

func (s *Server) startWork(ctx context.Context) work {
	w := work{ctx: ctx, turns: s.Admission, client: s.clientOf(ctx)}
	if w.client != nil {
		w.reading = s.Admission.NewReading(w.client)
	}
	return w
}

// add is called before size bytes are added to the answer, and with 0 while a costly answer is
// filled; see [mvcc.Read.Answer]. The caller must hold no lock.
func (w *work) add(size int) error {
	w.cost += size
	isCheap := size > 0 && w.cost <= admission.CheapRead
	if isCheap || w.client == nil {
		return nil
	}
	w.cost = 0
	return w.awaitAdmission()
}

func (w *work) awaitAdmission() error {
	if err := w.reading.Continue(w.ctx); err != nil {
		return status.FromContextError(err).Err()
	}
	return nil
}

func (w *work) end() {
	if w.client != nil {
		w.reading.Pause()
		w.turns.Served(w.client)
	}
}

// inTurns calls read for [makeAnswer], and lets it take turns. It asks for memory first, so a
// request that must wait for that does not wait for a turn before.
func inTurns[T any](
	ctx context.Context, s *Server, read func(grow func(int) error) (T, error),
	grow func(int) error,
) (T, error) {
	w := s.startWork(ctx)
	defer w.end()
	return read(func(size int) error {
		if err := grow(size); err != nil {
			return err
		}
		return w.add(size)
	})
}

// maySelectMany reports whether a request can take long to select its keys.
func maySelectMany(r mvcc.Message) bool {
	switch r := r.(type) {
	case *pb.RangeRequest:
		return len(r.RangeEnd) > 0
	case *pb.TxnRequest:
		return true
	}
	return false
}

// selectInTurn is [Server.readState] for such a request. A step of a selection holds up all
// writes, and cannot be interrupted. So a busy client needs a turn before it begins.
func (s *Server) selectInTurn(
	ctx context.Context, r mvcc.Message, f func(*mvcc.Store) error,
) error {
	w := s.startWork(ctx)
	defer w.reading.Pause()
	if w.client != nil && s.Admission.IsBusy(w.client) {
		if err := w.awaitAdmission(); err != nil {
			return err
		}
	}
	if comparesValues(r) { // only now, or a busy client would keep all slots while it waits
		if err := s.awaitCompareSlot(ctx); err != nil {
			return err
		}
		defer func() { <-s.comparing }()
	}
	return s.readState(func(state *mvcc.Store) error {
		start := time.Since(processStart)
		err := f(state)
		if w.client != nil && time.Since(processStart)-start >= longSelection {
			s.Admission.MarkBusy(w.client)
		}
		return err
	})
}

// maxComparing limits the read-only transactions that compare values at the same time. Each may
// occupy a thread. They cannot use [mvcc.Read.LimitReads], because they hold the state lock: the
// event loop would wait for all other clients' reads.
const maxComparing = 32

func comparesValues(r mvcc.Message) bool {
	txn, _ := r.(*pb.TxnRequest)
	return slices.ContainsFunc(txn.GetCompare(), func(c *pb.Compare) bool {
		return c.GetTarget() == pb.Compare_VALUE
	})
}

func (s *Server) awaitCompareSlot(ctx context.Context) error {
	select {
	case s.comparing <- struct{}{}:
		return nil
	case <-time.After(s.RequestTimeout):
		return rpctypes.ErrGRPCTimeout
	case <-ctx.Done():
		return ctx.Err()
	}
}

// selectMore makes a step of a selection after the first. Such a selection is costly, even if each
// step is short.
func (s *Server) selectMore(
	ctx context.Context, r mvcc.Message, step func(*mvcc.Store) error,
) error {
	if err := ctx.Err(); err != nil {
		return status.FromContextError(err).Err()
	}
	if client := s.clientOf(ctx); client != nil {
		s.Admission.MarkBusy(client)
	}
	return s.read(ctx, r, step)
}
