package transport

import (
	"errors"
	"fmt"
	"net"
	"syscall"
	"time"

	"zebu/internal/sys/sock"
)

var errNoDialBack = errors.New("the peer does not connect back")

// dialFailure is a kind of failure to get an election connection. Each kind has its own remedy.
type dialFailure uint8

const (
	dialRefused dialFailure = 1 << iota
	dialDenied
	dialUnresolved
	dialUnanswered // a firewall drops the packets, or the host is down
	dialNotReturned
	dialOther // such as a failed TLS handshake
)

func classifyDialFailure(err error) dialFailure {
	var netErr net.Error
	switch {
	case errors.Is(err, ErrRefused):
		return dialRefused
	case errors.Is(err, ErrDenied):
		return dialDenied
	case errors.Is(err, errNoDialBack):
		return dialNotReturned
	case errors.As(err, new(*net.DNSError)):
		return dialUnresolved
	case errors.As(err, &netErr) && netErr.Timeout(),
		sock.Is(err, syscall.EHOSTUNREACH), sock.Is(err, syscall.ENETUNREACH):
		return dialUnanswered
	}
	return dialOther
}

// dialFailures describes the attempts since the last connection to a peer.
type dialFailures struct {
	seen    dialFailure // the set of the kinds that have occurred
	askedAt time.Time   // since when the peer has accepted all requests to dial back, or zero
}

// record takes the result of an attempt that gave no connection; nil means that the peer was asked
// to dial back. It returns the error to log if that is the first of its kind.
func (f *dialFailures) record(err error, o *MeshOptions) error {
	switch {
	case err != nil:
		f.askedAt = time.Time{}
	case f.askedAt.IsZero():
		f.askedAt = time.Now()
		return nil
	case time.Since(f.askedAt) < o.ConnectTimeout:
		return nil
	default:
		err = fmt.Errorf("%w; check that it is responsive, and can reach this server's election "+
			"port %v", errNoDialBack, o.Addrs[0])
	}
	kind := classifyDialFailure(err)
	if f.seen&kind != 0 {
		return nil
	}
	f.seen |= kind
	return err
}
