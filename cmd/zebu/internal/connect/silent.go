package connect

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"
)

// A search waits once for a silent member, not once for each of its ports. It still asks each port,
// because a firewall may block only one of them.

func isTimeout(err error) bool {
	netErr, ok := errors.AsType[net.Error](err)
	return ok && netErr.Timeout()
}

// probeOnce returns the answer at an address of c. It calls ask only the first time.
func (s *search) probeOnce(c *contact, addr string, ask func() probe) probe {
	if c.Named && isTimeout(c.err) && !c.line.Heard {
		return probe{err: c.err} // the other members do not hear it either
	}
	answer, _ := s.answers.LoadOrStore(addr, sync.OnceValue(ask))
	return answer.(func() probe)()
}

func (s *search) probeEtcdOnce(ctx context.Context, c *contact, url string) probe {
	return s.probeOnce(c, "etcd "+url, func() probe { return s.probeEtcd(ctx, url, false) })
}

// probeAhead begins to ask the HTTP ports of a member, unless finish is called soon. It works on
// copies of the contact, so its only effect is that probeOnce has the answers earlier.
func (s *search) probeAhead(ctx context.Context, c *contact, usual usualPorts) (finish func()) {
	forAdmin, forEtcd := *c, *c
	finished := make(chan struct{})
	var group sync.WaitGroup
	group.Go(func() {
		select {
		case <-finished:
		case <-time.After(headStart):
			group.Go(func() { s.locateEtcd(ctx, &forEtcd) })
			s.locateAdminServer(ctx, &forAdmin, usual)
		}
	})
	return func() {
		close(finished)
		group.Wait()
	}
}

// noteSilence sets [Member].Silent if err is a timeout.
func (s *search) noteSilence(c *contact, url string, err error) {
	if isTimeout(err) {
		c.Silent = url + ": " + FailureReason(err, s.Timeout)
	}
}

// SkipSilent returns the members, but the silent ones without their HTTP ports.
func SkipSilent(members []Member) []Member {
	members = slices.Clone(members)
	for i := range members {
		if m := &members[i]; m.Silent != "" {
			m.Admin, m.Etcd, m.NoAdmin = "", "", m.Silent
		}
	}
	return members
}
