package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"zebu/internal/sys/sleep"
	"zebu/quorum"
)

// positionTimeout is how long a server may take to report its position.
const positionTimeout = 10 * time.Second

// positionGrace is how long a job that follows the log waits for the other servers, once one of
// them can continue the log.
const positionGrace = 500 * time.Millisecond

var errNoPosition = fmt.Errorf("%w for %v", errSilent, positionTimeout)

// serverPosition is the position that a server has reported.
type serverPosition struct {
	url string
	Position
}

// positions has the positions of the servers of an ensemble.
type positions struct {
	answers    []serverPosition // highest zxid first; with equal zxids, the leader is last
	failures   error            // why the other servers have not answered
	silent     []string         // those of them that have timed out
	onlyDenied bool             // all of them have denied access
}

// askAll returns a position or an error for each server. With follow, an unresponsive server delays
// the result only until another one can continue b. The others are polled meanwhile, because they
// may be electing a leader.
func (c *Client) askAll(
	ctx context.Context, servers []string, b *Backup, follow bool,
) ([]serverPosition, []error) {
	ctx, cancel := context.WithTimeoutCause(ctx, positionTimeout, errNoPosition)
	defer cancel()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	answers, errs := make([]serverPosition, len(servers)), make([]error, len(servers))
	var finished atomic.Int64
	var wg sync.WaitGroup
	for i, server := range servers {
		wg.Go(func() {
			answers[i], errs[i] = c.position(ctx, server, b)
			if finished.Add(1) == int64(len(servers)) {
				stop(nil)
			}
			for follow && sleep.For(ctx, positionGrace) {
				if answers[i].Serving && (b == nil || b.Last.Txn == "" || answers[i].Match == Same) {
					stop(errSilent)
				} else if a, err := c.position(ctx, server, b); err == nil {
					answers[i], errs[i] = a, nil
				}
			}
		})
	}
	wg.Wait()
	return answers, errs
}

func (c *Client) position(ctx context.Context, server string, b *Backup) (serverPosition, error) {
	q, a := call{server: server, route: "position"}, serverPosition{}
	if b != nil {
		q.after = b.Last.HistoryPoint
	}
	err := c.do(ctx, q, func(r *frameReader) error {
		p, err := r.readUntilPosition(unexpectedFrame)
		if err == nil {
			a = serverPosition{server, p}
		}
		return err
	})
	return a, err
}

// queryPositions asks all servers for their positions. If b is not nil, it checks that b is their
// backup.
func (c *Client) queryPositions(ctx context.Context, b *Backup, follow bool) (*positions, error) {
	servers := c.knownServers()
	answers, errs := c.askAll(ctx, servers, b, follow)
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	answers = slices.DeleteFunc(answers, func(a serverPosition) bool { return a.url == "" })
	s := &positions{answers: answers, failures: joinFailures(errs), onlyDenied: true}
	for i, err := range errs {
		s.onlyDenied = s.onlyDenied && (err == nil || errors.Is(err, ErrDenied))
		if errors.Is(err, errSilent) {
			s.silent = append(s.silent, servers[i])
		}
	}
	if len(answers) == 0 {
		return nil, s.failures
	}
	if i := slices.IndexFunc(answers, func(a serverPosition) bool { return a.Leader }); i >= 0 {
		last := len(answers) - 1
		answers[i], answers[last] = answers[last], answers[i]
	}
	slices.SortStableFunc(answers, func(a, b serverPosition) int {
		return cmp.Compare(b.Zxid, a.Zxid)
	})
	for _, a := range answers[1:] {
		if a.Config == "" || !a.sharesMember(&answers[0].Position) {
			return nil, fmt.Errorf("%s and %s are not members of one ensemble",
				answers[0].url, a.url)
		}
	}
	if b == nil {
		return s, nil
	}
	return s, s.checkSameEnsemble(b)
}

// joinFailures returns an error that wraps ErrDenied only if all servers have denied access. A
// server that lags may not know the current permissions.
func joinFailures(errs []error) error {
	err := errors.Join(errs...)
	notDenied := func(e error) bool { return !errors.Is(e, ErrDenied) }
	if err != nil && slices.ContainsFunc(errs, notDenied) {
		return errors.New(err.Error())
	}
	return err
}

// checkSameEnsemble returns an error if b may be the backup of another ensemble. If no log goes
// back to the end of b, it can compare only the members and the zxids.
func (p *positions) checkSameEnsemble(b *Backup) error {
	same := false
	for _, a := range p.answers {
		if a.Match == Different {
			return fmt.Errorf("%s: %w: %s has a different transaction at zxid %v",
				b.Path, ErrOtherEnsemble, a.url, b.Last.Zxid)
		}
		same = same || a.Match == Same
	}
	switch newest := p.answers[0]; {
	case same:
	case !newest.sharesMember(&b.Last):
		return fmt.Errorf("%s: %w: %s has none of its members",
			b.Path, ErrOtherEnsemble, newest.url)
	case newest.Zxid < b.Last.Zxid:
		return fmt.Errorf("%s ends at zxid %v, but %s is at %v: that server lags, has lost its "+
			"data or belongs to another ensemble", b.Path, b.Last.Zxid, newest.url, newest.Zxid)
	}
	return nil
}

// serving returns the servers that serve clients and do not lag behind b, which may be nil.
func (p *positions) serving(b *Backup) ([]serverPosition, error) {
	list := slices.DeleteFunc(slices.Clone(p.answers), func(a serverPosition) bool {
		lags := b != nil && a.Zxid < b.Last.Zxid
		return !a.Serving || lags
	})
	if len(list) == 0 {
		return nil, errors.Join(errNoLeader, p.failures)
	}
	has := func(m Match) bool {
		return slices.ContainsFunc(list, func(a serverPosition) bool { return a.Match == m })
	}
	// The backup of a survivor may end with transactions that were never committed.
	if b != nil && b.Last.Serving && has(Skipped) && !has(Same) {
		return nil, fmt.Errorf("%s: %w: the ensemble has continued without zxid %v; use a new "+
			"directory", b.Path, ErrTwoHistories, b.Last.Zxid)
	}
	return list, nil
}

// hasLatestEpoch reports whether one of the servers must know the newest epoch: it serves
// clients, or they are a quorum. Servers without data do not count.
func (p *positions) hasLatestEpoch() bool {
	var ids quorum.Set
	for _, a := range p.answers {
		if a.Serving {
			return true
		}
		if a.Zxid > 0 {
			ids.Add(a.Server)
		}
	}
	c, err := quorum.ParseConfig(p.answers[0].Config)
	return err == nil && c.Verifier().HasQuorum(ids)
}
