package gateway

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"zebu/internal/incident"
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
	what, keys := describeRequest(request)
	s.Incidents.Journal.RecordRepeated(incident.Memory, client, method+what, func() incident.Event {
		users, atLeast := s.usersOf(ctx), "at least "
		if e.isWhole {
			atLeast = ""
		}
		container, goLimit := e.neededMiB()
		return incident.Event{
			Text: fmt.Sprintf("the response to etcd %s%s from %s was refused: it needs %s%d MiB, "+
				"and responses may use %d MiB. Raise the memory limit to at least %d MiB "+
				"(GOMEMLIMIT=%dMiB), or read it in pages", method, what, incident.Who(client, users),
				atLeast, e.size>>20+1, e.limit>>20, container, goLimit),
			Etcd:  true,
			Users: users,
			Paths: keys,
			Facts: map[string]string{
				"operation":      method,
				"memoryLimitMiB": strconv.FormatInt(container, 10),
			},
		}
	})
}
