package gateway

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"zebu/internal/monitor/journal"
)

// tooLargeError refuses a response that exceeds the limit even if it is the only one.
type tooLargeError struct {
	size, limit int64
	isWhole     bool // size is that of the whole response, and not of its first parts
}

func (s *Server) tooLarge(size int64, isWhole bool) error {
	return &tooLargeError{size, s.MaxUnread, isWhole}
}

// Error implements error.
func (e *tooLargeError) Error() string { return e.GRPCStatus().String() }

// GRPCStatus returns what the client gets.
func (e *tooLargeError) GRPCStatus() *status.Status {
	return status.Newf(codes.ResourceExhausted, "etcdserver: the response is larger than %d MiB: "+
		"request it in parts, with a limit", e.limit>>20)
}

// neededMiB returns the limits that would serve the response. Responses get a quarter of Go's
// limit, which is nine tenths of a container's.
func (e *tooLargeError) neededMiB() (container, goLimit int64) {
	goLimit = 4 * (e.size>>20 + 1)
	return goLimit*10/9 + 1, goLimit
}

// recordTooLarge records a call if its response was too large. No health check shows that, and a
// client such as kube-apiserver can do nothing but repeat the call.
func (s *Server) recordTooLarge(ctx context.Context, fullMethod string, request any, err error) {
	if applied, ok := errors.AsType[*appliedError](err); ok {
		err = applied.cause
	}
	e, ok := errors.AsType[*tooLargeError](err)
	if !ok && status.Code(err) == codes.ResourceExhausted &&
		strings.Contains(err.Error(), "the response is larger") { // too many keys, or JSON
		e = &tooLargeError{size: s.MaxUnread, limit: s.MaxUnread}
	} else if !ok {
		return
	}
	client, method := clientOf(ctx), path.Base(fullMethod)
	what, keys := describeRequest(withoutCompares(request))
	events := s.JournalOptions.Journal
	events.RecordRepeated(journal.Memory, client, method+what, func() journal.Event {
		users, facts := s.usersOf(ctx), map[string]string{"operation": method}
		need, limit := "it needs more than the %[2]d MiB that responses may use", ""
		if e.isWhole {
			container, goLimit := e.neededMiB()
			need = "it needs %d MiB, and responses may use %d MiB"
			limit = fmt.Sprintf(" to at least %d MiB (GOMEMLIMIT=%dMiB)", container, goLimit)
			facts["memoryLimitMiB"] = strconv.FormatInt(container, 10)
		}
		return journal.Event{
			Text: fmt.Sprintf("the response to etcd %s%s from %s was refused: %s. Raise the memory "+
				"limit%s, or read it in pages", method, what, journal.Who(client, users),
				fmt.Sprintf(need, e.size>>20+1, e.limit>>20), limit),
			Etcd:  true,
			Users: users,
			Paths: keys,
			Facts: facts,
		}
	})
}

// withoutCompares makes the description of a transaction name an operation, which has a response.
func withoutCompares(request any) any {
	if txn, ok := request.(*pb.TxnRequest); ok {
		return &pb.TxnRequest{Success: slices.Concat(txn.Success, txn.Failure)}
	}
	return request
}
