package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"zebu/quorum"
)

// positionTimeout is how long a server may take to report its position.
const positionTimeout = 10 * time.Second

var errSilent = fmt.Errorf("no answer for %v", positionTimeout)

// serverPosition is the position that a server has reported.
type serverPosition struct {
	url string
	Position
}

// positions has the positions of the servers of an ensemble.
type positions struct {
	answers  []serverPosition // highest zxid first; with equal zxids, the leader is last
	failures error            // why the other servers have not answered
	silent   []string         // those of them that have used up positionTimeout
}

// queryPositions asks all servers for their positions. If b is not nil, it checks that b is their
// backup.
func (c *Client) queryPositions(ctx context.Context, b *Backup) (*positions, error) {
	limited, cancel := context.WithTimeoutCause(ctx, positionTimeout, errSilent)
	defer cancel()
	answers, errs := make([]serverPosition, len(c.servers)), make([]error, len(c.servers))
	var wg sync.WaitGroup
	for i, server := range c.servers {
		q := call{server: server, route: "position"}
		if b != nil {
			q.after = b.Last.HistoryPoint
		}
		wg.Go(func() {
			errs[i] = c.do(limited, q, func(r *frameReader) error {
				p, err := r.readUntilPosition(unexpectedFrame)
				if err == nil {
					answers[i] = serverPosition{server, p}
				}
				return err
			})
		})
	}
	wg.Wait()
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	answers = slices.DeleteFunc(answers, func(a serverPosition) bool { return a.url == "" })
	s := &positions{answers: answers, failures: joinFailures(errs)}
	for i, err := range errs {
		if errors.Is(err, errSilent) {
			s.silent = append(s.silent, c.servers[i])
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
			return fmt.Errorf("%s: %w: %s has another transaction at zxid %v",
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
